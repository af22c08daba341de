//! Build information: the commit that a binary was built from, and whether it is optimized.

/// A notice for users if this is the `dev` build of `make demo` and `make test`; `None` in the optimized build.
pub const UNOPTIMIZED_NOTICE: Option<&str> = if cfg!(development_build) {
    Some(
        "development build, not fully optimized; run `make install` or `cargo build --release` for the optimized build",
    )
} else {
    None
};

/// Returns the commit that a binary was built from: `given` if the builder supplied it, otherwise the commit in the
/// path of cargo's checkout, as with `cargo install --git`. Returns `None` for a local checkout, which may have
/// uncommitted changes. A builder that supplies the commit of a modified checkout appends `-dirty`.
#[must_use]
pub fn built_from(given: Option<&'static str>, manifest_directory: &'static str) -> Option<&'static str> {
    let of_checkout = || manifest_directory.split_once("/git/checkouts/")?.1.split('/').nth(1);
    given.filter(|commit| !commit.is_empty()).or_else(of_checkout)
}

/// Formats a version for display: `0.1.0 (commit 1a2b3c4)`.
#[must_use]
pub fn version_text(version: &str, commit: Option<&str>) -> String {
    commit.map_or_else(|| version.to_owned(), |commit| format!("{version} (commit {commit})"))
}

/// The output of `--version` after the binary name: [`version_text`], and [`UNOPTIMIZED_NOTICE`] on a second line.
#[must_use]
pub fn version_output(version: &str, commit: Option<&str>) -> String {
    let version = version_text(version, commit);
    UNOPTIMIZED_NOTICE.map_or_else(|| version.clone(), |notice| format!("{version}\n{notice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_names_its_checkouts_by_their_commits() {
        let directory = "/home/anna/.cargo/git/checkouts/quorate-0f1e2d3c4b5a6978/1a2b3c4/cli";
        assert_eq!(built_from(None, directory), Some("1a2b3c4"));
        assert_eq!(built_from(Some("5d6e7f8"), directory), Some("5d6e7f8"));
        assert_eq!(built_from(Some("5d6e7f8-dirty"), directory), Some("5d6e7f8-dirty"));
        assert_eq!(built_from(Some(""), "/home/anna/quorate/cli"), None);
        assert_eq!(version_text("0.1.0", Some("1a2b3c4")), "0.1.0 (commit 1a2b3c4)");
        assert_eq!(version_text("0.1.0", None), "0.1.0");
    }
}
