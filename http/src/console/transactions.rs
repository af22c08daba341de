//! The Transactions page: the unfinished transactions, oldest first, and what they hold back.

use std::{collections::BTreeMap, time::Duration};

use axum::{Router, response::Response, routing::get};
use futures::future::join_all;
use maud::{Markup, html};
use quorate::{Client, TransactionInfo};
use quorate_views::{ParticipantView, participants};
use tokio::time::{Instant, timeout_at};

use super::{
    display::{count, lasting, number, when},
    layout::{self, Section},
    text::text,
};
use crate::{Shared, caller::Caller, problem::Problem};

/// The number of transactions that are shown, and of the partitions of each.
const SHOWN_MAX: usize = 20;
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn routes() -> Router<Shared> {
    Router::new().route("/console/transactions", get(show))
}

async fn show(caller: Caller) -> Response {
    let page = content(&caller.client)
        .await
        .map(|content| layout::page(&caller, Section::Transactions, "Transactions", content));
    layout::page_or_problem(&caller, Section::Transactions, page)
}

async fn content(client: &Client) -> Result<Markup, Problem> {
    let mut open = client.unfinished_transactions().await?;
    open.sort_by_key(|info| info.started_at_ms);
    let topics = if open.is_empty() { Vec::new() } else { client.topics().await? };
    let names: &BTreeMap<_, _> = &topics.into_iter().map(|topic| (topic.id, topic.name)).collect();
    let deadline = Instant::now() + TIMEOUT;
    let asked = open.iter().take(SHOWN_MAX).map(|info| async move {
        let mut info = timeout_at(deadline, client.describe_transaction(info.id.as_str())).await.ok()?.ok()??;
        info.participants.truncate(SHOWN_MAX);
        Some(participants(client, &info, names, deadline).await)
    });
    let held = join_all(Vec::from_iter(asked)).await;
    Ok(html! {
        div #transactions data-live {
            @if open.is_empty() { p.verdict { "No transaction is open." } } @else {
                p { "Readers of committed records stop at the first record of an open transaction. To end one, run " code { "quorate transaction abort ID" } "." }
                div.scroll tabindex="0" {
                    table {
                        caption { "Unfinished transactions" }
                        thead { tr { @for name in ["Transactional ID", "State", "Started", "Timeout", "Holds back"] { th scope="col" { (name) } } } }
                        tbody { @for (info, held) in open.iter().zip(held) { (row(info, &held.unwrap_or_default())) } }
                    }
                }
                @if open.len() > SHOWN_MAX { p.note { "These are the oldest of " (number(open.len() as u64)) ". " code { "quorate transaction list" } " shows all." } }
            }
        }
    })
}

fn row(info: &TransactionInfo, participants: &[ParticipantView]) -> Markup {
    let held: Vec<_> =
        participants.iter().filter_map(|of| Some((of.topic.as_ref()?, of.partition, of.holds_back_from?))).collect();
    let others = u64::from(info.participant_count).saturating_sub(held.len() as u64);
    html! {
        tr {
            th scope="row" { (text(info.id.as_str())) }
            td { (info.state) }
            td { @if let Some(ms) = info.started_at_ms { (when(ms)) } }
            td { (lasting(info.timeout)) }
            td {
                @for (topic, partition, offset) in held { div { (topic) ", partition " (partition) ", from offset " (number(offset)) } }
                @if others > 0 { div.muted { (count(others, "other participant")) } }
            }
        }
    }
}
