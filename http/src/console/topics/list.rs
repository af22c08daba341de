//! The topic list: unhealthy topics first, then by write rate.

use std::{cmp::Reverse, time::Duration};

use axum::{extract::State, response::Response};
use futures::{StreamExt, stream};
use maud::{Markup, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::{TopicInfo, TopicOptions};

use super::{Trouble, address};
use crate::{
    Shared,
    caller::Caller,
    console::{
        chart::{mean, spark},
        display::{number, rate, size},
        fields::Fields,
        groups::greatest_lags,
        layout::{self, Section},
        pager::Part,
        rates::{Rate, Rates},
        snapshot::{Snapshot, end, see},
        text::text,
    },
    problem::Problem,
};

/// The number of history values per sparkline point.
const VALUES_PER_POINT: usize = 3;
/// The number of topics whose options are queried concurrently, and the time for all of them.
const ASKED_AT_ONCE: usize = 16;
const OPTIONS_TIME: Duration = Duration::from_secs(2);

/// The sort keys and their column headings.
const ORDERS: [(&str, &str); 5] =
    [("name", "Topic"), ("rate", "Records/s"), ("records", "Records"), ("size", "Size"), ("lag", "Max lag")];

struct Row<'a> {
    topic: &'a TopicInfo,
    trouble: Trouble,
    rate: Rate,
    records: u64,
    bytes: u64,
    /// The maximum lag of the topic's groups; `None` if it has none.
    lag: Option<u64>,
}

pub(in crate::console) async fn show(State(shared): State<Shared>, caller: Caller, fields: Fields) -> Response {
    let page = content(&shared, &caller, &fields).await;
    let page = page.map(|content| layout::page(&caller, Section::Topics, "Topics", content));
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn content(shared: &Shared, caller: &Caller, fields: &Fields) -> Result<Markup, Problem> {
    let Snapshot { rights, topics, .. } = see(shared, caller).await?;
    let lags = greatest_lags(shared, caller).await;
    let wanted = fields.get("q").to_lowercase();
    let order = fields.get("sort");
    let shows_own = fields.raw("own").is_some();
    let topics = topics.iter().filter(|topic| shows_own || !topic.name.is_system());
    let all: Vec<&TopicInfo> = topics.collect();
    let found = all.iter().filter(|topic| topic.name.to_string().to_lowercase().contains(&wanted));
    let mut rows: Vec<Row<'_>> = shared.watch.history(|history| {
        found.map(|topic| Row::new(topic, history.rates.of(topic.id), lags.get(&topic.id).copied())).collect()
    });
    sort(&mut rows, order);
    let part = Part::of(fields, rows.len());
    let options = options(caller, part.rows(&rows)).await;
    let has_mirrors = options.iter().flatten().any(TopicOptions::is_mirror);
    let mirrors = if has_mirrors {
        super::failing_mirrors(caller).await
    } else {
        html! {}
    };
    let link = |sort: &str, from: usize| {
        let query = utf8_percent_encode(fields.get("q"), NON_ALPHANUMERIC);
        format!("/console/topics?q={query}&sort={sort}&from={from}{}", if shows_own { "&own" } else { "" })
    };
    Ok(html! {
        form.row method="get" role="search" {
            input type="search" name="q" value=(fields.get("q")) placeholder="Filter by name" aria-label="Filter by name";
            @if shows_own { input type="hidden" name="own"; }
            button.quiet { "Find" }
            @if rights.may_create_topics() { a.button href="/console/new-topic" { "Create a topic" } }
        }
        div #topics data-live {
            (mirrors)
            @if rows.is_empty() {
                p.note {
                    @if all.is_empty() { "There are no topics that you can see." }
                    @else { "No topic name matches this filter." }
                }
            } @else {
                (table(shared, part.rows(&rows), &options, order, |sort| link(sort, 0)))
                (part.links(|from| link(order, from)))
            }
        }
        @if !shows_own { p.muted { a href="/console/topics?own" { "Show internal topics" } } }
    })
}

/// Returns the options of the topics, as far as they arrive in time.
async fn options(caller: &Caller, rows: &[Row<'_>]) -> Vec<Option<TopicOptions>> {
    let asked: Vec<_> = rows.iter().map(|row| caller.client.topic_options(row.topic)).collect();
    let answers = stream::iter(asked).buffered(ASKED_AT_ONCE).take_until(tokio::time::sleep(OPTIONS_TIME));
    let mut options: Vec<_> = answers.map(Result::ok).collect().await;
    options.resize(rows.len(), None);
    options
}

fn sort(rows: &mut [Row<'_>], order: &str) {
    match order {
        "name" => rows.sort_by(|one, other| one.topic.name.cmp(&other.topic.name)),
        "rate" => rows.sort_by(|one, other| other.rate.records.total_cmp(&one.rate.records)),
        "records" => rows.sort_by_key(|row| Reverse(row.records)),
        "size" => rows.sort_by_key(|row| Reverse(row.bytes)),
        "lag" => rows.sort_by_key(|row| Reverse(row.lag)),
        _ => rows.sort_by(|one, other| {
            let rates = other.rate.records.total_cmp(&one.rate.records);
            other
                .trouble
                .rank()
                .cmp(&one.trouble.rank())
                .then(rates)
                .then_with(|| one.topic.name.cmp(&other.topic.name))
        }),
    }
}

fn table(
    shared: &Shared,
    rows: &[Row<'_>],
    options: &[Option<TopicOptions>],
    order: &str,
    link: impl Fn(&str) -> String,
) -> Markup {
    let lines: Vec<Markup> = shared.watch.history(|history| rows.iter().map(|row| row.line(&history.rates)).collect());
    let head = |column: usize| {
        let (sort, name) = ORDERS[column];
        let direction = if sort == "name" { "ascending" } else { "descending" };
        html! {
            th.n[column > 0] scope="col" aria-sort=[(order == sort).then_some(direction)] { a href=(link(sort)) { (name) } }
        }
    };
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Topics" }
                thead {
                    tr {
                        (head(0))
                        th scope="col" { "State" }
                        (head(1))
                        th scope="col" { "Last 15 min" }
                        (head(2)) (head(3)) (head(4))
                        th.n scope="col" { "Partitions" }
                        th.n scope="col" { "Replicas" }
                        th scope="col" { "Retention" }
                    }
                }
                tbody { @for ((row, line), options) in rows.iter().zip(lines).zip(options) { (row.show(line, options.as_ref())) } }
            }
        }
    }
}

/// The number of retained offsets of a topic, and the bytes of its records on one node.
pub(in crate::console) fn held(topic: &TopicInfo) -> (u64, u64) {
    topic.partitions.iter().fold((0, 0), |(records, bytes), partition| {
        let largest = partition.replicas.iter().max_by_key(|replica| replica.log_bytes);
        let start = largest.map_or(0, |replica| replica.log_start_offset);
        let held = end(partition).saturating_sub(start);
        (records + held, bytes + largest.map_or(0, |replica| replica.log_bytes))
    })
}

impl<'a> Row<'a> {
    fn new(topic: &'a TopicInfo, rate: Rate, lag: Option<u64>) -> Self {
        let (records, bytes) = held(topic);
        Self { topic, trouble: Trouble::of(topic), rate, records, bytes, lag }
    }

    /// Renders the recent write rate as a sparkline.
    fn line(&self, rates: &Rates) -> Markup {
        let values: Vec<_> = rates.of_one(self.topic.id).iter().map(|rate| rate.map(|rate| rate.records)).collect();
        let points: Vec<_> = values.chunks(VALUES_PER_POINT).map(mean).collect();
        spark(&points)
    }

    fn show(&self, line: Markup, options: Option<&TopicOptions>) -> Markup {
        let config = &self.topic.config;
        let has_gaps = options.is_none_or(|options| options.is_compacted() || options.is_mirror());
        html! {
            tr #(format!("topic-{}", self.topic.id)) {
                th scope="row" { a href=(address(&self.topic.name)) { (text(&self.topic.name.to_string())) } }
                td { (self.trouble.show()) @if options.is_some_and(TopicOptions::is_mirror) { " " span.state.off { "mirror" } } }
                td.n { (rate(self.rate.records)) }
                td { (line) }
                td.n { @if self.records > 0 && has_gaps { "≤\u{a0}" } (number(self.records)) }
                td.n { (size(self.bytes)) }
                td.n { (self.lag.map_or_else(|| "–".to_owned(), number)) }
                td.n { (config.partitions) }
                td.n { (config.replication_factor) }
                td { (options.map_or_else(|| "–".to_owned(), |options| super::policy::summary(config, options))) }
            }
        }
    }
}
