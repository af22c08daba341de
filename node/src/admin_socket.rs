//! The admin socket, `DATA_DIR/admin.sock`. Any process that can open it is an administrator, without a login. The
//! owner of the data directory uses it to create the first administrator and to reset a lost password.

use std::{
    fs::{self, Permissions},
    io,
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::PermissionsExt,
    path::Path,
    sync::Arc,
};

use quorate_log_engine::PinnedDirectory;
use quorate_node_cluster::data_dir::ADMIN_SOCKET;
use quorate_node_cluster::net::{Listener, Stream};
use quorate_protocol::SocketPath;
use quorate_raft::BoxFuture;
use tokio::net::{UnixListener, UnixSocket};

/// The maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 16;

/// The socket. Its file is removed when it is dropped.
#[derive(Debug)]
pub(crate) struct AdminSocket {
    listener: UnixListener,
    directory: Arc<PinnedDirectory>,
}

/// Listens in a data directory that this process has locked. The node works without the socket, so a failure
/// is only logged.
pub(crate) fn listen(directory: Arc<PinnedDirectory>) -> Option<AdminSocket> {
    match directory.check().and_then(|path| bind(&path.join(ADMIN_SOCKET))) {
        Ok(listener) => Some(AdminSocket { listener, directory }),
        Err(error) => {
            tracing::warn!(path = %directory.path().join(ADMIN_SOCKET).display(), %error, "cannot create the admin socket");
            None
        }
    }
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    match fs::remove_file(path) {
        // Left behind by a process that was killed.
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let socket = UnixSocket::new_stream()?;
    socket.bind(&SocketPath::new(path)?)?;
    // No client can connect before `listen`, so the initial file mode does not matter.
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    socket.listen(BACKLOG)
}

impl Listener for AdminSocket {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, _) = self.listener.accept().await?;
            Ok((Box::new(stream) as Stream, SocketAddr::from((Ipv4Addr::LOCALHOST, 0))))
        })
    }
}

impl Drop for AdminSocket {
    fn drop(&mut self) {
        // If this fails, the next start removes the file.
        let _ = self.directory.check().and_then(|path| fs::remove_file(path.join(ADMIN_SOCKET)));
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::UnixStream,
    };

    use super::*;

    fn listen(path: &Path) -> Option<AdminSocket> {
        super::listen(Arc::new(PinnedDirectory::open(path.parent()?).unwrap()))
    }

    #[tokio::test]
    async fn only_the_owner_can_open_it_and_a_file_left_behind_is_no_obstacle() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        fs::write(&path, "").unwrap();
        let mut socket = listen(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let mut client = UnixStream::connect(&path).await.unwrap();
        client.write_all(b"hello").await.unwrap();
        let (mut stream, from) = socket.accept().await.unwrap();
        let mut received = [0; 5];
        stream.read_exact(&mut received).await.unwrap();
        assert_eq!((&received, from.ip().is_loopback()), (b"hello", true));
        drop(socket);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn it_works_in_a_directory_whose_path_is_too_long_for_a_socket_address() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x".repeat(200)).join("admin.sock");
        fs::create_dir(path.parent().unwrap()).unwrap();
        let mut socket = listen(&path).unwrap();
        let _client = UnixStream::connect(&SocketPath::new(&path).unwrap()).await.unwrap();
        assert!(socket.accept().await.is_ok() && path.exists());
    }
}
