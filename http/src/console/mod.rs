//! The web console: server-rendered pages that work without JavaScript and without internet access.
//!
//! * `layout.rs`: the page layout. `assets.rs`: the embedded style sheet and scripts.
//! * `text.rs`: untrusted text, such as client names and node messages. `control_chars.rs`: record contents.
//! * `display.rs`: formatting of numbers, sizes and times. `chart.rs`: charts. `pager.rs`: pagination.
//! * `snapshot.rs`: the cluster state visible to the user. `permissions.rs`: permissions. `login.rs`: login and logout.
//! * `confirm.rs`: confirmation of irreversible actions. `fields.rs`: form fields.
//! * `watch.rs`: periodic sampling of the cluster, for recent history.
//!
//! Each section defines its own routes, which keeps a page and its actions together. `live.js` refreshes every element
//! that has `data-live` and an ID.

mod archive;
mod assets;
mod chart;
mod confirm;
mod control_chars;
mod damage;
mod display;
mod fields;
mod first_seen;
mod groups;
mod layout;
mod login;
mod moves;
mod nodes;
mod overview;
mod pager;
mod permissions;
mod rates;
mod records;
mod snapshot;
mod text;
mod topics;
mod transactions;
mod watch;

use axum::Router;

use crate::Shared;

pub(crate) use groups::Lags;
pub(crate) use records::Throttle;
pub use watch::Watch;

pub(crate) fn routes() -> Router<Shared> {
    Router::new()
        .merge(assets::routes())
        .merge(overview::routes())
        .merge(topics::routes())
        .merge(records::routes())
        .merge(groups::routes())
        .merge(transactions::routes())
        .merge(archive::routes())
        .merge(nodes::routes())
        .merge(moves::routes())
        .merge(damage::routes())
        .merge(login::routes())
}
