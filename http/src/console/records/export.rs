//! The Filter tab: the searches of the HTTP API as a form, with a CSV download.

use axum::{
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use maud::{Markup, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::TopicName;
use quorate_views::{RecordLayout, RecordView};
use serde::{Deserialize, Serialize};

use super::{paths, preview::Preview, search::time_kind_select};
use crate::{
    Shared,
    caller::Caller,
    console::{
        assets,
        display::{count, number, when},
        fields::Fields,
        layout::{self, Section},
        text::text,
        topics::{self, Tab, named},
    },
    problem::Problem,
    query::Query,
    records::{Position, SEARCH_PARAMETERS, search},
};

const ROWS_PER_PAGE: usize = 100;
/// The inputs of one line: the parameter, the label and an example.
const INPUTS: [(&str, &str, &str); 5] = [
    ("grep", "Regular expression on the value", "(?i)denied"),
    ("fields", "Columns", "key,value.user.name"),
    ("from", "From", "first, 42, @-1h or 2026-01-31"),
    ("until", "Until", "last"),
    ("partition", "Partition", "all"),
];

pub(super) async fn show(
    State(shared): State<Shared>,
    caller: Caller,
    Path(topic): Path<String>,
    fields: Fields,
) -> Response {
    let topic = match named(&topic) {
        Ok(topic) => topic,
        Err(problem) => return layout::problem_page(&caller, Section::Topics, &problem),
    };
    let (status, found) = match find(&shared, &caller, &topic, &fields).await {
        Ok(found) => (StatusCode::OK, found),
        Err(problem) => (
            StatusCode::from_u16(problem.status).unwrap_or_default(),
            html! { p.problem role="alert" { (text(&problem.detail)) } },
        ),
    };
    let content = html! {
        form.fields.columns method="get" role="search" {
            label {
                span { "Conditions, one per line" }
                textarea.short name="where" placeholder="value.user.name=alice" spellcheck="false" { (fields.get("where")) }
                small { "Compare key, header.NAME or value.FIELD with =, !=, < or >, or search it with =~ and a regular expression." }
            }
            @for (name, label, example) in INPUTS {
                label { span { (label) } input name=(name) value=[fields.raw(name)] placeholder=(example) autocomplete="off" spellcheck="false"; }
            }
            p.actions { (time_kind_select(&fields)) button { "Apply" } }
        }
        (found)
        script type="module" src=(assets::EXPORT.path) {}
    };
    let mut page = topics::page(&caller, &topic, Tab::Export, content);
    *page.status_mut() = status;
    page
}

fn encoded<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    parameters.map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect::<Vec<_>>().join("&")
}

/// Converts the form to a request of the API.
fn first_url(topic: &TopicName, fields: &Fields) -> String {
    let given = INPUTS
        .map(|(name, ..)| (name, if name == "grep" { fields.raw(name).unwrap_or_default() } else { fields.get(name) }));
    let has_time = ["from", "until"].iter().any(|name| matches!(fields.get(name).parse(), Ok(Position::AtTime(..))));
    let conditions = fields.get("where").lines().map(|line| ("where", line.trim()));
    let all =
        given.into_iter().chain(conditions).chain(has_time.then(|| ("by", fields.raw("by").unwrap_or("timestamp"))));
    format!("{}/records?{}", paths::api(topic), encoded(all.filter(|(_, value)| !value.is_empty())))
}

async fn find(shared: &Shared, caller: &Caller, name: &TopicName, fields: &Fields) -> Result<Markup, Problem> {
    let (topic, first) = (caller.client.topic(name).await?, first_url(name, fields));
    let uri: Uri = fields
        .raw("page")
        .unwrap_or(&first)
        .parse()
        .map_err(|_| Problem::malformed("the filter is too long, or the page is invalid: start a new search"))?;
    let query = Query::read(&uri, &[&["from", "by", "partition"], &SEARCH_PARAMETERS[..]].concat())?;
    let layout = RecordLayout::new(query.text("fields")?.or(Some("key,value")), false).map_err(Problem::malformed)?;
    let columns: Vec<_> = layout.names().map(text).collect();
    let write = move |view: &RecordView<'_>, out: &mut dyn std::io::Write| {
        serde_json::to_writer(out, &Row::of(&layout, view)).map_err(std::io::Error::from)
    };
    let page = search(shared, caller, &topic, None, (&uri, &query), (Box::new(write), ROWS_PER_PAGE)).await?;
    // Pages without matches are skipped, so the count covers the earlier pages, too.
    let not_json = page.matches.not_json.saturating_add(fields.get("not_json").parse().unwrap_or(0));
    let so_far = not_json.to_string();
    let form = fields.iter().filter(|(name, _)| !["page", "not_json"].contains(name));
    let next = encoded(form.chain([("page", page.next_url.as_str()), ("not_json", &so_far)]));
    let rows = page.matches.parts.iter().flat_map(|part| serde_json::Deserializer::from_slice(part).into_iter::<Row>());
    let rows = rows.collect::<Result<Vec<_>, _>>().map_err(|error| Problem::internal(error.to_string()))?;
    Ok(html! {
        section #matches {
            p #scanned role="status" {
                "On this page, " (count(page.matches.scanned, "record")) " scanned and " strong { (number(page.matches.rows as u64)) " found" } ". "
                @if not_json > 0 { "Not JSON so far: " (count(not_json, "value")) ". " }
                @for name in page.matches.fields.missing() {
                    strong { "No record " @if page.left > 0 { "so far " } "has the field " (text(name)) "." } " "
                }
                @if page.left == 0 { "The search is complete." } @else { "Up to " (count(page.left, "record")) " left." }
            }
            nav.row aria-label="More records" {
                @if page.left > 0 { a.button.quiet #next href=(format!("?{next}")) data-is-empty[page.matches.rows == 0] { "Continue" } }
                a.button.quiet #download href=(format!("{first}&format=csv")) data-file=(format!("{}.csv", name.topic)) { "Download CSV" }
                span #downloaded role="status" {}
            }
            div.scroll tabindex="0" role="region" aria-label="Matching records" {
                table {
                    caption { "Matching records, by partition and offset" }
                    thead { tr { th scope="col" { "Record" } th scope="col" { "Timestamp" } @for column in columns { th scope="col" { (column) } } } }
                    tbody { @for row in &rows { (row.html(name)) } }
                }
            }
        }
    })
}

/// A match. A search returns bytes, so rows pass through it as data and are escaped when the page is rendered.
#[derive(Serialize, Deserialize)]
struct Row {
    partition: u32,
    offset: u64,
    timestamp_ms: i64,
    cells: Vec<Option<Preview>>,
}

impl Row {
    fn of(layout: &RecordLayout, view: &RecordView<'_>) -> Self {
        let cells = layout.cells(view).map(|cell| cell.map(|bytes| Preview::of(&bytes, 0..0))).collect();
        Self { partition: view.partition, offset: view.offset, timestamp_ms: view.record.timestamp_ms, cells }
    }

    fn html(&self, topic: &TopicName) -> Markup {
        html! {
            tr {
                th scope="row" { a href=(paths::record(topic, self.partition, self.offset)) { (self.partition) "@" (self.offset) } }
                td.when { (when(self.timestamp_ms)) }
                @for cell in &self.cells {
                    td.field { @match cell { Some(preview) => (preview.html()), None => span.muted { "null" } } }
                }
            }
        }
    }
}
