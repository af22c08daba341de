//! The aggregate: its commands, its events and its rules. It does no I/O.

use quorate::ConsumedRecord;
use serde::{Deserialize, Serialize};

use crate::Error;

/// A request to change an account. Amounts are in cents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Adds money, and opens the account if it is new.
    Deposit(u32),
    /// Takes money if the balance is sufficient.
    Withdraw(u32),
}

/// A change of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", content = "cents", rename_all = "snake_case")]
pub enum Event {
    /// The account was opened.
    Opened,
    /// A deposit.
    Deposited(u32),
    /// A withdrawal.
    Withdrawn(u32),
}

impl Event {
    pub(super) fn of(consumed: &ConsumedRecord) -> Result<Self, Error> {
        serde_json::from_slice(consumed.record.value.as_deref().unwrap_or_default())
            .map_err(|error| format!("the record at offset {} is not a valid event: {error}", consumed.offset).into())
    }

    /// Returns the change of the balance in cents.
    pub(super) fn amount(self) -> i64 {
        match self {
            Self::Opened => 0,
            Self::Deposited(cents) => cents.into(),
            Self::Withdrawn(cents) => -i64::from(cents),
        }
    }
}

/// The rejection of a withdrawal.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the account has only {cents} cents")]
pub struct Rejected {
    /// The balance.
    pub cents: i64,
}

/// The state of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// True after the first deposit.
    pub is_open: bool,
    /// The balance.
    pub cents: i64,
}

impl Account {
    pub(super) fn decide(&self, command: Command) -> Result<Vec<Event>, Rejected> {
        match command {
            Command::Deposit(cents) if self.is_open => Ok(vec![Event::Deposited(cents)]),
            Command::Deposit(cents) => Ok(vec![Event::Opened, Event::Deposited(cents)]),
            Command::Withdraw(cents) if self.cents < cents.into() => Err(Rejected { cents: self.cents }),
            Command::Withdraw(cents) => Ok(vec![Event::Withdrawn(cents)]),
        }
    }

    pub(super) fn apply(&mut self, event: &Event) {
        self.is_open |= *event == Event::Opened;
        self.cents += event.amount();
    }
}
