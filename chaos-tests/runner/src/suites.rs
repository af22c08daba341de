//! Builds test binaries with cargo, and lists their tests.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde::Deserialize;

use crate::Result;

/// The suite of all documentation tests.
const DOCUMENTATION: &str = "doc";
/// The frozen package has examples that only compile under another crate name.
const DOCUMENTATION_ARGUMENTS: &str =
    "test --doc --quiet --locked --workspace --no-default-features --exclude quorate-released-cookbook-8424bcc";

/// A test program.
#[derive(Debug)]
pub(crate) struct Suite {
    /// The path of its sources, such as `node/tests/kafka` or `node/src`.
    pub(crate) name: String,
    pub(crate) package: String,
    pub(crate) program: PathBuf,
    /// The directory of its package, in which it runs.
    pub(crate) directory: PathBuf,
    /// The arguments of a program that runs as a whole and counts as one test: cargo for the documentation tests, or a benchmark, which
    /// then runs each of its cases once.
    pub(crate) whole_program_arguments: Option<&'static str>,
}

#[derive(Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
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

/// Builds all suites that need no cargo feature, or only the named one and the programs that it may start.
pub(crate) fn build(only: Option<&str>) -> Result<Vec<Suite>> {
    let Metadata { workspace_root: root, packages } =
        serde_json::from_str(&cargo(&["metadata", "--no-deps", "--format-version", "1"])?)?;
    let only = only.map(|name| name.trim_end_matches('/').trim_end_matches(".rs"));
    let documentation = Suite {
        name: DOCUMENTATION.to_owned(),
        package: DOCUMENTATION.to_owned(),
        program: cargo_program(),
        directory: root.clone(),
        whole_program_arguments: Some(DOCUMENTATION_ARGUMENTS),
    };
    if only == Some(DOCUMENTATION) {
        return Ok(vec![documentation]);
    }
    let is_wanted = |target: &Target| target.has_tests() && only.is_none_or(|name| target.suite_name(&root) == name);
    let common = ["--locked", "--no-default-features", "--message-format=json-render-diagnostics"];

    let messages = if let Some(name) = only {
        let Some(package) = packages.iter().find(|package| package.targets.iter().any(is_wanted)) else {
            return Err(format!("{name:?} is not a test suite; name one such as node/tests/kafka or node/src").into());
        };
        // With these two, dependencies have the features that they have in the whole workspace, and are not compiled again.
        let programs = ["--package", "quorate-cli", "--package", "quorate-node", "--features", "quorate-node/default"];
        let selected = [&programs[..], &["--package", &package.name]].concat();
        let mut arguments = [&["test", "--no-run"][..], &common, &selected].concat();
        for target in package.targets.iter().filter(|target| is_wanted(target)) {
            arguments.extend(target.required_features.iter().flat_map(|feature| ["--features", feature]));
            match target.kind.first().map(String::as_str) {
                Some("test") => arguments.extend(["--test", &target.name]),
                Some("bench") => arguments.extend(["--bench", &target.name]),
                Some("bin") => arguments.extend(["--bin", &target.name]),
                _ => arguments.push("--lib"),
            }
        }
        if package.targets.iter().any(|target| target.is("example")) {
            cargo(&[&["build", "--examples"][..], &common, &selected].concat())?;
        }
        cargo(&arguments)?
    } else {
        cargo(&[&["build", "--workspace", "--all-targets"][..], &common].concat())?
    };

    let mut suites = Vec::from_iter(only.is_none().then_some(documentation));
    for artifact in messages.lines().filter_map(|line| serde_json::from_str::<Artifact>(line).ok()) {
        let package = packages.iter().find(|package| package.manifest_path == artifact.manifest_path);
        if let Some(package) = package.filter(|_| artifact.profile.test && is_wanted(&artifact.target)) {
            suites.push(Suite {
                name: artifact.target.suite_name(&root),
                package: package.name.clone(),
                program: artifact.executable,
                directory: artifact.manifest_path.with_file_name(""),
                whole_program_arguments: artifact.target.is("bench").then_some(""),
            });
        }
    }
    suites.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(suites)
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
        let (mut tests, ignored) = (list(&[])?, list(&["--ignored"])?);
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
