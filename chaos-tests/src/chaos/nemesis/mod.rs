//! Faults: their kinds, when they come, which nodes they hit, and how they are injected and healed.
//!
//! [`plan()`] depends only on the seed, and [`aim()`] only on a step of the plan and the current leaders. The injector carries
//! out their results and decides nothing.

mod injector;
mod journal;
mod kind;
mod observer;
mod plan;
mod targets;

pub(super) use injector::{Injected, Injector};
pub(super) use journal::in_force;
pub use journal::{Entry, State};
pub use kind::{NemesisKind, Role};
pub(super) use observer::Observer;
pub use plan::{Pace, Step, plan};
pub use targets::{Action, Roles, aim};
