//! A test program, and the list of its tests.

use std::{path::PathBuf, process::Command};

use crate::Result;

/// The suite of the documentation tests.
pub(crate) const DOCUMENTATION: &str = "doc";

/// A test program.
#[derive(Debug)]
pub(crate) struct Suite {
    /// The path of its sources, such as `node/tests/kafka` or `node/src`.
    pub(crate) name: String,
    pub(crate) package: String,
    pub(crate) program: PathBuf,
    /// The directory of its package, in which it runs.
    pub(crate) directory: PathBuf,
    /// The arguments of a program that runs as a whole and counts as one test: cargo for the documentation tests, or a
    /// benchmark, which then runs each of its cases once.
    pub(crate) whole_program_arguments: Option<Vec<String>>,
}

impl Suite {
    /// Returns the names of the tests to run, and of the ignored ones.
    pub(crate) fn list(&self) -> Result<(Vec<String>, Vec<String>)> {
        if self.whole_program_arguments.is_some() {
            return Ok((vec!["all".to_owned()], Vec::new()));
        }
        let list = |options: &[&str]| -> Result<Vec<String>> {
            let output = Command::new(&self.program).args(["--list", "--format", "terse"]).args(options).output()?;
            if !output.status.success() {
                return Err(format!("{} cannot list its tests: {}", self.name, output.status).into());
            }
            let lines = String::from_utf8(output.stdout)?;
            Ok(lines.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
        };
        let mut tests = list(&[])?;
        let ignored = list(&["--ignored"])?;
        tests.retain(|name| !ignored.contains(name));
        Ok((tests, ignored))
    }

    /// Returns the reason in the `ignore` attribute of an ignored test. The list of tests does not include it.
    pub(crate) fn ignore_reason(&self, name: &str) -> Option<String> {
        let output = Command::new(&self.program).args(["--exact", name, "--color", "never"]).output().ok()?;
        let printed = String::from_utf8(output.stdout).ok()?;
        printed.split_once("... ignored, ")?.1.lines().next().map(str::to_owned)
    }
}
