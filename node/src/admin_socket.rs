//! `DATA_DIR/admin.sock`: who can open it is an administrator, without a login. So the first administrator is whoever owns the data
//! directory, and a lost password is mended there, too.

use std::{
    fs::{self, Permissions},
    io,
    net::{Ipv4Addr, SocketAddr},
    os::unix::{ffi::OsStrExt, fs::PermissionsExt},
    path::{Path, PathBuf},
};

use quorate_node_cluster::net::{Listener, Stream};
use quorate_raft::BoxFuture;
use tokio::net::{UnixListener, UnixSocket};

/// The longest path that the address of a socket holds, bytes.
const PATH_BYTES_MAX: usize = if cfg!(target_os = "linux") { 107 } else { 103 };
/// Connections that wait to be accepted.
const BACKLOG: u32 = 16;

/// The socket. Its file is removed when it is dropped.
#[derive(Debug)]
pub(crate) struct AdminSocket {
    listener: UnixListener,
    path: PathBuf,
}

/// Listens at this path, in a data directory that this process has locked. Without the socket, the node works as well, so a failure
/// is only reported.
pub(crate) fn listen(path: &Path) -> Option<AdminSocket> {
    let size = path.as_os_str().as_bytes().len();
    if size > PATH_BYTES_MAX {
        tracing::warn!(
            path = %path.display(),
            "there is no socket for administrators: its path has {size} bytes, and at most {PATH_BYTES_MAX} are possible; choose a \
             shorter --data-dir if you need it"
        );
        return None;
    }
    match bind(path) {
        Ok(listener) => Some(AdminSocket { listener, path: path.to_owned() }),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "there is no socket for administrators");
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
    socket.bind(path)?;
    // Nobody can connect before `listen`, whatever the permissions are until here.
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
        // The next start removes it, too.
        let _ = fs::remove_file(&self.path);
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
        let mut heard = [0; 5];
        stream.read_exact(&mut heard).await.unwrap();
        assert_eq!((&heard, from.ip().is_loopback()), (b"hello", true));
        drop(socket);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn a_path_that_is_too_long_leaves_the_node_without_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x".repeat(PATH_BYTES_MAX));
        assert!(listen(&path).is_none() && !path.exists());
    }
}
