//! Suggests the log directory that the user probably meant when the given path is not one.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::Failure;

/// The maximum number of logs listed in the hint.
const NAMED_MAX: usize = 3;

const MEANT: &str = "specify a replica directory, DATA-DIR/replicas/replica-N";

/// Returns the error for a path that contains no segment.
pub(super) fn no_log(dir: &Path) -> Failure {
    let shown = dir.display();
    if dir.is_file() {
        let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        return Failure::message(format!("{shown} is a file, not a log, specify its directory: {}", parent.display()));
    }
    let logs = [replicas(dir), replicas(&dir.join("replicas"))].concat();
    if let Some(first) = logs.first() {
        let named: Vec<_> = logs.iter().take(NAMED_MAX).map(|path| path.display().to_string()).collect();
        let more = if logs.len() > NAMED_MAX { format!(" or {} more", logs.len() - NAMED_MAX) } else { String::new() };
        let what = if first.parent() == Some(dir) {
            "contains the logs of a node's replicas"
        } else {
            "is a node's data directory"
        };
        return Failure::message(format!(
            "{shown} is not a log, it {what}, specify one of: {}{more}",
            named.join(", ")
        ));
    }
    let why = match fs::read_dir(dir).map(Iterator::count) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => "the directory does not exist".to_owned(),
        Err(error) => error.to_string(),
        Ok(0) => "the directory is empty".to_owned(),
        Ok(_) => "the directory contains no segment file such as 00000000000000000000.log".to_owned(),
    };
    Failure::message(format!("no log in {shown}, {why}, {MEANT}"))
}

/// The `replica-N` directories in a directory, ordered by number.
fn replicas(dir: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let number = |name: std::ffi::OsString| name.to_str()?.strip_prefix("replica-")?.parse::<u64>().ok();
    let mut numbers: Vec<_> = names.filter_map(number).collect();
    numbers.sort_unstable();
    numbers.into_iter().map(|number| dir.join(format!("replica-{number}"))).collect()
}
