//! Confirmation prompts for destructive operations.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::error::Failure;
use crate::output::readable;

/// Fails if stdin is not a terminal. `not_done` begins the message, as in "topic orders was not deleted".
pub(crate) fn require_somebody(not_done: &str) -> Result<(), Failure> {
    if io::stdin().is_terminal() {
        return Ok(());
    }
    Err(Failure::message(format!("{not_done}, cannot ask for confirmation because stdin is not a terminal, use --yes")))
}

/// Prompts the user, and fails unless they confirm.
pub(crate) fn ask(question: &str, not_done: &str) -> Result<(), Failure> {
    require_somebody(not_done)?;
    let mut answer = String::new();
    let mut stderr = io::stderr().lock();
    write!(stderr, "{} [y/N] ", readable(question))
        .and_then(|()| stderr.flush())
        .and_then(|()| io::stdin().lock().read_line(&mut answer))
        .map_err(|error| Failure::message(format!("{not_done}, {error}, use --yes")))?;
    if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Failure::message(format!("{not_done}, the operation was not confirmed")))
}
