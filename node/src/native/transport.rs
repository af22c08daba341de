//! A transport wrapper that pauses reads while the client has to wait, and signals when the client disconnects.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{
            AtomicUsize,
            Ordering::{AcqRel, Acquire},
        },
    },
    task::{Context, Poll, ready},
};

use futures::{Sink, Stream, StreamExt, sink::SinkExt, task::AtomicWaker};
use quorate_node_broker::{
    counters::COUNTERS,
    quotas::{Gate, RequestKind},
};
use quorate_protocol::QuorateApiResponse;
use tarpc::Response;

use super::permissions;

/// A transport that drops `alive` when nothing more can be received. The client's requests may keep running long after
/// that.
pub(super) struct ObservedTransport<T, A, L, R> {
    pub(super) transport: T,
    /// Delays requests while the client is throttled. Responses are not delayed.
    pub(super) gate: Gate,
    pub(super) kind_of: fn(&R) -> RequestKind,
    /// The request that waits at the gate. Its kind is known only after it has been read.
    pub(super) waiting: Option<R>,
    pub(super) pauses: ReadPauses,
    pub(super) alive: Option<A>,
    /// Called for each response.
    pub(super) on_response: L,
}

/// The reasons why a connection reads no further request. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadPauses(Arc<PauseState>);

#[derive(Debug, Default)]
struct PauseState {
    count: AtomicUsize,
    reader: AtomicWaker,
}

/// A guard that keeps a connection from reading.
#[derive(Debug)]
pub(super) struct ReadPause(Arc<PauseState>);

impl ReadPauses {
    pub(super) fn begin(&self) -> ReadPause {
        self.0.count.fetch_add(1, AcqRel);
        ReadPause(self.0.clone())
    }

    fn poll_ended(&self, context: &Context<'_>) -> Poll<()> {
        let has_ended = || self.0.count.load(Acquire) == 0;
        if has_ended() {
            return Poll::Ready(());
        }
        self.0.reader.register(context.waker());
        if has_ended() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for ReadPause {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, AcqRel);
        self.0.reader.wake();
    }
}

/// Counts error responses.
pub(super) fn count_error(response: &Response<QuorateApiResponse>) {
    if let Some(error) = response.message.as_ref().ok().and_then(permissions::error_of) {
        COUNTERS.count_error(error.code);
    }
}

impl<T, A, L, R, Error> Stream for ObservedTransport<T, A, L, R>
where
    T: Stream<Item = Result<R, Error>> + Unpin,
    A: Unpin,
    L: Unpin,
    R: Unpin,
{
    type Item = Result<R, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let request = match self.waiting.take() {
            Some(request) => request,
            None => {
                ready!(self.pauses.poll_ended(context));
                match ready!(self.transport.poll_next_unpin(context)) {
                    Some(Ok(request)) => request,
                    ended => {
                        self.alive = None;
                        return Poll::Ready(ended);
                    }
                }
            }
        };
        let kind = (self.kind_of)(&request);
        if self.gate.poll_pass(kind, context).is_pending() {
            self.waiting = Some(request);
            return Poll::Pending;
        }
        Poll::Ready(Some(Ok(request)))
    }
}

impl<T, A, L, R, Item> Sink<Item> for ObservedTransport<T, A, L, R>
where
    T: Sink<Item> + Unpin,
    A: Unpin,
    L: Fn(&Item) + Unpin,
    R: Unpin,
{
    type Error = T::Error;

    fn poll_ready(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_ready_unpin(context)
    }

    fn start_send(mut self: Pin<&mut Self>, item: Item) -> Result<(), Self::Error> {
        (self.on_response)(&item);
        self.transport.start_send_unpin(item)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_flush_unpin(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_close_unpin(context)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn nothing_is_read_during_a_pause_and_alive_is_dropped_when_the_stream_ends() {
        let alive = Arc::new(());
        let held = Arc::downgrade(&alive);
        let transport = futures::stream::iter([Ok::<_, Infallible>(1)]);
        let pauses = ReadPauses::default();
        let pause = pauses.begin();
        let gate = Gate::new(Arc::default());
        let mut observed = ObservedTransport {
            transport,
            gate,
            kind_of: |_: &i32| RequestKind::Other,
            waiting: None,
            pauses,
            alive: Some(alive),
            on_response: (),
        };
        assert_eq!(observed.next().now_or_never(), None);
        drop(pause);
        assert_eq!((observed.next().await, held.strong_count()), (Some(Ok(1)), 1));
        assert_eq!((observed.next().await, held.strong_count()), (None, 0));
    }
}
