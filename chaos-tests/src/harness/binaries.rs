//! Finds the built binaries.

use std::path::{Path, PathBuf};

/// The directory of the programs, as set by the test runner. With Cargo's `build.build-dir`, tests are not below it.
const PROGRAMS_VARIABLE: &str = "TEST_PROGRAMS_DIR";

/// Returns the directory of the profile that a program or a test was built in, such as `target/debug`.
fn profile_directory(exe: &Path) -> Option<&Path> {
    let directory = exe.parent()?;
    // Depending on its version, Cargo puts tests in `deps/` or in `build/PACKAGE/HASH/out/`.
    match directory.ancestors().nth(3) {
        Some(build) if build.ends_with("build") && directory.ends_with("out") => build.parent(),
        _ if directory.ends_with("deps") => directory.parent(),
        _ => Some(directory),
    }
}

/// The binary with this name that was built with the running program or test.
///
/// # Errors
/// If there is no such binary.
pub fn find_binary(name: &str) -> Result<PathBuf, String> {
    let exe =
        std::env::current_exe().map_err(|error| format!("cannot determine the path of the running binary: {error}"))?;
    let directories =
        [profile_directory(&exe).map(PathBuf::from), std::env::var_os(PROGRAMS_VARIABLE).map(PathBuf::from)];
    let found = directories.into_iter().flatten().map(|directory| directory.join(name)).find(|path| path.is_file());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_profile_directory_is_found_in_each_layout_of_cargo() {
        for profile in ["/project/target/debug", "/build/a/b/release", "/opt/out"].map(Path::new) {
            for exe in ["quorate-chaos", "deps/process-0123", "build/quorate-chaos-tests/0123/out/process-0123"] {
                assert_eq!(profile_directory(&profile.join(exe)), Some(profile), "{exe}");
            }
        }
    }
}
