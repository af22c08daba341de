//! The form that writes a record.

use axum::{extract::Path, response::Response};
use maud::{Markup, html};
use quorate::{Header, Record, TopicInfo};

use super::paths;
use crate::{
    caller::Caller,
    console::{
        display::now_ms,
        fields::Fields,
        layout::{self, Section},
        text::text,
        topics::{self, Tab, address, named},
    },
    problem::Problem,
};

/// The maximum form size: a fully percent-encoded 1 MiB record, plus the other fields.
pub(in crate::console) const FORM_BYTES_MAX: usize = 4 << 20;

pub(super) async fn show(caller: Caller, Path(topic): Path<String>, fields: Fields) -> Response {
    let page = page(&caller, &topic, &fields).await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn page(caller: &Caller, topic: &str, fields: &Fields) -> Result<Response, Problem> {
    let topic = caller.client.topic(&named(topic)?).await?;
    let problem = match fields.is_posted {
        true => match append(caller, &topic, fields).await {
            Ok(path) => return Ok(layout::go_to(&path)),
            Err(why) => Some(why),
        },
        false => None,
    };
    let is_compacted = caller.client.topic_options(&topic).await?.is_compacted();
    Ok(topics::page(caller, &topic.name, Tab::Records, form(&topic, is_compacted, fields, problem.as_deref())))
}

/// Appends the record and returns the address of its page.
async fn append(caller: &Caller, topic: &TopicInfo, fields: &Fields) -> Result<String, String> {
    let mut append = caller.client.append(&topic.name).records([record(fields)?]);
    if !fields.get("partition").is_empty() {
        let partition = fields.get("partition").parse().ok().filter(|partition| *partition < topic.config.partitions);
        let wanted =
            || format!("Partition: enter a number between 0 and {}, or leave it empty", topic.config.partitions - 1);
        append = append.partition(partition.ok_or_else(wanted)?);
    }
    let appended = append.await.map_err(|error| error.to_string())?;
    Ok(paths::record(&topic.name, appended.partition, appended.first_offset))
}

fn record(fields: &Fields) -> Result<Record, String> {
    // Browsers send the line breaks of a form as CR LF, whatever was typed or pasted.
    let value = fields.raw("value").unwrap_or_default().replace("\r\n", "\n");
    let mut record = Record::new(value, now_ms());
    if let Some(key) = fields.raw("key").filter(|key| !key.is_empty()) {
        record = record.with_key(key.to_owned());
    }
    if fields.raw("tombstone").is_some() && record.value.take().is_some_and(|value| !value.is_empty()) {
        return Err("Value: a tombstone has none, so leave it empty".to_owned());
    }
    for line in fields.raw("headers").unwrap_or_default().lines().filter(|line| !line.trim().is_empty()) {
        let (name, value) = line.split_once(':').ok_or("Headers: enter one per line, such as trace: ab12")?;
        record.headers.push(Header { key: name.trim().to_owned(), value: Some(value.trim().to_owned().into()) });
    }
    Ok(record)
}

fn form(topic: &TopicInfo, is_compacted: bool, fields: &Fields, problem: Option<&str>) -> Markup {
    html! {
        section {
            h2 { "Write a record" }
            @if let Some(problem) = problem { p.problem role="alert" { (text(problem)) } }
            form.fields method="post" action=(fields.path) {
                label {
                    span { "Value" }
                    // HTML drops a line break at the beginning.
                    textarea name="value" rows="8" spellcheck="false" autofocus { "\n" (fields.raw("value").unwrap_or_default()) }
                }
                label {
                    span { "Key" }
                    input name="key" value=(fields.raw("key").unwrap_or_default()) required[is_compacted] autocomplete="off" autocapitalize="off" spellcheck="false";
                    @if is_compacted { small { "Required. Compaction keeps the last record of each key." } }
                    @else { small { "Optional. Records with the same key keep their order." } }
                }
                @if is_compacted {
                    label {
                        span { input type="checkbox" name="tombstone" checked[fields.raw("tombstone").is_some()]; " Tombstone" }
                        small { "A record without a value, which deletes the key." }
                    }
                }
                label {
                    span { "Headers" }
                    textarea.short name="headers" rows="2" spellcheck="false" { "\n" (fields.raw("headers").unwrap_or_default()) }
                    small { "One per line, such as " code { "trace: ab12" } "." }
                }
                @if topic.config.partitions > 1 {
                    label {
                        span { "Partition" }
                        input name="partition" inputmode="numeric" value=(fields.get("partition")) autocomplete="off";
                        small { "0 to " (topic.config.partitions - 1) ". If empty, the partition is chosen by key." }
                    }
                }
                p.actions { button { "Write" } " " a href=(address(&topic.name)) { "Cancel" } }
            }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_form_becomes_a_record() {
        let sent = Fields::posted(&[
            ("value", "one\r\ntwo "),
            ("key", "k"),
            ("headers", "trace: ab12\r\n\r\nurl: http://x\r\n"),
        ]);
        let record = record(&sent).unwrap();
        assert_eq!((record.value.as_deref(), record.key.as_deref()), (Some(&b"one\ntwo "[..]), Some(&b"k"[..])));
        let headers: Vec<_> =
            record.headers.iter().map(|header| (header.key.as_str(), header.value.as_deref().unwrap())).collect();
        assert_eq!(headers, [("trace", &b"ab12"[..]), ("url", &b"http://x"[..])]);
    }

    #[test]
    fn an_empty_key_is_none_and_a_header_needs_a_name() {
        assert_eq!(record(&Fields::posted(&[("key", ""), ("value", "")])).unwrap().key, None);
        assert!(record(&Fields::posted(&[("headers", "trace")])).is_err());
    }
}
