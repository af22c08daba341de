//! Unix sockets in directories whose paths are longer than a socket address allows.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::{
        fd::AsRawFd,
        unix::{
            fs::{DirBuilderExt, symlink},
            net::SocketAddr,
        },
    },
    path::{Path, PathBuf},
};

/// A path to a Unix socket that fits in a socket address, which holds about 100 bytes. It is valid while this value
/// exists.
#[derive(Debug)]
pub struct SocketPath {
    path: PathBuf,
    _directory: Option<File>,
    /// A private directory with a link to that of the socket.
    temporary: Option<PathBuf>,
}

impl SocketPath {
    /// Shortens a path that is too long, by referring to its open directory on Linux, and to a link in `/tmp`
    /// elsewhere. Other paths stay as they are.
    ///
    /// # Errors
    /// Fails if that directory cannot be opened, or the link cannot be created.
    pub fn new(path: &Path) -> io::Result<Self> {
        Self::with(path, cfg!(target_os = "linux"))
    }

    fn with(path: &Path, has_proc: bool) -> io::Result<Self> {
        let is_long = SocketAddr::from_pathname(path).is_err();
        let Some((directory, name)) = path.parent().zip(path.file_name()).filter(|_| is_long) else {
            return Ok(Self { path: path.to_owned(), _directory: None, temporary: None });
        };
        if has_proc {
            let directory = File::open(directory)?;
            let path = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name);
            return Ok(Self { path, _directory: Some(directory), temporary: None });
        }
        // Not TMPDIR, which is itself long on macOS.
        let temporary = PathBuf::from(format!("/tmp/quorate-{:016x}", rand::random::<u64>()));
        DirBuilder::new().mode(0o700).create(&temporary)?;
        let link = temporary.join("link");
        let short = Self { path: link.join(name), _directory: None, temporary: Some(temporary) };
        symlink(std::path::absolute(directory)?, link)?;
        Ok(short)
    }
}

impl AsRef<Path> for SocketPath {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}

impl Drop for SocketPath {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            drop(fs::remove_file(temporary.join("link")));
            drop(fs::remove_dir(temporary));
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::*;

    #[test]
    fn a_link_reaches_a_socket_in_a_long_directory_and_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x".repeat(200)).join("admin.sock");
        fs::create_dir(path.parent().unwrap()).unwrap();
        let _listener = UnixListener::bind(SocketPath::with(&path, false).unwrap()).unwrap();
        let short = SocketPath::with(&path, false).unwrap();
        UnixStream::connect(&short).unwrap();
        let temporary = short.temporary.clone().unwrap();
        drop(short);
        assert!(path.exists() && !temporary.exists());
    }
}
