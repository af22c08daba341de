//! Tests that concurrent small messages are coalesced into few writes.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::{StreamExt, future::join_all};
use quorate_cluster_config::TopicId;
use tarpc::{
    ClientMessage, Response,
    server::{BaseChannel, Channel, serve},
};
use tokio::{
    io::{DuplexStream, ReadBuf, duplex},
    sync::Barrier,
};

use super::*;
use crate::{ApiError, ErrorCode, ProduceRequest, QuorateApiClient, QuorateApiRequest, QuorateApiResponse};

type Up = ClientMessage<QuorateApiRequest>;
type Down = Response<QuorateApiResponse>;

const CALLS: usize = 100;

/// Counts the calls that write to a stream in memory.
struct Counted(DuplexStream, Arc<AtomicUsize>);

impl AsyncRead for Counted {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, to)
    }
}

impl AsyncWrite for Counted {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.1.fetch_add(1, SeqCst);
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.1.fetch_add(1, SeqCst);
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

// One worker, and all within it: what is ready at the same time does not depend on other threads.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn small_appends_and_their_answers_share_writes() {
    let test = async {
        let (client, node) = duplex(1 << 22);
        let requests = Arc::new(AtomicUsize::new(0));
        let answers = Arc::new(AtomicUsize::new(0));
        let client = MessageTransport::new(Counted(client, requests.clone()), 1 << 20);
        let client = QuorateApiClient::new(tarpc::client::Config::default(), client).spawn();
        let node = MessageTransport::<_, Up, Down>::new(Counted(node, answers.clone()), 1 << 20);
        // One sync of the disk completes all appends.
        let synced = Arc::new(Barrier::new(CALLS));
        tokio::spawn(BaseChannel::with_defaults(node).requests().for_each(move |request| {
            let synced = synced.clone();
            tokio::spawn(request.unwrap().execute(serve(move |_, _| async move {
                synced.wait().await;
                Ok(QuorateApiResponse::Produce(Err(ApiError::new(ErrorCode::Overloaded, "try again"))))
            })));
            std::future::ready(())
        }));
        let calls = (0..CALLS as u32).map(|partition| {
            let client = client.clone();
            let batch = vec![7; 300].into();
            let timeout = Duration::from_secs(20);
            let request = ProduceRequest { topic: TopicId(7), partition, batch, expected_end_offset: None, timeout };
            tokio::spawn(async move { client.produce(tarpc::context::current(), request).await })
        });
        for answer in join_all(calls).await {
            assert_eq!(answer.unwrap().unwrap().unwrap_err().code, ErrorCode::Overloaded);
        }
        let requests = requests.load(SeqCst);
        let answers = answers.load(SeqCst);
        println!("{CALLS} appends took {requests} writes, their answers {answers}");
        assert!(requests <= 12 && answers <= 12, "{requests} writes for requests, {answers} for answers");
    };
    tokio::spawn(test).await.unwrap();
}
