//! Buffering of request bodies, subject to a size limit, the memory budget and a minimum transfer rate.

use std::{
    error::Error,
    io,
    iter::successors,
    time::{Duration, Instant},
};

use axum::{
    body::{Body, Bytes},
    http::{HeaderMap, StatusCode, header::CONTENT_LENGTH},
};
use bytes::BytesMut;
use futures::StreamExt;
use quorate_budget::Claim;
use quorate_cluster_config::limits::{CLIENT_BYTES_PER_SECOND_MIN, CLIENT_STALLED_MAX};
use tokio::time::timeout_at;

use crate::{budget::ByteBudget, problem::Problem};

/// Each byte is in memory twice: as it came, and in the batch.
const COPIES: usize = 2;

/// A whole body, and the claim on the memory for it.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) bytes: Bytes,
    pub(crate) claim: Option<Claim>,
    overdraft: Option<Claim>,
}

impl Received {
    /// Claims the memory for a body of this size and for `extra_bytes`, as far as it is not claimed yet.
    pub(super) async fn reserve(
        &mut self,
        budget: &ByteBudget,
        body_bytes: usize,
        extra_bytes: usize,
    ) -> Result<(), Problem> {
        let needed = COPIES * body_bytes + extra_bytes;
        let missing = needed.saturating_sub(self.claim.as_ref().map_or(0, Claim::units));
        if missing == 0 || self.overdraft.is_some() {
            return Ok(());
        }
        tokio::select! {
            biased;
            more = budget.claim(missing) => match &mut self.claim {
                Some(claim) => claim.merge(more?),
                None => self.claim = Some(more?),
            },
            overdraft = budget.overdraft() => self.overdraft = Some(overdraft),
        }
        Ok(())
    }
}

/// Reads a body of at most `bytes_max` bytes after decompression. `too_large` creates the error for a larger one.
pub(crate) async fn receive(
    budget: &ByteBudget,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    too_large: impl Fn() -> Problem,
) -> Result<Received, Problem> {
    let announced = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let began = Instant::now();
    let mut chunks = body.into_data_stream();
    if announced.is_some_and(|length| length > bytes_max) {
        return Err(too_large());
    }
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();
    let mut whole = Received::default();
    if let Some(length) = announced {
        whole.reserve(budget, length, 0).await?;
    }
    loop {
        let received = first.len() + joined.len();
        let allowed = Duration::from_secs(received as u64 / u64::from(CLIENT_BYTES_PER_SECOND_MIN));
        let Ok(chunk) = timeout_at((began + CLIENT_STALLED_MAX + allowed).into(), chunks.next()).await else {
            return Err(too_slow(received));
        };
        let Some(chunk) = chunk else { break };
        let chunk = chunk.map_err(|error| unreadable(&error, received))?;
        if received + chunk.len() > bytes_max {
            return Err(too_large());
        }
        // The size of a compressed or chunked body is not known in advance. A decoder fills its window with a copy of
        // the body.
        let size = received + chunk.len();
        whole.reserve(budget, size, if announced.is_none() { size } else { 0 }).await?;
        if received == 0 {
            first = chunk;
            continue;
        }
        // Most bodies are one chunk, which needs no copy.
        if !first.is_empty() {
            joined.reserve(announced.unwrap_or(2 * received).max(received + chunk.len()));
            joined.extend_from_slice(&std::mem::take(&mut first));
        }
        joined.extend_from_slice(&chunk);
    }
    Ok(Received { bytes: if joined.is_empty() { first } else { joined.freeze() }, ..whole })
}

fn too_slow(received: usize) -> Problem {
    let detail =
        format!("the body is arriving too slowly ({received} bytes so far): nothing was appended, send it again");
    Problem::new(StatusCode::REQUEST_TIMEOUT, "too-slow", detail)
}

fn unreadable(error: &(dyn Error + 'static), received: usize) -> Problem {
    // The node times out a stalled body, however fast it started.
    let causes = successors(Some(error), |&error| error.source());
    if causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|cause| cause.kind() == io::ErrorKind::TimedOut)
    {
        return too_slow(received);
    }
    Problem::malformed(format!(
        "the body cannot be read: {error}; check that it is complete and matches its Content-Encoding, and send \
         concatenated gzip files separately"
    ))
}
