//! Faults: their kinds, schedule and targets, and their injection and healing.
//!
//! [`plan()`] depends only on the seed, and [`aim()`] only on a step of the plan and the current leaders. The injector
//! executes their results and makes no decisions.

mod commits;
mod injector;
mod journal;
mod kind;
mod observer;
mod plan;
mod targets;

pub(super) use commits::{Aim, Commits};
pub(super) use injector::{Injected, Injector, trim};
pub(super) use journal::in_force;
pub use journal::{Entry, State};
pub use kind::{NemesisKind, Role};
pub(super) use observer::Observer;
pub use plan::{Pace, Step, plan};
pub use targets::{Action, Roles, aim};
