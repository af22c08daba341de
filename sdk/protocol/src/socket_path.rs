//! Unix sockets in directories whose paths are longer than a socket address allows.

use std::{
    fs::File,
    io,
    os::{fd::AsRawFd, unix::net::SocketAddr},
    path::{Path, PathBuf},
};

/// A path to a Unix socket that fits in a socket address, which holds about 100 bytes. It is valid while this value
/// exists.
#[derive(Debug)]
pub struct SocketPath {
    path: PathBuf,
    _directory: Option<File>,
}

impl SocketPath {
    /// On Linux, shortens a path that is too long by referring to its open directory. Other paths stay as they are.
    ///
    /// # Errors
    /// Fails if that directory cannot be opened.
    pub fn new(path: &Path) -> io::Result<Self> {
        let is_long = cfg!(target_os = "linux") && SocketAddr::from_pathname(path).is_err();
        let Some((directory, name)) = path.parent().zip(path.file_name()).filter(|_| is_long) else {
            return Ok(Self { path: path.to_owned(), _directory: None });
        };
        let directory = File::open(directory)?;
        let path = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name);
        Ok(Self { path, _directory: Some(directory) })
    }
}

impl AsRef<Path> for SocketPath {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}
