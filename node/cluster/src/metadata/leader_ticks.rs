//! A timer for tasks that run only on the metadata leader.

use std::time::Duration;

use quorate_raft::{Role, every};
use tokio::time::Interval;

use crate::JoinedNode;

/// A timer that ticks only while this node leads the metadata group.
#[derive(Debug)]
pub struct LeaderTicks {
    ticks: Interval,
    led: bool,
}

/// The leadership state at a tick of [`LeaderTicks`], relative to the previous tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// The node has become the leader since the last tick: state that a task has cached may be stale.
    Gained,
    /// The node still leads.
    Continued,
}

impl LeaderTicks {
    /// Creates a timer with this period.
    pub fn new(period: Duration) -> Self {
        Self { ticks: every(period), led: false }
    }

    /// Waits for the next tick at which this node leads the metadata group.
    pub async fn tick(&mut self, joined: &JoinedNode) -> Leadership {
        loop {
            self.ticks.tick().await;
            let leads = joined.metadata.raft().status().role == Role::Leader;
            let led = std::mem::replace(&mut self.led, leads);
            if leads {
                return if led { Leadership::Continued } else { Leadership::Gained };
            }
        }
    }
}
