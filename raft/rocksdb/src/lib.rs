//! Takes over the build script of `librocksdb-sys`, which needs libclang, compiles slowly, and omits `F_FULLFSYNC` on
//! macOS.
//!
//! Cargo cannot replace a build script portably, but it can replace the script's dependencies. That script first calls
//! bindgen, so the workspace patches this crate in under that name. It writes the checked-in bindings, builds the
//! library, and ends the script. An application that depends on Quorate from another workspace gets the original
//! script.

mod library;

use std::{env, fs, io, path::PathBuf, process::exit};

const BINDINGS: &str = include_str!("../bindings.rs");

/// The part of bindgen's builder that the script uses. Its settings are already in the bindings.
#[derive(Debug, Default)]
pub struct Builder {}

#[expect(missing_docs, reason = "bindgen's interface")]
impl Builder {
    pub fn header(self, _: String) -> Self {
        self
    }

    pub fn derive_debug(self, _: bool) -> Self {
        self
    }

    pub fn blocklist_type(self, _: &str) -> Self {
        self
    }

    pub fn ctypes_prefix(self, _: &str) -> Self {
        self
    }

    pub fn size_t_is_usize(self, _: bool) -> Self {
        self
    }

    pub fn generate(self) -> io::Result<Self> {
        Ok(self)
    }

    /// Returns only if the user provides the library in `ROCKSDB_LIB_DIR`, which the rest of the script then links.
    pub fn write_to_file(self, path: PathBuf) -> io::Result<()> {
        fs::write(path, BINDINGS)?;
        println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
        if env::var_os("ROCKSDB_LIB_DIR").is_some() {
            return Ok(());
        }
        if let Err(error) = build() {
            println!("cargo::error=cannot build RocksDB: {error}");
        }
        exit(0)
    }
}

fn build() -> Result<(), library::Error> {
    // The C interface of two versions may differ in values that no linker compares.
    let version = env::var("CARGO_PKG_VERSION")?;
    if !BINDINGS.contains(&format!("for librocksdb-sys-{version}. ")) {
        return Err(format!("the bindings are not those of version {version}; run make rocksdb-bindings").into());
    }
    let is_macos = match env::var("CARGO_CFG_TARGET_OS")?.as_str() {
        "linux" => false,
        "macos" => true,
        other => return Err(format!("a node runs on Linux or macOS, not on {other}").into()),
    };
    let library = library::build(&version, is_macos)?;
    println!("cargo::rerun-if-changed={}", library.display());
    println!("cargo::rustc-link-search=native={}", library.with_file_name("").display());
    // Not bundled: the library would be copied into the crate's archive.
    println!("cargo::rustc-link-lib=static:-bundle=rocksdb");
    println!("cargo::rustc-link-lib={}", if is_macos { "c++" } else { "stdc++" });
    Ok(())
}
