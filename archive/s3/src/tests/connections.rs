//! Stalled, slow and broken connections, and TLS.

use std::{
    io::ErrorKind::{ConnectionRefused, ConnectionReset, Other, TimedOut},
    time::Duration,
};

use quorate_archive::Store;
use quorate_cluster_config::ArchiveConfig;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    join,
    net::TcpSocket,
    time::{sleep, timeout},
};

use super::mock::{self, Mock, NEVER, head};

const SHORT: Duration = Duration::from_millis(50);
const CHUNK_BYTES: usize = 64 << 20;

#[tokio::test]
async fn a_stalled_download_times_out_and_its_retry_gets_a_longer_timeout() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(SHORT);
    for (name, sent, limit) in [("a", "", SHORT), ("a", &head(200, 9), SHORT * 2), ("b", "", SHORT)] {
        let stall = async {
            let mut stream = mock.request().await.0;
            stream.write_all(sent.as_bytes()).await.unwrap();
            stream
        };
        let error = join!(timeout(NEVER, bucket.get(name.into(), None)), stall).0.unwrap().unwrap_err();
        assert!(error.kind() == TimedOut && error.to_string().ends_with(&format!(" {limit:?}")), "{error:?}");
    }
}

#[tokio::test]
async fn a_stalled_upload_times_out_and_is_not_sent_later() {
    let mock = Mock::new().await;
    let result = timeout(NEVER, mock.bucket(SHORT).put("a".into(), vec![0; CHUNK_BYTES].into())).await;
    assert_eq!(result.unwrap().unwrap_err().kind(), TimedOut);
    assert!(mock.accept().await.read_to_end(&mut Vec::new()).await.unwrap() < CHUNK_BYTES);
}

#[tokio::test]
async fn slow_transfers_outlast_the_timeout() {
    let source = Mock::new().await;
    let target = Mock::new().await;
    let send = async {
        let mut stream = source.request().await.0;
        stream.write_all(head(200, 64).as_bytes()).await.unwrap();
        for _ in 0..64 {
            sleep(SHORT).await;
            stream.write_all(b"x").await.unwrap();
        }
    };
    let receive = async {
        let mut stream = target.request().await.0;
        let mut part = vec![0; CHUNK_BYTES / 64];
        // The last parts wait in socket buffers, where the client sees no progress.
        for index in 0..64 {
            sleep(if index < 24 { SHORT * 3 } else { Duration::ZERO }).await;
            stream.read_exact(&mut part).await.unwrap();
        }
        stream.write_all(head(200, 0).as_bytes()).await.unwrap();
    };
    let source = source.bucket(SHORT * 50);
    let target = target.bucket(SHORT * 30);
    let get = source.get("a".into(), None);
    let put = target.put("a".into(), vec![0; CHUNK_BYTES].into());
    let (read, written, ..) = join!(get, put, send, receive);
    assert_eq!(read.unwrap().unwrap().len(), 64);
    written.unwrap();
}

#[tokio::test]
async fn broken_and_refused_connections_are_distinguished() {
    let mock = Mock::new().await;
    let bucket = mock.bucket(NEVER);
    for sent in ["", "nonsense\r\n", &head(200, 9)] {
        let close = async { mock.request().await.0.write_all(sent.as_bytes()).await.unwrap() };
        assert_eq!(join!(bucket.get("a".into(), None), close).0.unwrap_err().kind(), ConnectionReset);
    }
    // A socket that is bound, but does not listen.
    let socket = TcpSocket::new_v4().unwrap();
    let port = (9600..9700).find(|port| socket.bind(([127, 0, 0, 1], *port).into()).is_ok()).unwrap();
    let config = ArchiveConfig { endpoint: Some(format!("http://127.0.0.1:{port}")), ..mock.config("http") };
    assert_eq!(mock::bucket(&config, NEVER).delete("a".into()).await.unwrap_err().kind(), ConnectionRefused);
}

#[tokio::test]
async fn tls_1_2_is_offered_and_only_an_interrupted_handshake_is_retryable() {
    let mock = Mock::new().await;
    let ca_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&ca_file, include_str!("ca.pem")).unwrap();
    let bucket = mock::bucket(&ArchiveConfig { ca_file: Some(ca_file.path().into()), ..mock.config("https") }, NEVER);
    for (sent, kind) in [("", ConnectionReset), (&head(400, 0), Other)] {
        let serve = async {
            let mut stream = mock.accept().await;
            stream.read_exact(&mut [0; 3]).await.unwrap();
            let mut hello = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut hello).await.unwrap();
            // The extension supported_versions, with 1.3 and 1.2.
            assert!(hello.windows(9).any(|bytes| bytes == [0, 43, 0, 5, 4, 3, 4, 3, 3]));
            stream.write_all(sent.as_bytes()).await.unwrap();
        };
        assert_eq!(join!(bucket.get("a".into(), None), serve).0.unwrap_err().kind(), kind);
    }
    drop(ca_file);
    assert_eq!(bucket.get("a".into(), None).await.unwrap_err().kind(), Other);
}
