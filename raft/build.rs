//! Links the RocksDB library of `rocksdb/compile.sh`, if `rocksdb/configure.sh` has replaced the build script of `librocksdb-sys`.

use std::{env, error::Error, path::Path, process::Command};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=rocksdb");
    let (Some(sources), Some(libraries)) = (env::var_os("DEP_ROCKSDB_CRATE"), env::var_os("DEP_ROCKSDB_LIBRARIES"))
    else {
        return Ok(());
    };
    // Simulated nodes do not use RocksDB, so the library of the development build will do. Cargo names a custom profile
    // only in this path.
    let is_simulation =
        Path::new(&env::var("OUT_DIR")?).ancestors().nth(3).is_some_and(|path| path.ends_with("simulation"));
    let profile = if is_simulation { "debug".to_owned() } else { env::var("PROFILE")? };
    let compiled = Command::new("rocksdb/compile.sh").arg(profile).arg(sources).arg(libraries).output()?;
    if !compiled.status.success() {
        eprint!("{}", String::from_utf8_lossy(&compiled.stderr));
        return Err("RocksDB could not be compiled: see the compiler's messages above".into());
    }
    let printed = String::from_utf8(compiled.stdout)?;
    let library = Path::new(printed.trim_end());
    let directory = library.parent().ok_or("rocksdb/compile.sh printed no path")?;
    println!("cargo::rerun-if-changed={}", library.display());
    println!("cargo::rustc-link-search=native={}", directory.display());
    // Not bundled: the library would be copied into this crate's archive at every change.
    println!("cargo::rustc-link-lib=static:-bundle=rocksdb");
    println!("cargo::rustc-link-lib=stdc++");
    Ok(())
}
