//! The console: pages made on the server, complete without JavaScript and without network.
//!
//! * `layout.rs`: the frame of all pages. `assets.rs`: the style sheet and the scripts, built in.
//! * `text.rs`: text of others. Records, names of clients and messages of nodes may hold anything. `signs.rs`: values of records.
//! * `shown.rs`: numbers, sizes and times. `chart.rs`: lines. `pager.rs`: long tables.
//! * `seen.rs`: the cluster as the user may see it. `rights.rs`: what is offered to whom. `login.rs`: logging in and out.
//! * `confirm.rs`: the confirmation of what cannot be taken back. `fields.rs`: what a form has sent.
//! * `watch.rs`: looks at the cluster now and then, for what only the last minutes tell.
//!
//! Each section has its own routes, so that a page and what it does are in one place. What stands in an element with `data-live` and an id is
//! kept up to date by `live.js`.

mod assets;
mod chart;
mod confirm;
mod control_chars;
mod damage;
mod fields;
mod first_seen;
mod groups;
mod layout;
mod login;
mod moves;
mod nodes;
mod overview;
mod pager;
mod rates;
mod records;
mod rights;
mod shown;
mod snapshot;
mod text;
mod topics;
mod watch;

use axum::Router;

use crate::Shared;

pub(crate) use groups::Lags;
pub(crate) use records::Pace;
pub use watch::Watch;

pub(crate) fn routes() -> Router<Shared> {
    Router::new()
        .merge(assets::routes())
        .merge(overview::routes())
        .merge(topics::routes())
        .merge(records::routes())
        .merge(groups::routes())
        .merge(nodes::routes())
        .merge(moves::routes())
        .merge(damage::routes())
        .merge(login::routes())
}
