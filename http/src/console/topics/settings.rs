//! The Settings tab of a topic, and topic deletion.

use std::time::Duration;

use axum::{extract::Path, response::Response};
use maud::{Markup, html};
use quorate::{OffsetQuery, PartitionIndex, TopicAlteration, TopicConfig, TopicInfo, TopicOptions, TopicRight};

use super::{Tab, address, config, mirror, named, options, policy};
use crate::{
    caller::Caller,
    console::{
        confirm::Danger,
        display::{count, now_ms, records_in, size},
        fields::Fields,
        layout::{self, Section},
        permissions::Rights,
        records::offsets,
        text::text,
    },
    problem::Problem,
};

pub(in crate::console) async fn show(caller: Caller, Path(topic): Path<String>, fields: Fields) -> Response {
    let page = settings(&caller, &topic, &fields).await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn settings(caller: &Caller, topic: &str, fields: &Fields) -> Result<Response, Problem> {
    let topic = caller.client.topic(&named(topic)?).await?;
    let options = caller.client.topic_options(&topic).await?;
    let rights = Rights::of(caller).await?;
    let may_manage = rights.on_topic(TopicRight::Manage, &topic.name) && !topic.name.is_system();
    let mirror = mirror::section(caller, &topic, &options).await;
    let show = |problem: Option<&str>| {
        let content = content(&topic, &options, fields, may_manage, problem);
        Ok(super::page(caller, &topic.name, Tab::Settings, html! { (mirror) (content) }))
    };
    if !fields.is_posted {
        return show(None);
    }
    let read = config::read(fields, &topic.config).and_then(|wanted| {
        let changes = options::read(fields)?;
        Ok((
            options::result(&topic.config, &options, &wanted, &changes)?,
            alteration(&topic.config, &wanted).options(&changes),
        ))
    });
    let ((wanted, wanted_options), alteration) = match read {
        Ok(read) => read,
        Err(why) => return show(Some(&why)),
    };
    if let Some(danger) = danger(caller, &topic, &options, &wanted, &wanted_options, fields).await? {
        // Submitting the settings form is not yet a confirmation.
        let mut confirmed = fields.clone();
        confirmed.is_posted = fields.raw("confirm_name").is_some();
        if let Some(page) = danger.ask(caller, Section::Topics, &confirmed) {
            return Ok(page);
        }
    }
    if alteration != TopicAlteration::default()
        && let Err(error) = caller.client.alter_topic(&topic.name, &alteration).await
    {
        return show(Some(&error.to_string()));
    }
    Ok(layout::go_to(&format!("{}/settings", address(&topic.name))))
}

/// Returns true if the retention time and size of a topic take effect.
fn applies_limits(options: &TopicOptions) -> bool {
    options.has_retention() && !options.follows_source_retention()
}

/// Returns only the settings that differ.
fn alteration(before: &TopicConfig, wanted: &TopicConfig) -> TopicAlteration {
    let mut alteration = TopicAlteration::default();
    if wanted.partitions != before.partitions {
        alteration = alteration.partitions(wanted.partitions);
    }
    if wanted.replication_factor != before.replication_factor {
        alteration = alteration.replication_factor(wanted.replication_factor);
    }
    if wanted.retention_time != before.retention_time {
        alteration = alteration.retention_time(wanted.retention_time);
    }
    if wanted.retention_bytes != before.retention_bytes {
        alteration = alteration.retention_bytes(wanted.retention_bytes);
    }
    alteration
}

/// Returns a confirmation with the amount of data affected if the change reduces retention, enables compaction, or
/// moves the keys of a compacted topic.
async fn danger(
    caller: &Caller,
    topic: &TopicInfo,
    options: &TopicOptions,
    wanted: &TopicConfig,
    wanted_options: &TopicOptions,
    fields: &Fields,
) -> Result<Option<Danger>, Problem> {
    let limits = |config: &TopicConfig, options: &TopicOptions| match applies_limits(options) {
        true => (config.retention_time, config.retention_bytes),
        false => (None, None),
    };
    let (time_before, bytes_before) = limits(&topic.config, options);
    let (time, bytes) = limits(wanted, wanted_options);
    let shorter = time.filter(|time| time_before.is_none_or(|before| *time < before));
    let smaller = bytes.filter(|bytes| bytes_before.is_none_or(|before| *bytes < before));
    let reduces = shorter.is_some() || smaller.is_some();
    let compacts = wanted_options.is_compacted() && !options.is_compacted();
    let moves_keys = wanted.partitions > topic.config.partitions && (options.is_compacted() || compacts);
    if !reduces && !compacts && !moves_keys {
        return Ok(None);
    }
    let (too_old, silent) = match shorter {
        Some(time) => older_than(caller, topic, time).await,
        None => (0, 0),
    };
    let too_much: u64 = smaller.map_or(0, |bytes| {
        let largest = |replicas: &[quorate::ReplicaInfo]| replicas.iter().map(|replica| replica.log_bytes).max();
        let sizes = topic.partitions.iter().filter_map(|partition| largest(&partition.replicas));
        sizes.map(|size| size.saturating_sub(bytes)).sum()
    });
    let keep = fields.iter().filter(|(name, _)| !name.starts_with("confirm_"));
    let action = match (compacts, reduces) {
        (true, _) => "Enable compaction of",
        (false, true) => "Reduce retention of",
        (false, false) => "Add partitions to",
    };
    Ok(Some(Danger {
        action: format!("{action} {}", topic.name),
        consequences: html! {
            @if moves_keys {
                p { "Keys move to other partitions. Their earlier records stay in the old partition, where neither a \
                     new record nor a tombstone removes them." }
            }
            @if compacts {
                p { "Compaction permanently deletes all but the last record of each key. New records without a key \
                     will be rejected." }
            }
            @if reduces {
                p { "Old records will be permanently deleted within minutes." }
                ul {
                    @if shorter.is_some() { li { "Older than the new retention time: " (records_in(too_old)) "." } }
                    @if silent > 0 { li { (count(silent, "partition")) " did not respond and may contain more such records." } }
                    @if smaller.is_some() { li { "In excess of the new retention size: " (size(too_much)) " before replication." } }
                }
            }
        },
        name: topic.name.to_string(),
        loses_records: false,
        seen: format!("{} {:?} {}", topic.id, topic.config, policy::label(options)),
        keep: keep.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        back: format!("{}/settings", address(&topic.name)),
    }))
}

/// Counts the offsets older than `time`, and the partitions that did not respond. Those must not prevent freeing space.
async fn older_than(caller: &Caller, topic: &TopicInfo, time: Duration) -> (u64, u64) {
    let ms = now_ms().saturating_sub(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)).max(0);
    let partitions: Vec<PartitionIndex> = topic.partitions.iter().map(|partition| partition.index).collect();
    let (first, kept) = tokio::join!(
        offsets(&caller.client, topic, partitions.clone(), OffsetQuery::First),
        offsets(&caller.client, topic, partitions, OffsetQuery::AtTime { ms })
    );
    let mut records = 0;
    let mut silent = 0;
    for both in first.into_iter().zip(kept) {
        match both {
            ((_, Ok(first)), (_, Ok(kept))) => records += kept.saturating_sub(first),
            _ => silent += 1,
        }
    }
    (records, silent)
}

fn content(
    topic: &TopicInfo,
    options: &TopicOptions,
    fields: &Fields,
    may_manage: bool,
    problem: Option<&str>,
) -> Markup {
    let config = &topic.config;
    html! {
        @if let Some(problem) = problem { p.problem role="alert" { "No changes were made. " (text(problem)) } }
        (options::warning(topic, options))
        @if may_manage {
            form.fields method="post" action=(format!("{}/settings", address(&topic.name))) {
                (config::as_they_were(fields, config))
                (config::inputs(fields, config))
                p.muted { "After partitions are added, a key may map to a different partition, so order is not \
                     preserved between its old and new records." }
                @if options.is_mirror() {
                    p.muted { "A setting that you change is no longer copied from the source. Changing either retention \
                         limit applies both." }
                }
                (options::input(fields, options))
                p.actions { button { "Save" } }
            }
            (options::table(config, options))
            section {
                h2 { "Delete" }
                p { a href=(format!("{}/delete", address(&topic.name))) data-dialog { "Delete this topic with all of its records…" } }
            }
        } @else {
            dl.facts {
                dt { "Partitions" } dd { (config.partitions) }
                dt { "Replication factor" } dd { (config.replication_factor) }
                dt { "Cleanup policy" } dd { (policy::label(options)) }
                @if applies_limits(options) {
                    dt { "Retention time" } dd { (config::kept(config)) }
                    dt { "Retention size per partition" } dd { (config.retention_bytes.map_or_else(|| "unlimited".to_owned(), size)) }
                }
            }
            (options::table(config, options))
        }
    }
}

pub(in crate::console) async fn delete(caller: Caller, Path(topic): Path<String>, fields: Fields) -> Response {
    let page = delete_topic(&caller, &topic, &fields).await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn delete_topic(caller: &Caller, topic: &str, fields: &Fields) -> Result<Response, Problem> {
    let topic = caller.client.topic(&named(topic)?).await?;
    let (records, bytes) = super::list::held(&topic);
    let danger = Danger {
        action: format!("Delete topic {}", topic.name),
        consequences: html! {
            p { "All of its records will be permanently deleted: " (records_in(records)) ", " (size(bytes)) ". Applications that use it will get errors." }
        },
        name: topic.name.to_string(),
        loses_records: false,
        // The ID distinguishes a topic that was re-created with the same name.
        seen: topic.id.to_string(),
        keep: Vec::new(),
        back: format!("{}/settings", address(&topic.name)),
    };
    if let Some(page) = danger.ask(caller, Section::Topics, fields) {
        return Ok(page);
    }
    caller.client.delete_topic(&topic.name).await?;
    Ok(layout::go_to("/console/topics"))
}
