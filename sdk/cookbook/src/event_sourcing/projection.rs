//! A read model in SQLite, fed by a consumer group.
//!
//! A group delivers each event at least once. Each row has the offset of its last event, so a repeated event changes
//! nothing.

use std::time::Duration;

use quorate::{CommitMode, GroupConsumer, Name};
use rusqlite::{Connection, params};

use super::{Accounts, Event};
use crate::Error;

/// The balances of all accounts, as a table.
#[derive(Debug)]
pub struct Projection {
    member: GroupConsumer,
    database: Connection,
}

impl Projection {
    /// Joins a group, whose members must share the database. To rebuild the table, use a new group and an empty
    /// database.
    ///
    /// # Errors
    /// Fails if the cluster does not respond, or the table cannot be created.
    pub async fn start(accounts: &Accounts, group: &str, database: Connection) -> Result<Self, Error> {
        database
            .execute("CREATE TABLE IF NOT EXISTS balances (id BLOB PRIMARY KEY, cents INTEGER, version INTEGER)", [])?;
        let member = accounts.client.group_consumer(&Name::parse(group)?, [accounts.events.clone()]);
        Ok(Self { member: member.commit_mode(CommitMode::AfterProcessing).build().await?, database })
    }

    /// Applies the events that arrive within `wait`. After an error, drop the projection and start it again: the next
    /// step would commit the events that it has not applied.
    ///
    /// # Errors
    /// Fails if the events cannot be read, one of them is invalid, or the database fails.
    pub async fn step(&mut self, wait: Duration) -> Result<(), Error> {
        let records = self.member.poll(wait).await?;
        let transaction = self.database.transaction()?;
        for consumed in records {
            transaction.execute(
                "INSERT INTO balances VALUES (?1, ?2, ?3)
                 ON CONFLICT (id) DO UPDATE SET cents = cents + ?2, version = ?3 WHERE version < ?3",
                params![
                    consumed.record.key.as_deref(),
                    Event::of(&consumed)?.amount(),
                    i64::try_from(consumed.offset)?
                ],
            )?;
        }
        Ok(transaction.commit()?)
    }

    /// Returns the sum of all balances in cents.
    ///
    /// # Errors
    /// Fails if the database fails.
    pub fn total(&self) -> Result<i64, Error> {
        Ok(self.database.query_row("SELECT COALESCE(SUM(cents), 0) FROM balances", [], |row| row.get(0))?)
    }
}
