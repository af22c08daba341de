//! Tests of the scheduler. Each test reruns itself in a child process with the library preloaded.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
#![expect(clippy::unwrap_used, reason = "tests")]

mod support;

use std::{
    collections::{BTreeSet, HashSet},
    env,
    io::Read,
    process::Command,
    sync::{Mutex, mpsc},
    thread,
    time::{Duration, Instant, SystemTime},
};

use ring::rand::{SecureRandom, SystemRandom};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a workload under the scheduler, and returns the exit code and stderr. Call it first in a test: the child exits
/// in it.
fn scheduled(seed: u64, late: bool, workload: fn()) -> (Option<i32>, String) {
    if env::var_os("IS_CHILD").is_some() {
        assert!(env::var_os("SCHEDULER_SEED").is_none(), "the library was not loaded");
        workload();
        std::process::exit(0);
    }
    let library = support::library();
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env("IS_CHILD", "1");
    child.env("LD_PRELOAD", library.file_name().unwrap()).env("LD_LIBRARY_PATH", library.parent().unwrap());
    child.env("SCHEDULER_SEED", seed.to_string()).envs(late.then_some(("SCHEDULER_LATE", "1")));
    let output = child.output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

/// Prints one line for each source of nondeterminism.
#[tokio::main(flavor = "multi_thread")]
async fn print_all_sources() {
    eprintln!("hash order: {:?}", (0..20).collect::<HashSet<_>>());
    eprintln!("rand: {}", rand::random::<u64>());
    let mut bytes = [0; 8];
    SystemRandom::new().fill(&mut bytes).unwrap();
    eprintln!("ring: {bytes:?}");

    let mut branches = Vec::new();
    for _ in 0..30 {
        branches.push(tokio::select! { () = async {} => 0, () = async {} => 1 });
    }
    eprintln!("select: {branches:?}");

    let of_std = Mutex::new(Vec::new());
    let of_parking_lot = parking_lot::Mutex::new(Vec::new());
    let contend = |number| {
        for _ in 0..5 {
            let mut held = of_std.lock().unwrap();
            thread::sleep(Duration::from_micros(1));
            held.push(number);
            drop(held);
            let mut held = of_parking_lot.lock();
            thread::sleep(Duration::from_micros(1));
            held.push(number);
        }
    };
    thread::scope(|scope| (0..4).for_each(|number| drop(scope.spawn(move || contend(number)))));
    eprintln!("std's locks: {of_std:?}\nparking_lot's locks: {of_parking_lot:?}");

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    for number in 0..10 {
        thread::spawn(move || std::io::Write::write(&mut std::net::TcpStream::connect(address)?, &[number]));
    }
    let mut arrivals = Vec::new();
    for _ in 0..10 {
        let (mut stream, from) = listener.accept().await.unwrap();
        arrivals.push((from.port(), stream.read_u8().await.unwrap()));
    }
    eprintln!("sockets: {arrivals:?}\nmonotonic clock: {:?}\nwall clock: {:?}", Instant::now(), SystemTime::now());
}

#[test]
fn a_seed_replays_every_source_of_nondeterminism_and_another_seed_changes_each() {
    let (code, first) = scheduled(1, false, print_all_sources);
    if first.contains("address space randomization") {
        return println!("skipped: this system does not let the scheduler replay exactly");
    }
    assert_eq!((code, first.lines().count()), (Some(0), 10), "{first}");
    assert_eq!(scheduled(1, false, print_all_sources).1, first);
    let other = scheduled(2, false, print_all_sources).1;
    let same: Vec<_> = first.lines().zip(other.lines()).filter(|(one, other)| one == other).collect();
    assert_eq!((same, other.lines().count()), (Vec::new(), 10));
}

#[test]
fn sleeps_and_timeouts_advance_only_the_virtual_clock() {
    let (code, said) = scheduled(1, false, || {
        thread::sleep(HOUR);
        let (_sender, receiver) = mpsc::channel::<()>();
        assert_eq!(receiver.recv_timeout(HOUR), Err(mpsc::RecvTimeoutError::Timeout));
        assert!(parking_lot::Condvar::new().wait_for(&mut parking_lot::Mutex::new(()).lock(), HOUR).timed_out());
        tokio::runtime::Runtime::new().unwrap().block_on(async { tokio::time::sleep(HOUR).await });
    });
    assert!(code == Some(0) && said.starts_with("scheduler: 14400.0"), "{said}");
}

#[test]
fn some_wakeups_are_late_only_on_request() {
    let sleep_often = || {
        let sleep = |_| {
            let started = Instant::now();
            thread::sleep(Duration::from_millis(1));
            started.elapsed() > Duration::from_millis(5)
        };
        eprintln!("{:?}", (0..1_000).map(sleep).collect::<BTreeSet<_>>());
    };
    assert!(scheduled(1, false, sleep_often).1.starts_with("{false}\n"));
    assert!(scheduled(1, true, sleep_often).1.starts_with("{false, true}\n"));
}

#[test]
fn sockets_have_internet_addresses_but_are_private_to_the_process() {
    const ADDRESS: &str = "127.0.0.1:27001";
    #[tokio::main]
    async fn use_the_port_of_the_parent() {
        let listener = TcpListener::bind(ADDRESS).await.unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(address.to_string(), ADDRESS);
        assert_eq!(TcpListener::bind(address).await.unwrap_err().kind(), std::io::ErrorKind::AddrInUse);
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut server, from) = listener.accept().await.unwrap();
        assert_eq!((client.local_addr().unwrap(), client.peer_addr().unwrap()), (from, address));
        client.write_u8(7).await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 7);
        drop(listener);
        assert_eq!(TcpStream::connect(address).await.unwrap_err().kind(), std::io::ErrorKind::ConnectionRefused);
    }
    // If this fails, the port is in use as well.
    let _in_use = env::var_os("IS_CHILD").is_none().then(|| std::net::TcpListener::bind(ADDRESS));
    let (code, said) = scheduled(1, false, use_the_port_of_the_parent);
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn a_deadlock_ends_the_process() {
    let (code, said) = scheduled(1, false, || {
        let (_sender, receiver) = mpsc::channel::<()>();
        receiver.recv().unwrap();
    });
    assert!(code == Some(99) && said.contains("deadlock"), "{said}");
}

#[test]
fn the_watchdog_names_a_thread_that_blocks_in_an_unsupported_call() {
    let (code, said) = scheduled(1, false, || {
        let (mut reader, _writer) = std::io::pipe().unwrap();
        let thread = thread::Builder::new().name("reader".to_owned()).spawn(move || reader.read(&mut [0]));
        thread.unwrap().join().unwrap().unwrap();
    });
    assert!(code == Some(99) && said.contains("thread \"reader\" is blocked"), "{said}");
}
