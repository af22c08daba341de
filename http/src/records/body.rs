//! Reads the body of a request into memory: within a limit, within the memory for HTTP, and not at the pace of the slowest client.

use std::{
    error::Error,
    io,
    iter::successors,
    time::{Duration, Instant},
};

use axum::{
    body::{Body, BodyDataStream, Bytes},
    http::{
        HeaderMap, StatusCode,
        header::{CONTENT_LENGTH, EXPECT},
    },
};
use bytes::BytesMut;
use futures::StreamExt;
use quorate_cluster_config::limits::{CLIENT_BYTES_PER_SECOND_MIN, CLIENT_STALLED_MAX};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{timeout, timeout_at},
};

use crate::{budget::ByteBudget, problem::Problem};

/// Each byte is in memory twice: as it came, and in the batch.
const COPIES: usize = 2;

/// How much of a refused body is still received, and for how long.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
const DISCARDING_MAX: Duration = Duration::from_secs(5);
/// The same for a body of unknown size. It may be packed, and zstd keeps up to 128 MiB of what it has unpacked.
const UNPACKED_DISCARDED_BYTES_MAX: usize = 8 << 20;

/// A whole body, and the claim on the memory for it.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) bytes: Bytes,
    pub(crate) claim: Option<OwnedSemaphorePermit>,
    overdraft: Option<OwnedSemaphorePermit>,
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
        match &mut self.claim {
            None => self.claim = Some(budget.claim(needed).await?),
            Some(claim) if needed > claim.num_permits() && self.overdraft.is_none() => tokio::select! {
                biased;
                more = budget.claim(needed - claim.num_permits()) => claim.merge(more?),
                overdraft = budget.overdraft() => self.overdraft = overdraft,
            },
            Some(_) => {}
        }
        Ok(())
    }
}

/// Reads a body of at most `bytes_max` bytes, counted after unpacking. `too_large` says what to do about a larger one.
pub(crate) async fn receive(
    budget: &ByteBudget,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    too_large: impl Fn() -> Problem,
) -> Result<Received, Problem> {
    let announced = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let (began, mut chunks) = (Instant::now(), body.into_data_stream());
    if announced.is_some_and(|length| length > bytes_max) {
        // Who waits for a word before sending has not begun.
        if !headers.contains_key(EXPECT) {
            tokio::spawn(discard(chunks, DISCARDED_BYTES_MAX));
        }
        return Err(too_large());
    }
    let (mut first, mut joined) = (Bytes::new(), BytesMut::new());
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
            tokio::spawn(discard(chunks, UNPACKED_DISCARDED_BYTES_MAX));
            return Err(too_large());
        }
        // The size of a packed or chunked body is not known before.
        whole.reserve(budget, received + chunk.len(), 0).await?;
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
    let detail = format!("the body comes too slowly: {received} bytes so far; nothing was appended, send it again");
    Problem::new(StatusCode::REQUEST_TIMEOUT, "too-slow", detail)
}

fn unreadable(error: &(dyn Error + 'static), received: usize) -> Problem {
    // The node ends a body that stands still, however fast it began.
    let causes = successors(Some(error), |&error| error.source());
    if causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|cause| cause.kind() == io::ErrorKind::TimedOut)
    {
        return too_slow(received);
    }
    Problem::malformed(format!(
        "the body cannot be read: {error}; send it whole and as its Content-Encoding says, and joined gzip files one by one"
    ))
}

/// Receives some more of a body that is refused. Many clients read the answer only after they have sent everything, and a connection that
/// ends before takes the answer along.
async fn discard(mut chunks: BodyDataStream, mut left: usize) {
    let discarding = async {
        while let Some(Ok(chunk)) = chunks.next().await
            && let Some(still) = left.checked_sub(chunk.len())
        {
            left = still;
        }
    };
    // Whoever sends more than that is cut off.
    drop(timeout(DISCARDING_MAX, discarding).await);
}
