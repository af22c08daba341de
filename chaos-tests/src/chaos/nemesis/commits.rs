//! Lets the injector stop a client just before its commit, so that a fault can be aimed at that commit.

use std::sync::{Arc, Mutex, PoisonError};

use quorate::TransactionalId;
use tokio::sync::{mpsc, oneshot};

/// A client that waits before the end of a transaction, until the sender is dropped.
pub(super) type Waiting = (TransactionalId, oneshot::Sender<()>);

/// The injector's request for a commit, which the next client takes. Clones share it.
#[derive(Clone, Debug, Default)]
pub(in crate::chaos) struct Commits(Arc<Mutex<Option<Aim>>>);

/// The request to commit a transaction in all partitions, and then to abort another one.
#[derive(Clone, Debug)]
pub(in crate::chaos) struct Aim {
    injector: mpsc::Sender<Waiting>,
    /// True if the client soon gives up the commit and restarts, so that its retry cannot complete it.
    pub(in crate::chaos) restarts: bool,
}

impl Commits {
    /// Asks for a commit. The receiver gets the client before the end of each of its two transactions.
    pub(super) fn request(&self, restarts: bool) -> mpsc::Receiver<Waiting> {
        let (injector, receiver) = mpsc::channel(1);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Aim { injector, restarts });
        receiver
    }

    pub(in crate::chaos) fn take(&self) -> Option<Aim> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take().filter(|aim| !aim.injector.is_closed())
    }
}

impl Aim {
    /// Waits until the injector is ready for the end of a transaction, or has lost interest.
    pub(in crate::chaos) async fn arrive(&self, id: TransactionalId) {
        let (release, released) = oneshot::channel();
        drop(self.injector.send((id, release)).await);
        drop(released.await);
    }
}
