//! What a search of the API or the console looks for.

use quorate_views::RecordFilter;
use tokio::sync::OwnedSemaphorePermit;

use crate::{console::Throttle, problem::Problem};

/// The parts of a filter, as the user has written them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Criteria {
    pub(crate) text: Option<String>,
    pub(crate) regex: Option<String>,
    pub(crate) conditions: Vec<String>,
}

impl Criteria {
    /// Waits for the search's turn, and compiles its filter. That can take long, and keeps the turn even if the client
    /// disconnects.
    pub(crate) async fn compile(self, searches: &Throttle) -> Result<(RecordFilter, OwnedSemaphorePermit), Problem> {
        let turn = searches.turn().await?;
        let compiled = tokio::task::spawn_blocking(move || (self.filter(), turn)).await;
        let (filter, turn) = compiled.map_err(|error| Problem::internal(error.to_string()))?;
        Ok((filter.map_err(Problem::malformed)?, turn))
    }

    fn filter(&self) -> Result<RecordFilter, String> {
        let filter = RecordFilter::new(self.regex.as_deref(), &self.conditions)?;
        match &self.text {
            Some(text) => filter.with_text(text),
            None => Ok(filter),
        }
    }
}
