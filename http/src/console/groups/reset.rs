//! The page that resets the offsets of a consumer group. It shows the previous and new offset of each partition, and
//! commits exactly the offsets shown.

use axum::{
    extract::{Path, State},
    response::Response,
};
use maud::{Markup, html};
use quorate::{GroupInfo, GroupState, PartitionIndex, Position, TopicInfo, TopicName};
use quorate_views::{ResetError, ResetOffsets, ResetPartitionView, ResetView, apply_reset, plan_reset};

use super::{address, group::seen, named};
use crate::{
    Shared,
    caller::Caller,
    console::{
        confirm::Danger,
        display::{now_ms, number},
        fields::Fields,
        layout::{self, Section},
        records::{Cursor, Search, offset_in_time, parse_search, time_kind, time_kind_select},
        text::text,
    },
    problem::Problem,
};

pub(super) async fn show(
    State(shared): State<Shared>,
    caller: Caller,
    Path(group): Path<String>,
    fields: Fields,
) -> Response {
    let page = page(&shared, &caller, &group, &fields).await;
    layout::page_or_problem(&caller, Section::Groups, page)
}

async fn page(shared: &Shared, caller: &Caller, group: &str, fields: &Fields) -> Result<Response, Problem> {
    let group = caller.client.group(&named(group)?).await?;
    let title = format!("Reset group {}", group.name);
    if group.state != GroupState::Empty {
        let content = html! {
            p.problem role="alert" { "The group has active members, which would continue from their current offsets. \
                 Stop them first." }
            p { a href=(address(&group.name)) { "Back to the group" } }
        };
        return Ok(layout::page(caller, Section::Groups, &title, content));
    }
    let wanted = match fields.get("topic") {
        "" => Err(None),
        topic => offsets_wanted(caller, topic, fields).await.map_err(|problem| Some(problem.detail)),
    };
    match wanted {
        Ok((topic, offsets)) => reset(shared, caller, &group, &topic, offsets, fields).await,
        Err(why) => {
            let topics = caller.client.topics().await?;
            Ok(layout::page(caller, Section::Groups, &title, form(&group, &topics, fields, why.as_deref())))
        }
    }
}

/// Asks the user to confirm the offsets, and commits them once confirmed.
async fn reset(
    shared: &Shared,
    caller: &Caller,
    group: &GroupInfo,
    topic: &TopicInfo,
    offsets: ResetOffsets,
    fields: &Fields,
) -> Result<Response, Problem> {
    let sent = Cursor { places: offsets.clone(), ..Cursor::default() };
    let danger = Danger {
        action: format!("Reset group {}", group.name),
        consequences: changes(group, topic, &offsets),
        name: group.name.to_string(),
        loses_records: false,
        seen: format!("{} {}", topic.id, seen(group)),
        keep: vec![("topic".to_owned(), topic.name.to_string()), ("offsets".to_owned(), sent.to_string())],
        back: address(&group.name),
    };
    if let Some(page) = danger.ask(caller, Section::Groups, fields) {
        return Ok(page);
    }
    apply_reset(&caller.client, &group.name, topic, &offsets).await?;
    shared.lags.invalidate(caller);
    Ok(layout::go_to(&address(&group.name)))
}

/// Returns the offsets that the confirmation page showed, or else resolves the requested position.
async fn offsets_wanted(caller: &Caller, topic: &str, fields: &Fields) -> Result<(TopicInfo, ResetOffsets), Problem> {
    let topic = TopicName::parse(topic).map_err(|error| Problem::malformed(error.to_string()))?;
    let topic = caller.client.topic(&topic).await?;
    let has = |partition: PartitionIndex| partition < topic.config.partitions;
    if let Some(shown) = fields.raw("offsets") {
        let shown =
            shown.parse::<Cursor>().ok().filter(|shown| shown.places.iter().all(|(partition, _)| has(*partition)));
        let Cursor { places, .. } =
            shown.ok_or_else(|| Problem::malformed("the offsets in the form are invalid: start again"))?;
        return Ok((topic, places));
    }
    let partitions: Vec<PartitionIndex> = match fields.get("partition") {
        "" => (0..topic.config.partitions).collect(),
        one => {
            let one = one.parse().ok().filter(|partition| has(*partition));
            vec![one.ok_or_else(|| {
                Problem::malformed(format!("Partition: enter a number between 0 and {}", topic.config.partitions - 1))
            })?]
        }
    };
    let to = read(fields.get("to"), now_ms()).map_err(Problem::malformed)?;
    let by = time_kind(fields).map_err(Problem::malformed)?;
    let positions = partitions.into_iter().map(|partition| (partition, to)).collect();
    let planned =
        plan_reset(positions, |partition, query| offset_in_time(&caller.client, &topic, partition, query, by));
    let offsets = planned.await.map_err(|error| match error {
        ResetError::Lookup(why) => Problem::not_ready(why),
        ResetError::OutOfRange { partition, offset, first, end } => Problem::malformed(format!(
            "offset {offset} is out of range for partition {partition}: enter an offset between {first} and {end}, or \
             select a single partition"
        )),
    })?;
    Ok((topic, offsets))
}

fn read(to: &str, now_ms: i64) -> Result<Position, String> {
    match to {
        "first" => return Ok(Position::First),
        "last" => return Ok(Position::Last),
        _ => {}
    }
    match parse_search(to, now_ms)? {
        Search::Offset { partition: None, offset } => Ok(Position::Offset(offset)),
        Search::Time { ms } if ms > now_ms => {
            Err("this time is in the future: all records would be skipped".to_owned())
        }
        Search::Time { ms } => Ok(Position::AtTime { ms }),
        _ => Err("Position: enter first, last, an offset, or a time such as @-1h or 2026-01-31 12:00".to_owned()),
    }
}

fn changes(group: &GroupInfo, topic: &TopicInfo, offsets: &ResetOffsets) -> Markup {
    let view = ResetView::new(&group.name, topic, &group.committed, offsets);
    html! {
        p { "The group will resume at these offsets in topic " (text(&topic.name.to_string())) ":" }
        div.scroll.tall tabindex="0" role="region" aria-label="Offsets" {
            table {
                caption { "Offsets" }
                thead { tr { th scope="col" { "Partition" } th.n scope="col" { "Before" } th.n scope="col" { "After" } th scope="col" { "Effect" } } }
                tbody {
                    @for ResetPartitionView { partition, before, now } in view.partitions {
                        tr {
                            th scope="row" { (partition) }
                            td.n { @match before { Some(before) => (number(before)), None => "–" } }
                            td.n { strong { (number(now)) } }
                            td { (effect(before, now)) }
                        }
                    }
                }
            }
        }
    }
}

fn effect(before: Option<u64>, after: u64) -> String {
    match before {
        None => "starts here".to_owned(),
        Some(before) if after < before => format!("rereads {}", number(before - after)),
        Some(before) if after > before => format!("skips {}", number(after - before)),
        Some(_) => "unchanged".to_owned(),
    }
}

fn form(group: &GroupInfo, topics: &[TopicInfo], fields: &Fields, problem: Option<&str>) -> Markup {
    let is_read = |topic: &TopicInfo| group.committed.iter().any(|(id, _)| id.topic == topic.id);
    let (known, others): (Vec<&TopicInfo>, Vec<&TopicInfo>) =
        topics.iter().filter(|topic| !topic.name.is_system()).partition(|topic| is_read(topic));
    let option = |topic: &TopicInfo| {
        let name = topic.name.to_string();
        html! { option value=(name) selected[fields.get("topic") == name] { (name) } }
    };
    html! {
        @if let Some(problem) = problem { p.problem role="alert" { (text(problem)) } }
        form.fields method="get" action=(fields.path) {
            label {
                span { "Topic" }
                select name="topic" required {
                    @for topic in known { (option(topic)) }
                    @if !others.is_empty() {
                        optgroup label="Not yet consumed by this group" { @for topic in others { (option(topic)) } }
                    }
                }
            }
            label {
                span { "Position" }
                input name="to" value=(fields.get("to")) required list="positions" autocomplete="off" spellcheck="false";
                datalist #positions { option value="first"; option value="last"; option value="@-1h"; }
                small { "first, last, an offset, or a time in UTC: @-1h, 2026-01-31 12:00" }
            }
            label {
                span { "Times refer to" }
                (time_kind_select(fields))
                small { "The console shows record timestamps. The arrival time is when the leader received a record." }
            }
            label {
                span { "Partition" }
                input name="partition" value=(fields.get("partition")) inputmode="numeric" autocomplete="off";
                small { "Leave empty for all partitions." }
            }
            p.actions { button { "Show the offsets" } " " a href=(address(&group.name)) { "Cancel" } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_those_of_the_command_line_and_of_the_search() {
        let now_ms = 1_700_000_000_000;
        for (text, to) in [
            ("first", Position::First),
            ("last", Position::Last),
            ("42", Position::Offset(42)),
            ("@-1h", Position::AtTime { ms: now_ms - 3_600_000 }),
            ("2023-11-14", Position::AtTime { ms: 1_699_920_000_000 }),
        ] {
            assert_eq!(read(text, now_ms), Ok(to), "{text}");
        }
        for text in ["", "frist", "3@42", "key:a", "@yesterday", "2100-01-01"] {
            assert!(read(text, now_ms).is_err(), "{text}");
        }
    }

    #[test]
    fn each_partition_says_what_happens_to_it() {
        assert_eq!([effect(None, 3), effect(Some(5), 0)], ["starts here", "rereads 5"]);
        assert_eq!([effect(Some(5), 1_005), effect(Some(5), 5)], ["skips 1,000", "unchanged"]);
    }
}
