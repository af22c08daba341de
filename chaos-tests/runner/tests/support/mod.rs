//! Finds the library of the scheduler.

use std::{
    env,
    path::{Path, PathBuf},
};

/// Returns the newest build of the scheduler. `cargo build` puts it beside the programs. `cargo test` leaves it in
/// `deps/` or in `build/PACKAGE/HASH/out/`, depending on Cargo's version.
pub(crate) fn library() -> PathBuf {
    const NAME: &str = "libquorate_scheduler.so";
    let test = env::current_exe().unwrap();
    let runner = Path::new(env!("CARGO_BIN_EXE_quorate-test-runner"));
    let mut paths = vec![runner.with_file_name(NAME), test.with_file_name(NAME)];
    if let Some(build) = test.ancestors().nth(4).filter(|directory| directory.ends_with("build"))
        && let Ok(units) = build.join("quorate-scheduler").read_dir()
    {
        paths.extend(units.map(|unit| unit.unwrap().path().join("out").join(NAME)));
    }
    paths.retain(|path| path.is_file());
    let newest = paths.into_iter().max_by_key(|path| path.metadata().unwrap().modified().unwrap());
    newest.unwrap_or_else(|| panic!("{NAME} is missing: run `make build`"))
}
