//! The memory budget for request and response bodies. Users share it like the other memory of a node.

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quorate::LoginName;
use quorate_budget::{Budget, Claim, ClientBudget, Origin, attach};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

use crate::{host::Visitor, problem::Problem};

/// The maximum time that a request waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The maximum wait of a reader that could already respond with partial results.
const SHORT_WAIT_MAX: Duration = Duration::from_millis(20);
/// The number of uploads that may exceed the budget. With one, a slow user could block the large uploads of all others.
const UPLOAD_OVERDRAFTS: usize = 2;
/// The number of concurrent appends of the requests that span several partitions, and the most of one request. More
/// would time out in the queues of the clients.
const SPREAD_APPENDS_MAX: u64 = 512;
pub(crate) const APPENDS_PER_REQUEST_MAX: usize = 256;
/// The maximum time that such a request waits for its turn.
const APPENDS_WAIT_MAX: Duration = Duration::from_secs(30);
/// The maximum number of threads that decompress and encode records.
const DECODERS_MAX: usize = 2;

/// The memory of all requests. Readers may use half of it. The rest stays available to writers, however slow the
/// readers are.
#[derive(Debug)]
pub(crate) struct Memory {
    whole: Pool,
    readers: Pool,
    spread_appends: Arc<Budget>,
    /// The slots for decoding outside the async threads.
    decoders: Arc<Semaphore>,
    /// Numbers users by their names. It is random, so that nobody can choose a name that shares another user's memory.
    user_numbers: RandomState,
}

#[derive(Debug)]
struct Pool {
    budget: Arc<Budget>,
    /// One unit for each request that may exceed the budget. A user gets one at most.
    overdrafts: Arc<Budget>,
}

impl Pool {
    fn new(bytes: usize, overdrafts: usize) -> Self {
        Self { budget: Budget::new(bytes as u64), overdrafts: Budget::with_alone_max(overdrafts, 1) }
    }

    fn of(&self, origin: Origin) -> ByteBudget {
        ByteBudget { bytes: self.budget.of(origin), overdrafts: self.overdrafts.of(origin), wait_max: WAIT_MAX }
    }
}

impl Memory {
    pub(crate) fn new(bytes: usize) -> Self {
        Self {
            whole: Pool::new(bytes, UPLOAD_OVERDRAFTS),
            readers: Pool::new(bytes / 2, 1),
            spread_appends: Budget::new(SPREAD_APPENDS_MAX),
            decoders: Arc::new(Semaphore::new(DECODERS_MAX)),
            user_numbers: RandomState::new(),
        }
    }

    /// Returns the budget for the request bodies of a user, or of the visitor's address if there is no login.
    pub(crate) fn for_bodies(&self, login: Option<&LoginName>, visitor: &Visitor) -> ByteBudget {
        self.whole.of(self.origin(login, visitor))
    }

    /// Returns the same for responses with records.
    pub(crate) fn for_readers(&self, login: Option<&LoginName>, visitor: &Visitor) -> ReadersBudget {
        let origin = self.origin(login, visitor);
        ReadersBudget { whole: self.whole.of(origin), part: self.readers.of(origin), decoders: self.decoders.clone() }
    }

    /// Returns the same for the appends of requests that span several partitions.
    pub(crate) fn for_appends(&self, login: Option<&LoginName>, visitor: &Visitor) -> AppendBudget {
        AppendBudget(self.spread_appends.of(self.origin(login, visitor)))
    }

    fn origin(&self, login: Option<&LoginName>, visitor: &Visitor) -> Origin {
        login.map_or(visitor.from.into(), |login| Origin::User(self.user_numbers.hash_one(&login.user)))
    }
}

/// A limit on the concurrent appends of one user or address.
#[derive(Clone, Debug)]
pub(crate) struct AppendBudget(ClientBudget);

impl AppendBudget {
    /// Waits until a request may append to this many partitions.
    pub(crate) async fn claim(&self, partitions: usize) -> Result<Claim, Problem> {
        timeout(APPENDS_WAIT_MAX, self.0.claim(partitions.min(APPENDS_PER_REQUEST_MAX))).await.map_err(|_| {
            Problem::overloaded("too many requests append to several partitions: retry, or send fewer at once")
        })
    }
}

/// A limit on the bytes that one user or address has in memory. Dropping a claim releases its bytes.
#[derive(Clone, Debug)]
pub(crate) struct ByteBudget {
    bytes: ClientBudget,
    overdrafts: ClientBudget,
    wait_max: Duration,
}

impl ByteBudget {
    /// Waits until `bytes` are free, capped at the size of the budget.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<Claim, Problem> {
        timeout(self.wait_max, self.bytes.claim(bytes)).await.map_err(|_| exhausted())
    }

    /// Waits for the permit to exceed the budget. Without it, uploads that hold memory and need more would deadlock,
    /// and a large upload would wait for the slow readers of the same user.
    pub(crate) async fn overdraft(&self) -> Claim {
        self.overdrafts.claim(1).await
    }
}

/// The readers' half of the budget, for one user or address.
///
/// A read that needs more than one user may have of it, because of one huge record or window, gets the overdraft
/// instead. Only one read has it at a time.
#[derive(Clone, Debug)]
pub(crate) struct ReadersBudget {
    whole: ByteBudget,
    part: ByteBudget,
    decoders: Arc<Semaphore>,
}

/// A reader's memory reservation, released on drop.
#[derive(Debug)]
pub(crate) struct ReadersClaim {
    /// The same number of bytes in the readers' half and in the whole budget.
    claims: [Claim; 2],
    overdraft: Option<Claim>,
    overdrafts: ClientBudget,
}

impl ReadersBudget {
    /// Returns the size of the readers' half.
    pub(crate) fn bytes_max(&self) -> usize {
        self.part.bytes.total()
    }

    /// Returns the same budget with a short timeout, for a reader that already holds memory that others may be waiting
    /// for.
    pub(crate) fn with_short_timeout(&self) -> Self {
        let with_short_timeout = |budget: &ByteBudget| ByteBudget { wait_max: SHORT_WAIT_MAX, ..budget.clone() };
        Self { whole: with_short_timeout(&self.whole), part: with_short_timeout(&self.part), ..self.clone() }
    }

    /// Waits until `bytes` are free, or for the overdraft if they exceed what one user may have.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<ReadersClaim, Problem> {
        let overdraft = match bytes > self.part.bytes.alone_max() {
            true => Some(timeout(self.part.wait_max, self.part.overdraft()).await.map_err(|_| exhausted())?),
            false => None,
        };
        let part = self.part.claim(if overdraft.is_some() { 0 } else { bytes }).await?;
        let whole = self.whole.claim(part.units()).await?;
        Ok(ReadersClaim { claims: [part, whole], overdraft, overdrafts: self.part.overdrafts.clone() })
    }

    /// Runs `work` outside the async threads, once a slot is free.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let slot = self.decoders.clone().acquire_owned().await;
        let work = move || {
            // Released by the thread itself, which keeps running even if the client disconnects.
            let _slot = slot;
            work()
        };
        spawn_blocking(work).await.map_err(|error| Problem::internal(format!("decoding was aborted: {error}")))
    }
}

impl ReadersClaim {
    /// Grows the reservation to at least `bytes` if that needs no waiting. Readers that waited while they hold memory
    /// would deadlock.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        if self.overdraft.is_some() || self.try_cover(bytes) {
            return true;
        }
        if self.exceeds_share(bytes) {
            self.overdraft = self.overdrafts.try_claim(1);
        }
        self.overdraft.is_some()
    }

    fn exceeds_share(&self, bytes: usize) -> bool {
        let [part, _] = &self.claims;
        bytes > part.units() && bytes > part.budget().alone_max()
    }

    /// Grows the reservation within the user's share.
    fn try_cover(&mut self, bytes: usize) -> bool {
        if self.exceeds_share(bytes) {
            return false;
        }
        let [part, whole] = &mut self.claims;
        let missing = bytes.saturating_sub(part.units());
        let Some(of_part) = part.budget().try_claim(missing) else { return false };
        let Some(of_whole) = whole.budget().try_claim(missing) else { return false };
        part.merge(of_part);
        whole.merge(of_whole);
        true
    }

    /// Releases all but `bytes`.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let is_covered = self.try_cover(bytes);
        if is_covered {
            self.overdraft = None;
        }
        let kept = if self.overdraft.is_some() { 0 } else { bytes };
        self.claims.iter_mut().for_each(|claim| claim.shrink(kept));
    }

    /// Ties the reservation to the lifetime of `bytes`.
    pub(crate) fn hold(self, bytes: Bytes) -> Bytes {
        attach(bytes, self)
    }
}

/// Returns the error for a request that gets no memory.
pub(crate) fn exhausted() -> Problem {
    Problem::overloaded(
        "the HTTP memory budget is exhausted: retry, send fewer concurrent requests, or raise \
         limits.http_bytes_in_flight",
    )
}
