//! Reads a secret from a file, ignoring a trailing newline, a byte order mark and surrounding whitespace.

use std::{
    fs::{File, Metadata},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use quorate_cluster_config::decode_text;
use quorate_protocol::scram::Secret;

/// A shorter secret could be brute-forced from a captured proof. This is the length of 16 random bytes in hexadecimal.
const CHARACTERS_MIN: usize = 32;
/// The read limit, larger than any secret.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// The read permission bits for the group and for others.
const GROUP_READ: u32 = 0o040;
const OTHERS_READ: u32 = 0o004;

/// The purpose of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Forming a new cluster.
    Forming,
    /// Joining an existing cluster.
    Joining,
}

/// An error for a secret file that cannot be read or does not contain a valid secret.
#[derive(Debug, thiserror::Error)]
#[error("{setting}: {path} {why}; create one with `{made_by}`", path = .path.display())]
pub struct SecretFileError {
    setting: &'static str,
    path: PathBuf,
    why: String,
    made_by: &'static str,
}

/// Reads the secret. Logs a warning if other users on this machine can read the file.
pub(super) fn read(path: &Path, purpose: Purpose) -> Result<Secret, SecretFileError> {
    let (setting, made_by) = match purpose {
        Purpose::Forming => ("cluster_secret_file", "quorate tls secret"),
        Purpose::Joining => ("invitation_file", "quorate node invite"),
    };
    let failed = |why: String| SecretFileError { setting, path: path.to_owned(), why, made_by };
    let (bytes, file) = contents(path).map_err(|error| failed(format!("cannot be read: {error}")))?;
    let secret = parse(&bytes).map_err(failed)?;
    if is_exposed(file.mode(), file.uid() == rustix::process::geteuid().as_raw()) {
        let path = path.display();
        tracing::warn!(%path, "other users on this machine can read this secret file: restrict it with `chmod 600`");
    }
    Ok(secret)
}

/// Returns true if more users can read a file than necessary. The node reads the file of another owner through its
/// group, as with the `fsGroup` of Kubernetes.
fn is_exposed(mode: u32, is_own: bool) -> bool {
    mode & OTHERS_READ != 0 || (is_own && mode & GROUP_READ != 0)
}

fn contents(path: &Path) -> io::Result<(Vec<u8>, Metadata)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((bytes, metadata))
}

fn parse(bytes: &[u8]) -> Result<Secret, String> {
    let text = decode_text(bytes).map_err(|error| format!("does not contain a valid secret: {error}"))?;
    let text = text.trim();
    if text.chars().count() < CHARACTERS_MIN {
        let found = text.chars().count();
        return Err(format!(
            "has a secret of {found} characters, but at least {CHARACTERS_MIN} are required to prevent guessing"
        ));
    }
    Secret::parse(text).map_err(|error| format!("cannot be used: {error}"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_secret_is_the_same_however_the_file_was_saved() {
        let secret = Secret::generate();
        let text = secret.expose();
        let utf16: Vec<u8> = format!("\u{feff}{text}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let saved =
            [format!("{text}\n"), format!("{text}\r\n"), format!("\u{feff}{text}"), format!("\n  {text}\t\n\n")];
        for bytes in saved.map(String::into_bytes).into_iter().chain([utf16]) {
            assert_eq!(parse(&bytes).unwrap().expose(), text, "{bytes:?}");
        }
    }

    #[test]
    fn a_secret_that_the_node_reads_through_its_group_is_not_exposed() {
        assert!(!is_exposed(0o440, false) && !is_exposed(0o600, true));
        assert!(is_exposed(0o444, false) && is_exposed(0o640, true));
    }

    #[test]
    fn what_is_no_secret_is_refused_in_one_line_that_says_how_to_make_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("secret");
        let refused = |purpose| {
            let error = read(&path, purpose).map(drop).unwrap_err().to_string();
            assert!(error.contains(path.to_str().unwrap()) && !error.contains('\n'), "{error}");
            error
        };
        assert!(refused(Purpose::Forming).contains("cannot be read"));
        for (contents, part) in [
            ("", "of 0 characters"),
            ("correct horse\n", "of 13 characters"),
            ("one\ntwo two two two two two two two two", "printable"),
            ("é correct horse battery staple and more", "printable"),
        ] {
            std::fs::write(&path, contents).unwrap();
            let error = refused(Purpose::Forming);
            assert!(error.contains(part) && error.ends_with("create one with `quorate tls secret`"), "{error}");
        }
        assert!(refused(Purpose::Joining).ends_with("create one with `quorate node invite`"));
    }
}
