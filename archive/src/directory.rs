//! The store that keeps objects as files, in a directory that all nodes share.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Write},
    ops::Range,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::Semaphore;

use crate::{MARKER, OBJECT_BYTES_MAX, Pace, Store};

/// The number of threads that a file system which hangs can block.
const THREADS_MAX: usize = 32;
/// The suffix of an object that is being written.
pub(crate) const UNFINISHED: &str = ".tmp";
/// The bytes per sync of an object. A large sync would delay those of the logs, if they share the disk.
const SYNC_BYTES: usize = 1 << 20;

/// A directory. Only a marker creates the directory of a cluster, so a missing mount is never replaced by local files.
#[derive(Debug)]
pub struct Directory {
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl Directory {
    /// Does not access the directory yet.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), threads: Arc::new(Semaphore::new(THREADS_MAX)) }
    }

    /// Runs `work` with the directory of the cluster and the path of the object.
    fn run<T: Send + 'static>(
        &self,
        name: String,
        work: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
    ) -> BoxFuture<'_, io::Result<T>> {
        let cluster = self.root.join(name.split('/').next().unwrap_or_default());
        let path = self.root.join(&name);
        Box::pin(async move {
            let thread = self.threads.clone().acquire_owned().await;
            let run = move || match (work(&cluster, &path), thread).0 {
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    Err(io::Error::other("the directory does not exist; check the path, and that it is mounted"))
                }
                result => result,
            };
            tokio::task::spawn_blocking(run).await?
        })
    }
}

impl Store for Directory {
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        self.put_paced(name, data, Pace::default())
    }

    fn put_paced(&self, name: String, data: Bytes, pace: Pace) -> BoxFuture<'_, io::Result<()>> {
        self.run(name, move |cluster, path| {
            if path.ends_with(MARKER) {
                DirBuilder::new().recursive(true).mode(0o700).create(cluster)?;
                sync_parent(cluster)?;
            }
            let parents: Vec<_> = path.ancestors().skip(1).take_while(|parent| *parent != cluster).collect();
            for parent in parents.into_iter().rev() {
                match DirBuilder::new().mode(0o700).create(parent) {
                    Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                    // Another node may have created it, and not yet synced it.
                    _ => sync_parent(parent)?,
                }
            }
            let unfinished = path.with_added_extension(&UNFINISHED[1..]);
            let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&unfinished)?;
            let written = data.chunks(SYNC_BYTES).try_for_each(|part| {
                pace.pause(part.len());
                file.write_all(part).and_then(|()| sync_and_evict(&file))
            });
            written.and_then(|()| fs::rename(&unfinished, path)).inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
            sync_parent(path)
        })
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        self.run(name, |cluster, path| {
            let file = match File::open(path) {
                Err(error) if error.kind() == ErrorKind::NotFound && cluster.is_dir() => return Ok(None),
                opened => opened?,
            };
            let range = range.unwrap_or(0..OBJECT_BYTES_MAX);
            let size = file.metadata()?.len().min(range.end).saturating_sub(range.start);
            let mut data = vec![0; size.min(OBJECT_BYTES_MAX) as usize];
            file.read_exact_at(&mut data, range.start).map(|()| Some(data.into()))
        })
    }

    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        self.run(directory, move |cluster, path| match fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound && cluster.is_dir() => Ok(Vec::new()),
            entries => {
                let names = entries?.map(|entry| io::Result::Ok(entry?.file_name().to_string_lossy().into_owned()));
                names.filter(|name| !name.as_ref().is_ok_and(|name| *name <= after)).collect()
            }
        })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>> {
        self.run(name, |_, path| match if path.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) } {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
            removed => removed,
        })
    }
}

/// Objects are rarely read, and writing to recently freed memory is cheaper than filling the page cache.
fn sync_and_evict(file: &File) -> io::Result<()> {
    file.sync_data()?;
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(())
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}
