//! The conditions that background tasks have set.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_protocol::Condition;

/// The conditions that background tasks of this node have set, by kind.
#[derive(Debug, Default)]
pub(crate) struct TaskConditions(Mutex<BTreeMap<&'static str, Condition>>);

impl TaskConditions {
    /// Sets the condition of a kind, or clears it.
    pub(crate) fn set(&self, kind: &'static str, condition: Option<Condition>) {
        let mut conditions = self.0.lock();
        match condition {
            Some(condition) => _ = conditions.insert(kind, condition),
            None => _ = conditions.remove(kind),
        }
    }

    pub(crate) fn all(&self) -> Vec<Condition> {
        self.0.lock().values().cloned().collect()
    }
}
