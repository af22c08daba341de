//! A transport wrapper that pauses reads while the client is throttled, and signals when the client disconnects.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{Sink, Stream, StreamExt, sink::SinkExt};
use quorate_node_broker::{counters::COUNTERS, quotas::Gate};
use quorate_protocol::QuorateApiResponse;
use tarpc::Response;

use super::permissions;

/// A transport that drops `alive` when nothing more can be received. The client's requests may keep running long after
/// that.
pub(super) struct ObservedTransport<T, A, L> {
    pub(super) transport: T,
    /// Delays requests while the client is throttled. Responses are not delayed.
    pub(super) gate: Gate,
    pub(super) alive: Option<A>,
    /// Called for each response.
    pub(super) on_response: L,
}

/// Counts error responses.
pub(super) fn count_error(response: &Response<QuorateApiResponse>) {
    if let Some(error) = response.message.as_ref().ok().and_then(permissions::error_of) {
        COUNTERS.count_error(error.code);
    }
}

impl<T, A, L, Item, Error> Stream for ObservedTransport<T, A, L>
where
    T: Stream<Item = Result<Item, Error>> + Unpin,
    A: Unpin,
    L: Unpin,
{
    type Item = Result<Item, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        ready!(self.gate.poll_open(context));
        let received = ready!(self.transport.poll_next_unpin(context));
        self.gate.close();
        if matches!(received, None | Some(Err(_))) {
            self.alive = None;
        }
        Poll::Ready(received)
    }
}

impl<T, A, L, Item> Sink<Item> for ObservedTransport<T, A, L>
where
    T: Sink<Item> + Unpin,
    A: Unpin,
    L: Fn(&Item) + Unpin,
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
    use std::{convert::Infallible, sync::Arc};

    use super::*;

    #[tokio::test]
    async fn alive_is_dropped_when_the_stream_ends() {
        let alive = Arc::new(());
        let held = Arc::downgrade(&alive);
        let transport = futures::stream::iter([Ok::<_, Infallible>(1)]);
        let mut observed =
            ObservedTransport { transport, gate: Gate::new(Arc::default()), alive: Some(alive), on_response: () };
        assert_eq!((observed.next().await, held.strong_count()), (Some(Ok(1)), 1));
        assert_eq!((observed.next().await, held.strong_count()), (None, 0));
    }
}
