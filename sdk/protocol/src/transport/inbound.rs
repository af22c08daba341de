//! Memory accounting for large inbound messages. A node reserves memory before it reads one, and disconnects clients
//! that send too slowly.

use std::{
    any::Any,
    fmt, io,
    sync::Arc,
    task::{Context, Poll, ready},
};

use futures::future::BoxFuture;

use super::timer::Timer;
use crate::Pace;

/// A message of fewer bytes needs no claim, so that small requests cost nothing more.
const UNCLAIMED_MAX: usize = 64 << 10;

/// A part of a node's memory. It is given back when this is dropped.
pub type MemoryClaim = Box<dyn Any + Send + Sync>;

/// The memory of a node for messages that arrive.
pub trait ArrivalMemory: fmt::Debug + Send + Sync {
    /// Claims memory for a message and the payload beside it, and waits until there is some.
    ///
    /// # Errors
    /// Fails if there is none for too long. The connection then ends.
    fn claim(&self, message_bytes: usize, payload_bytes: usize) -> BoxFuture<'static, io::Result<MemoryClaim>>;
}

/// The message that is being received.
pub(super) struct InboundMessage {
    memory: Option<Arc<dyn ArrivalMemory>>,
    claiming: Option<BoxFuture<'static, io::Result<MemoryClaim>>>,
    claim: Option<MemoryClaim>,
    pub(super) timer: Timer,
}

impl fmt::Debug for InboundMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let waits = self.claiming.is_some();
        let is_claimed = self.claim.is_some();
        formatter.debug_struct("Arriving").field("waits", &waits).field("is_claimed", &is_claimed).finish()
    }
}

impl InboundMessage {
    /// Without a memory, messages are read without a claim, however slowly they come.
    pub(super) fn new(memory: Option<Arc<dyn ArrivalMemory>>) -> Self {
        Self { memory, claiming: None, claim: None, timer: Timer::new(Pace::of_clients()) }
    }

    /// Ready once there is memory for the message that was announced.
    pub(super) fn poll_claim(
        &mut self,
        context: &mut Context<'_>,
        message: usize,
        payload: usize,
    ) -> Poll<io::Result<()>> {
        let Some(memory) = &self.memory else { return Poll::Ready(Ok(())) };
        if self.claim.is_some() || message + payload <= UNCLAIMED_MAX {
            return Poll::Ready(Ok(()));
        }
        let claiming = self.claiming.get_or_insert_with(|| memory.claim(message, payload));
        let claimed = ready!(claiming.as_mut().poll(context));
        self.claiming = None;
        self.claim = Some(claimed?);
        Poll::Ready(Ok(()))
    }

    /// Some bytes of the message have come.
    pub(super) fn came(&mut self, bytes: usize) {
        if self.claim.is_some() {
            self.timer.moved(bytes);
        }
    }

    /// Waits for more bytes of the message. Fails if it takes up memory and comes too slowly.
    pub(super) fn poll_slow<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if self.claim.is_none() {
            return Poll::Pending;
        }
        ready!(self.timer.poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "timed out while receiving the rest of a message")))
    }

    /// The message is complete.
    pub(super) fn end(&mut self) {
        if self.claim.take().is_some() {
            self.timer.rest();
        }
    }
}
