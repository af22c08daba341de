//! A transport that reads nothing while the other side has to wait, and drops a value once that has disconnected.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{Sink, Stream, StreamExt, sink::SinkExt};
use quorate_node_broker::{counters::COUNTERS, quotas::Gate};
use quorate_protocol::QuorateApiResponse;
use tarpc::Response;

use super::permissions;

/// Drops `alive` when nothing more can be received. Requests of the other side may still run long after that.
pub(super) struct Watched<T, A, L> {
    pub(super) transport: T,
    /// Stands before each request. Answers pass.
    pub(super) gate: Gate,
    pub(super) alive: Option<A>,
    /// Looks at each answer.
    pub(super) look: L,
}

/// Counts the answers that refuse a call.
pub(super) fn count_refusal(response: &Response<QuorateApiResponse>) {
    if let Some(refusal) = response.message.as_ref().ok().and_then(permissions::why_refused) {
        COUNTERS.count_error(refusal.code);
    }
}

impl<T, A, L, Item, Error> Stream for Watched<T, A, L>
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

impl<T, A, L, Item> Sink<Item> for Watched<T, A, L>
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
        (self.look)(&item);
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
    async fn what_is_held_is_let_go_at_the_end() {
        let alive = Arc::new(());
        let held = Arc::downgrade(&alive);
        let transport = futures::stream::iter([Ok::<_, Infallible>(1)]);
        let mut watched = Watched { transport, gate: Gate::new(Arc::default()), alive: Some(alive), look: () };
        assert_eq!((watched.next().await, held.strong_count()), (Some(Ok(1)), 1));
        assert_eq!((watched.next().await, held.strong_count()), (None, 0));
    }
}
