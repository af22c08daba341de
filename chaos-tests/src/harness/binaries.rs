//! Finds the built binaries.

use std::path::PathBuf;

/// The binary with this name beside the running program, which may be a test in `deps/`.
///
/// # Errors
/// If there is no such binary.
pub fn find_binary(name: &str) -> Result<PathBuf, String> {
    let exe =
        std::env::current_exe().map_err(|error| format!("cannot determine the path of the running binary: {error}"))?;
    let found = exe.ancestors().skip(1).take(2).map(|directory| directory.join(name)).find(|path| path.is_file());
    found.ok_or_else(|| format!("{name} is not in the same directory as {}; build it with `make build`", exe.display()))
}

/// Like [`find_binary`].
///
/// # Panics
/// If there is no such binary.
#[must_use]
pub fn binary(name: &str) -> PathBuf {
    find_binary(name).unwrap_or_else(|why| panic!("{why}"))
}
