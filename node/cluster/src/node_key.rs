//! The private key that identifies this node to its peers: the file `node.key` in the data directory.
//!
//! ```text
//! key 'n' 'k'   value the SHA-256 of the public key
//! ```
//! The key-value store records the fingerprint of the key. If the node silently generated a new key whenever the file
//! was missing, its cluster would reject it for no apparent reason.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::PathBuf,
    sync::Arc,
};

use quorate_log_engine::PinnedDirectory;
use quorate_protocol::tls::{CertificateProblem, NodeCertificate, PeerTls, TlsError};
use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};

use crate::{
    advice,
    certificates::new_key,
    data_dir::{NODE_KEY, sync_names},
};

pub(crate) const KNOWN: &[u8] = &[FAMILY_NODE, b'k'];
const LABEL: &str = "PRIVATE KEY";

/// An error while loading or creating the node key.
#[derive(Debug, thiserror::Error)]
pub enum NodeKeyError {
    /// The file is missing.
    #[error("{path} is missing, and it holds the key that identifies this node to its peers; restore only this file \
         from a backup, or rejoin with an empty data directory and then remove the old ID with `quorate node remove N \
         --dead`, which loses records without another replica", path = .0.display())]
    Missing(PathBuf),
    /// The file contains a different key than before.
    #[error("{path} is not the key that identifies this node to its peers; restore only this file from a backup, or \
         rejoin with an empty data directory and then remove the old ID with `quorate node remove N --dead`, which \
         loses records without another replica", path = .0.display())]
    Another(PathBuf),
    /// The file cannot be used.
    #[error("{path} cannot be used as the key of this node: {why}; restore only this file from a backup, or rejoin \
         with an empty data directory and then remove the old ID with `quorate node remove N --dead`, which loses \
         records without another replica", path = path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The reason why the key cannot be used.
        why: String,
    },
    /// The file could not be read or written.
    #[error(
        "{path}: {source}; {advice}",
        path = path.display(),
        advice = advice::for_shortage(source, "the node stores its key in this file")
    )]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Key generation failed.
    #[error("cannot generate the node key: {0}")]
    Make(String),
}

/// Reads the key of this node, or generates it if the node never had one. Blocks.
///
/// # Errors
/// See [`NodeKeyError`]. Also fails if the store cannot be read or written.
pub fn open<E: From<NodeKeyError> + From<KvError>>(
    directory: &PinnedDirectory,
    store: &Arc<dyn KvStore>,
) -> Result<PeerTls, E> {
    let path = &directory.path().join(NODE_KEY);
    let known = store.get(KNOWN)?;
    let failed = |source| NodeKeyError::Io { path: path.to_owned(), source };
    let text = match fs::read(directory.check().map_err(failed)?.join(NODE_KEY)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound && known.is_none() => make(directory)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(NodeKeyError::Missing(path.to_owned()).into());
        }
        Err(error) => return Err(failed(error).into()),
    };
    let tls = read(&text).map_err(|why| NodeKeyError::Damaged { path: path.to_owned(), why })?;
    match known {
        Some(known) if known == tls.own_key().0 => {}
        Some(_) => return Err(NodeKeyError::Another(path.to_owned()).into()),
        None => remember(&tls, store)?,
    }
    Ok(tls)
}

fn remember(tls: &PeerTls, store: &Arc<dyn KvStore>) -> Result<(), KvError> {
    store.write(KvBatch::default().put(KNOWN.to_vec(), tls.own_key().0.to_vec()))?;
    store.flush()
}

/// Generates a key and saves it durably. Returns the contents of the file.
fn make(directory: &PinnedDirectory) -> Result<Vec<u8>, NodeKeyError> {
    let key = new_key().map_err(|error| NodeKeyError::Make(error.to_string()))?;
    let text = pem::encode(&pem::Pem::new(LABEL, key.serialize_der())).into_bytes();
    let failed = |source| NodeKeyError::Io { path: directory.path().join(NODE_KEY), source };
    let path = &directory.check().map_err(failed)?.join(NODE_KEY);
    // Write to a temporary name first, so that a crash cannot leave a partial key.
    let unfinished = path.with_extension("key.new");
    let write = || -> io::Result<()> {
        drop(fs::remove_file(&unfinished));
        let mut file: File = OpenOptions::new().create_new(true).write(true).mode(0o600).open(&unfinished)?;
        file.write_all(&text)?;
        file.sync_all()?;
        fs::rename(&unfinished, path)?;
        path.parent().map_or(Ok(()), sync_names)
    };
    write().map_err(failed)?;
    Ok(text)
}

/// Parses the key and wraps it in the self-signed certificate that TLS requires.
fn read(text: &[u8]) -> Result<PeerTls, String> {
    let found = pem::parse(text).map_err(|error| error.to_string())?;
    let key = KeyPair::try_from(found.contents()).map_err(|error| error.to_string())?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let certificate = params.self_signed(&key).map_err(|error| error.to_string())?;
    let shown = NodeCertificate::from_der([certificate.der().to_vec()], key.serialize_der());
    let shown = shown.map_err(|problem: CertificateProblem| problem.to_string())?;
    PeerTls::new(&shown).map_err(|error: TlsError| error.to_string())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{os::unix::fs::PermissionsExt, path::Path};

    use quorate_raft::MemoryStore;

    use super::*;

    fn open(path: &Path, store: &Arc<dyn KvStore>) -> Result<PeerTls, Box<dyn std::error::Error>> {
        super::open(&PinnedDirectory::open(path.parent().unwrap())?, store)
    }

    fn store() -> Arc<dyn KvStore> {
        Arc::new(MemoryStore::default()).mount()
    }

    #[test]
    fn a_node_makes_its_key_once_and_nobody_else_can_read_it() {
        let directory = tempfile::tempdir().unwrap();
        let store = store();
        let path = directory.path().join("node.key");
        let key = open(&path, &store).unwrap().own_key();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(open(&path, &store).unwrap().own_key(), key);
        // Simulates a crash before the fingerprint was recorded.
        store.write(KvBatch::default().delete(KNOWN.to_vec())).unwrap();
        assert_eq!(open(&path, &store).unwrap().own_key(), key);
        assert_eq!(directory.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_key_that_is_missing_damaged_or_anothers_is_told_in_one_line_and_never_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let store = store();
        let path = directory.path().join("node.key");
        open(&path, &store).unwrap();
        let intact = fs::read(&path).unwrap();
        let message = || open(&path, &store).unwrap_err().to_string();
        fs::write(&path, &intact[..intact.len() / 2]).unwrap();
        assert!(message().contains("cannot be used as the key of this node"), "{}", message());
        make(&PinnedDirectory::open(directory.path()).unwrap()).unwrap();
        assert!(message().contains("is not the key that identifies"), "{}", message());
        fs::remove_file(&path).unwrap();
        assert!(message().contains("node.key is missing") && !message().contains('\n'), "{}", message());
        assert!(!path.exists());
    }
}
