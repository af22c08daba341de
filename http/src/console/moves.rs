//! The Reassignments page: replicas that are moving between nodes, and the reasons.

use axum::{
    Router,
    extract::State,
    response::Response,
    routing::{get, post},
};
use maud::{Markup, html};
use quorate::{Departure, MoveInfo, MoveState, Tasks};

use super::{
    display::{self, count, lasting, size},
    layout::{self, Section},
    permissions::Rights,
    text::text,
    topics,
};
use crate::{Shared, caller::Caller, problem::Problem};

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/moves", get(show))
        .route("/console/moves/rebalance", post(rebalance))
        .route("/console/moves/cancel", post(cancel))
}

async fn show(State(shared): State<Shared>, caller: Caller) -> Response {
    let page =
        content(&shared, &caller).await.map(|content| layout::page(&caller, Section::Moves, "Reassignments", content));
    layout::page_or_problem(&caller, Section::Moves, page)
}

async fn content(shared: &Shared, caller: &Caller) -> Result<Markup, Problem> {
    let rights = Rights::of(caller).await?;
    let tasks = caller.client.tasks().await?;
    Ok(html! {
        div #moves data-live {
            div.verdict { (why(&tasks)) }
            @if !tasks.moves.is_empty() { (table(shared, &tasks.moves)) }
            @if rights.is_admin() {
                div.row {
                    (button("/console/moves/cancel", "Cancel reassignments", tasks.evening || !tasks.moves.is_empty()))
                    (button("/console/moves/rebalance", "Rebalance", !tasks.evening))
                    span.muted { "Rebalancing distributes replicas evenly across the nodes. Producers and consumers \
                         are not interrupted." }
                }
            }
        }
    })
}

/// Renders a button that is disabled rather than hidden, so that no other button shifts under the pointer.
fn button(path: &str, words: &str, is_of_use: bool) -> Markup {
    html! { form method="post" action=(path) { button.quiet disabled[!is_of_use] { (words) } } }
}

/// Summarizes the background tasks.
fn why(tasks: &Tasks) -> Markup {
    let awaited: Vec<String> = tasks.awaited.iter().map(ToString::to_string).collect();
    html! {
        @if tasks.moves.is_empty() && tasks.leaving.is_empty() && !tasks.evening { p { "No reassignments in progress." } }
        @else { p { (count(tasks.moves.len() as u64, "replica")) " being reassigned." } }
        @for leaving in &tasks.leaving {
            p {
                "Node " (leaving.node)
                @if leaving.departure == Departure::Dead { " was declared dead: " (count(leaving.replicas.into(), "replica")) " left to rebuild." }
                @else { " is being removed: " (count(leaving.replicas.into(), "replica")) " left to reassign." }
            }
        }
        @if tasks.evening {
            p {
                "A rebalance is in progress"
                @if !awaited.is_empty() { ", waiting for node " (awaited.join(", ")) " to respond, or to have disk space" }
                "."
            }
        }
    }
}

fn table(shared: &Shared, moves: &[MoveInfo]) -> Markup {
    let left: Vec<_> = shared.watch.history(|history| moves.iter().map(|of| history.time_left(of)).collect());
    let node = |node: Option<quorate::NodeId>| node.map_or_else(|| "–".to_owned(), display::node);
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Reassignments in progress" }
                thead {
                    tr {
                        th scope="col" { "Partition" }
                        th scope="col" { "From" }
                        th scope="col" { "To" }
                        th scope="col" { "State" }
                        th scope="col" { "Copied" }
                        th.n scope="col" { "Total" }
                        th.n scope="col" { "Time left" }
                    }
                }
                tbody {
                    @for (of, left) in moves.iter().zip(left) {
                        tr #(format!("move-{}-{}-{}", of.topic, of.partition, of.to.map_or(0, |node| node.0))) {
                            th scope="row" {
                                a href=(format!("{}/partitions", topics::address(&of.name))) { (text(&of.name.to_string())) }
                                " " (of.partition)
                            }
                            td { (node(of.from)) }
                            td { (node(of.to)) }
                            td { (state(of.state)) }
                            td {
                                progress max=(of.bytes_total.max(1)) value=(of.bytes_done.min(of.bytes_total)) aria-label="Copied" {}
                                " " (size(of.bytes_done))
                            }
                            td.n { (size(of.bytes_total)) }
                            td.n { @if let Some(left) = left { (lasting(left)) } }
                        }
                    }
                }
            }
        }
    }
}

fn state(of: MoveState) -> &'static str {
    match of {
        MoveState::Adding => "starting",
        MoveState::CatchingUp => "catching up",
        MoveState::Switching => "switching over",
        MoveState::TakingBack => "rolling back",
    }
}

async fn rebalance(caller: Caller) -> Response {
    done(&caller, caller.client.rebalance().await)
}

async fn cancel(caller: Caller) -> Response {
    done(&caller, caller.client.cancel_moves().await.map(drop))
}

fn done(caller: &Caller, done: Result<(), quorate::Error>) -> Response {
    let page = done.map(|()| layout::go_to("/console/moves")).map_err(Problem::from);
    layout::page_or_problem(caller, Section::Moves, page)
}
