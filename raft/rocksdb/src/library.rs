//! Compiles RocksDB, in the directory of `librocksdb-sys`.
//!
//! That crate compiles 340 files one by one, and each of them parses the same headers. Here they are joined into a few
//! large files, as RocksDB's own `make unity` does, which takes a tenth of the CPU time.

use std::{
    env,
    fs::{self, File},
    hash::{DefaultHasher, Hash, Hasher},
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, UNIX_EPOCH},
};

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

const UNUSED: &str = include_str!("../unused.txt");
const FLAGS: &str = "-std=c++20 -pipe -w -include cstdint -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION \
    -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX";
const LINUX_FLAGS: &str = "-DOS_LINUX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT \
    -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT";
/// On macOS, `fsync` leaves the data in the cache of the disk.
const MACOS_FLAGS: &str = "-DOS_MACOSX -DHAVE_FULLFSYNC";
/// For versions 2 and 1 of cgroups.
const CGROUP_MEMORY_LIMITS: [&str; 2] = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];

/// Returns the path of the library. All builds in a target directory with the same compiler and flags share it.
pub(crate) fn build(version: &str, is_macos: bool) -> Result<PathBuf, Error> {
    // With -O1 a small row is written in 3.5 us, with -O2 in 3.1 us at almost twice the build time. No append waits for
    // RocksDB.
    let level = u32::from(env::var("OPT_LEVEL")? != "0");
    let mut settings = cc::Build::new();
    settings.cpp(true).opt_level(level).debug(false).warnings(false).inherit_rustflags(false);
    settings.flags(FLAGS.split(' ').chain(if is_macos { MACOS_FLAGS } else { LINUX_FLAGS }.split(' ')));
    if !is_macos && env::var("CARGO_CFG_TARGET_ARCH")? == "aarch64" {
        // For checksums. RocksDB checks at run time whether the CPU has these instructions.
        settings.flag("-march=armv8-a+crc+crypto");
    }
    let compiler = settings.try_get_compiler()?;
    let about = compiler.to_command().arg("--version").env("LC_ALL", "C").output().map_err(|error| {
        format!("cannot run the C++ compiler {}: {error}; install g++ or clang, or set CXX", compiler.path().display())
    })?;
    let listed = fs::read_to_string("rocksdb_lib_sources.txt")?;
    let is_unused = |file: &str| UNUSED.lines().chain(["util/build_version.cc"]).any(|prefix| file.starts_with(prefix));
    let sources: Vec<&str> = listed.split_whitespace().filter(|file| !is_unused(file)).collect();

    let mut inputs = DefaultHasher::new();
    let out = PathBuf::from(env::var("OUT_DIR")?);
    (compiler.path(), about.stdout, compiler.args(), &sources).hash(&mut inputs);
    // Below TARGET_DIR/PROFILE/build, the path is UNIT/out or PACKAGE/UNIT/out, depending on the version of cargo.
    let shared = out.ancestors().take(4).find(|path| path.ends_with("build")).and_then(|path| path.ancestors().nth(2));
    let directory = shared.unwrap_or(&out).join(format!("rocksdb/{version}-O{level}-{:x}", inputs.finish()));
    let library = directory.join("librocksdb.a");
    let work = directory.join("parts");
    fs::create_dir_all(&directory)?;
    // An editor and make may both start a build.
    let lock = File::create(directory.join("lock"))?;
    lock.lock()?;
    if library.exists() {
        return Ok(library);
    }

    drop(fs::remove_dir_all(&work));
    fs::create_dir(&work)?;
    let (count, jobs) = parts_and_jobs(level);
    let parts = write_parts(&sources, count, &work)?;
    let root = env::current_dir()?;
    let compile = |part: &PathBuf| {
        let mut command = compiler.to_command();
        command.args([&root, &work].map(|path| format!("-ffile-prefix-map={}=/rocksdb", path.display())));
        command.args(["-Irocksdb/include", "-Irocksdb", "-I.", "-c"]).arg(part).arg("-o").arg(part.with_extension("o"));
        run(&mut command)
    };
    thread::scope(|scope| {
        let parts = &parts;
        let compile = &compile;
        let spawn = |first| scope.spawn(move || parts.iter().skip(first).step_by(jobs).try_for_each(compile));
        let threads: Vec<_> = (0..jobs).map(spawn).collect();
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| "a thread has panicked")?)
    })?;
    let unfinished = work.join("librocksdb.a");
    run(settings
        .try_get_archiver()?
        .arg("crs")
        .arg(&unfinished)
        .args(parts.iter().map(|part| part.with_extension("o"))))?;
    // A file that is newer than the start of the build script would make cargo run that script again.
    File::options().write(true).open(&unfinished)?.set_modified(UNIX_EPOCH + Duration::from_secs(1 << 30))?;
    fs::rename(unfinished, &library)?;
    fs::remove_dir_all(work)?;
    Ok(library)
}

/// Fewer parts take less CPU time but more memory: 2.6 GB for a half, 1.5 GB for an eighth. The optimized library
/// always has eight, so that it is the same on every machine.
fn parts_and_jobs(level: u32) -> (u64, usize) {
    let cores = env::var("NUM_JOBS").ok().and_then(|jobs| jobs.parse().ok()).unwrap_or(1_usize);
    let number = |path: &str, label: &str| {
        let text = fs::read_to_string(path).ok()?;
        text.split_once(label)?.1.split_whitespace().next()?.parse::<usize>().ok()
    };
    let available = number("/proc/meminfo", "MemAvailable:").map_or(8_000, |kib| kib >> 10);
    let limit = CGROUP_MEMORY_LIMITS.iter().find_map(|path| number(path, ""));
    // The other half is for rustc, which runs at the same time.
    let mib = limit.map_or(available, |limit| available.min(limit >> 20)) / 2;
    match level == 0 && cores < 8 && mib >= cores * 3_000 {
        true => (cores.max(2) as u64, cores),
        false => (8, (mib / 1_500).clamp(1, cores)),
    }
}

/// Writes files that each include an equal share of the bytes of the sources.
fn write_parts(sources: &[&str], count: u64, directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let size = |file: &&str| Ok(fs::metadata(Path::new("rocksdb").join(file))?.len());
    let sizes = sources.iter().map(size).collect::<Result<Vec<_>, Error>>()?;
    let total = sizes.iter().sum::<u64>();
    let mut end = 0;
    let mut texts = vec![String::new(); count as usize];
    for (file, size) in sources.iter().zip(sizes) {
        end += size;
        texts[((end - 1) * count / total) as usize] += &format!("#include \"{file}\"\n");
    }
    texts[0] += "#include \"build_version.cc\"\n";
    let write = |(number, text): (usize, String)| {
        let path = directory.join(format!("{number}.cc"));
        Ok(fs::write(&path, text).map(|()| path)?)
    };
    texts.into_iter().enumerate().map(write).collect()
}

fn run(command: &mut Command) -> Result<(), Error> {
    let output = command.output()?;
    let messages = String::from_utf8_lossy(&output.stderr);
    let first = messages.lines().find(|line| line.contains("error")).or(messages.lines().next()).unwrap_or_default();
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("{} ended with {}: {first}", command.get_program().display(), output.status).into()),
    }
}
