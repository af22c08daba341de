use futures::{FutureExt, future::ready};

use super::*;

/// An empty store that denies these kinds of requests.
#[derive(Debug)]
struct Denying(Mutex<Vec<Operation>>);

impl Denying {
    fn respond<T: Default + Send + 'static>(&self, operation: Operation) -> BoxFuture<'_, io::Result<T>> {
        let is_denied = self.0.lock().contains(&operation);
        ready(if is_denied { Err(ErrorKind::PermissionDenied.into()) } else { Ok(T::default()) }).boxed()
    }
}

impl Store for Denying {
    fn put(&self, _: String, _: Bytes) -> BoxFuture<'_, io::Result<()>> {
        self.respond(Operation::Put)
    }

    fn get(&self, _: String, _: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        self.respond(Operation::Get)
    }

    fn list(&self, _: String, _: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        self.respond(Operation::List)
    }

    fn delete(&self, _: String) -> BoxFuture<'_, io::Result<()>> {
        self.respond(Operation::Delete)
    }
}

#[tokio::test]
async fn a_denial_lasts_as_long_as_its_cause() {
    let store = Arc::new(Denying(Mutex::new(Operation::ALL.map(|(operation, _)| operation).into())));
    let archive = Archive::new(Location::new(store.clone(), "/archive", Arc::default()), ClusterId(1));
    let traffic = || archive.location.traffic.lock().clone();
    drop(tokio::join!(archive.create(1), archive.marker(), archive.list("a", ""), archive.delete("a")));
    for denied in (0..4).rev() {
        store.0.lock().truncate(denied);
        archive.recheck_denials(NodeId(1)).await;
        assert_eq!(traffic().map(|kind| kind.denial.is_some()), [0, 1, 2, 3].map(|kind| kind < denied));
    }
    assert_eq!(traffic().map(|kind| kind.requests), [5, 4, 3, 2]);
}

/// An empty store with a short timeout, whose first upload hangs.
#[derive(Debug, Default)]
struct HangingOnce(Mutex<bool>);

impl Store for HangingOnce {
    fn put(&self, _: String, _: Bytes) -> BoxFuture<'_, io::Result<()>> {
        let has_hung = std::mem::replace(&mut *self.0.lock(), true);
        if has_hung { ready(Ok(())).boxed() } else { std::future::pending().boxed() }
    }

    fn get(&self, _: String, _: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        ready(Ok(None)).boxed()
    }

    fn list(&self, _: String, _: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        ready(Ok(Vec::new())).boxed()
    }

    fn delete(&self, _: String) -> BoxFuture<'_, io::Result<()>> {
        ready(Ok(())).boxed()
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(1)
    }
}

#[tokio::test]
async fn the_store_decides_when_a_transfer_times_out() {
    let archive =
        Archive::new(Location::new(Arc::new(HangingOnce::default()), "/archive", Arc::default()), ClusterId(1));
    // After the default timeout, it would be too late for another attempt.
    assert!(archive.create(1).await.is_ok());
    assert_eq!(archive.location.traffic.lock()[Operation::Put as usize].errors, 1);
}
