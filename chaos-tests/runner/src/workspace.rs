//! Selects and builds the test programs of the workspace with cargo.

use std::{
    collections::BTreeSet,
    env,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde::Deserialize;

use crate::{
    Result,
    suites::{DOCUMENTATION, Suite},
    tiers::{self, Tier},
};

/// With these packages, dependencies have the features that they have in the demo, and are not compiled again.
const PROGRAMS: [&str; 2] = ["quorate-cli", "quorate-node"];

/// The output of `cargo metadata`.
#[derive(Deserialize)]
pub(crate) struct Workspace {
    #[serde(rename = "workspace_root")]
    root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize, PartialEq)]
struct Target {
    name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
    doctest: bool,
    #[serde(default, rename = "required-features")]
    required_features: Vec<String>,
}

/// A `compiler-artifact` message of cargo for a program.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    target: Target,
    profile: Profile,
    executable: PathBuf,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

impl Target {
    fn is(&self, kind: &str) -> bool {
        self.kind.iter().any(|own| own == kind)
    }

    fn has_tests(&self) -> bool {
        self.test || self.is("bench")
    }

    /// Returns the arguments with which cargo builds this target.
    fn arguments(&self) -> Vec<String> {
        let kind = ["test", "bench", "bin", "example"].into_iter().find(|kind| self.is(kind));
        let target = kind.map_or_else(|| "--lib".to_owned(), |kind| format!("--{kind}={}", self.name));
        self.required_features.iter().map(|feature| format!("--features={feature}")).chain([target]).collect()
    }

    fn suite_name(&self, root: &Path) -> String {
        let path = self.src_path.strip_prefix(root).unwrap_or(&self.src_path).to_string_lossy();
        ["/main.rs", "/lib.rs", ".rs"].iter().find_map(|end| path.strip_suffix(end)).unwrap_or(&path).to_owned()
    }
}

fn cargo_program() -> PathBuf {
    env::var_os("CARGO").unwrap_or_else(|| "cargo".into()).into()
}

/// Runs cargo and returns its standard output.
fn cargo(arguments: &[&str]) -> Result<String> {
    let mut cargo = Command::new(cargo_program());
    let output =
        cargo.args(arguments).stderr(Stdio::inherit()).output().map_err(|why| format!("cannot run cargo: {why}"))?;
    if !output.status.success() {
        return Err(format!("cargo {} failed; see its messages above", arguments[0]).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

impl Workspace {
    /// Describes the workspace in the current directory.
    pub(crate) fn read() -> Result<Self> {
        Ok(serde_json::from_str(&cargo(&["metadata", "--no-deps", "--format-version", "1"])?)?)
    }

    /// Returns the names of all suites and examples.
    pub(crate) fn target_names(&self) -> impl Iterator<Item = String> {
        self.targets().map(|target| target.suite_name(&self.root))
    }

    /// Builds the named suite, or else all of these tiers that need no cargo feature, and the programs that they start.
    pub(crate) fn build(&self, only: Option<&str>, tiers: &[Tier]) -> Result<Vec<Suite>> {
        let only = only.map(|name| name.trim_end_matches('/').trim_end_matches(".rs"));
        if only == Some(DOCUMENTATION) {
            return Ok(Vec::from_iter(self.documentation(tiers)));
        }
        let is_selected = |target: &Target| match only {
            Some(name) => target.suite_name(&self.root) == name,
            None => target.required_features.is_empty() && tiers::need(tiers, &target.suite_name(&self.root)),
        };
        let is_suite = |target: &Target| target.has_tests() && is_selected(target);
        if let Some(name) = only.filter(|_| !self.targets().any(is_suite)) {
            return Err(format!("{name:?} is not a test suite; name one such as node/tests/kafka or node/src").into());
        }
        // A suite may start the examples of its package.
        let own = self.packages.iter().find(|package| only.is_some() && package.targets.iter().any(is_suite));
        let is_own = |target: &Target| own.is_some_and(|package| package.targets.contains(target));
        let is_example = |target: &Target| target.is("example") && (is_selected(target) || is_own(target));
        self.compile(&["build"], is_example)?;
        // Separately, because `--lib` applies to all selected packages.
        let mut artifacts = self.compile(&["test", "--no-run"], |target| is_suite(target) && target.is("lib"))?;
        artifacts.extend(self.compile(&["test", "--no-run"], |target| is_suite(target) && !target.is("lib"))?);

        let mut suites = Vec::from_iter(self.documentation(tiers).filter(|_| only.is_none()));
        for artifact in artifacts {
            let package = self.packages.iter().find(|package| package.manifest_path == artifact.manifest_path);
            if let Some(package) = package.filter(|_| artifact.profile.test && is_suite(&artifact.target)) {
                suites.push(Suite {
                    name: artifact.target.suite_name(&self.root),
                    package: package.name.clone(),
                    program: artifact.executable,
                    directory: artifact.manifest_path.with_file_name(""),
                    whole_program_arguments: artifact.target.is("bench").then(Vec::new),
                });
            }
        }
        suites.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(suites)
    }

    fn targets(&self) -> impl Iterator<Item = &Target> {
        self.packages.iter().flat_map(|package| &package.targets)
    }

    /// Returns the arguments that select the programs, and the packages with a wanted target.
    fn package_arguments(&self, is_wanted: impl Fn(&Target) -> bool) -> Vec<String> {
        let is_needed =
            |package: &&Package| PROGRAMS.contains(&package.name.as_str()) || package.targets.iter().any(&is_wanted);
        self.packages.iter().filter(is_needed).map(|package| format!("--package={}", package.name)).collect()
    }

    /// Runs a command of cargo for the wanted targets, and returns the programs that it has built.
    fn compile(&self, command: &[&str], is_wanted: impl Fn(&Target) -> bool) -> Result<Vec<Artifact>> {
        let targets: BTreeSet<_> =
            self.targets().filter(|target| is_wanted(target)).flat_map(Target::arguments).collect();
        if targets.is_empty() {
            return Ok(Vec::new());
        }
        let packages = self.package_arguments(is_wanted);
        let mut arguments = [command, &["--locked", "--message-format=json-render-diagnostics"]].concat();
        arguments.extend(packages.iter().chain(&targets).map(String::as_str));
        Ok(cargo(&arguments)?.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }

    /// Returns the documentation tests of the libraries in these tiers, as one suite.
    fn documentation(&self, tiers: &[Tier]) -> Option<Suite> {
        let is_wanted = |target: &Target| target.doctest && tiers::need(tiers, &target.suite_name(&self.root));
        let command = ["test", "--doc", "--quiet", "--locked"].map(str::to_owned);
        self.targets().any(is_wanted).then(|| Suite {
            name: DOCUMENTATION.to_owned(),
            package: DOCUMENTATION.to_owned(),
            program: cargo_program(),
            directory: self.root.clone(),
            whole_program_arguments: Some([command.to_vec(), self.package_arguments(is_wanted)].concat()),
        })
    }
}
