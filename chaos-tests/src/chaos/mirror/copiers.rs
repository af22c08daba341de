//! The copiers. Each has a thread, so that a pause halts all of its tasks, and a kill ends them.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures::future::{BoxFuture, pending};
use quorate::Address;
use quorate_fake_kafka::FakeKafka;
use quorate_faulty_vfs::SplitMix64;
use quorate_kafka_client::{ClientConfig, Dial, KafkaClient, Stream};
use quorate_mirror::Event;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::sleep,
};

use super::{Promotion, Scene, TIMEOUT, choices::one_of, text};
use crate::chaos::cluster::connect;

pub(super) const COUNT: u64 = 2;
/// The longest time between two faults of a copier.
const CALM_MS_MAX: u64 = 9_000;
const PAUSE_MS_MAX: u64 = 6_000;
/// The longest time until a killed copier is started again.
const DOWN_MS_MAX: u64 = 3_000;
/// A read of more bytes from the source is usually a response with records.
const RECORDS_BYTES_MIN: usize = 200;
/// Faults may keep a copier from starting, but not with these errors.
const FALSE_REASONS: [&str; 2] = ["no topic of the source matches", "is not a mirror"];

/// Starts a copier again and again, until it exits.
pub(super) fn run(scene: &Scene, number: u64) {
    let mut random = scene.choices.random(10 + number);
    loop {
        let down = Duration::from_millis(random.below(DOWN_MS_MAX));
        let dialer = Dialer { kafka: scene.kafka.clone(), pause_ms: Arc::default() };
        let life = async {
            tokio::select! {
                biased;
                () = disturb(scene, &dialer, &mut random) => Err("it was killed".to_owned()),
                ended = copy(scene, &dialer, number) => ended,
            }
        };
        match scene.run_process(life) {
            Some(Err(why))
                if FALSE_REASONS.iter().any(|reason| why.contains(reason))
                    && scene.state().promotion == Promotion::NotBegun =>
            {
                return scene.report(&format!("a copier has ended for a false reason: {why}"));
            }
            Some(Err(why)) => tracing::info!(number, why, "a copier has ended"),
            Some(Ok(())) if scene.state().promotion == Promotion::NotBegun => {
                return scene.report("a copier has ended without a promotion");
            }
            Some(Ok(())) => return scene.state().ended_copiers += 1,
            None => return,
        }
        std::thread::sleep(down);
    }
}

async fn copy(scene: &Scene, dialer: &Dialer, number: u64) -> Result<(), String> {
    let source = KafkaClient::with_dialer(scene.kafka.addresses(), ClientConfig::default(), Arc::new(dialer.clone()));
    let servers = scene.state().servers.clone();
    let mirror = scene.mirror(source, connect(&servers, TIMEOUT).await?)?;
    let log = move |event| {
        if let Event::Note(text) | Event::Warning(text) = event {
            tracing::info!(number, text, "a copier reports");
        }
    };
    mirror.run(log).await.map_err(text)
}

/// Pauses the copier now and then, and returns when it is to be killed. A healed copier must recover without a restart.
async fn disturb(scene: &Scene, dialer: &Dialer, random: &mut SplitMix64) {
    loop {
        sleep(Duration::from_millis(random.below(CALM_MS_MAX))).await;
        if scene.is_healed() {
            return pending().await;
        }
        if random.chance(2, 5) {
            return scene.state().counts.kills += 1;
        }
        scene.state().counts.pauses += 1;
        let pause_ms_max = one_of(random, &[PAUSE_MS_MAX / 10, PAUSE_MS_MAX]);
        let pause_ms = random.below(pause_ms_max);
        match random.chance(1, 2) {
            true => dialer.pause_ms.store(pause_ms, Relaxed),
            false => std::thread::sleep(Duration::from_millis(pause_ms)),
        }
    }
}

/// Connects to the source, and can pause the copier just when it has received records. A pause at a random time nearly
/// always finds it waiting.
#[derive(Clone, Debug)]
struct Dialer {
    kafka: FakeKafka,
    /// The length of the next pause.
    pause_ms: Arc<AtomicU64>,
}

impl Dial for Dialer {
    fn dial(&self, address: &Address) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let dialed = self.kafka.dial(address);
        let pause_ms = Arc::clone(&self.pause_ms);
        Box::pin(async move { Ok(Box::new(Pausing { stream: dialed.await?, pause_ms }) as Box<dyn Stream>) })
    }
}

struct Pausing {
    stream: Box<dyn Stream>,
    pause_ms: Arc<AtomicU64>,
}

impl AsyncRead for Pausing {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = to.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, to);
        if to.filled().len() - before >= RECORDS_BYTES_MIN {
            std::thread::sleep(Duration::from_millis(self.pause_ms.swap(0, Relaxed)));
        }
        polled
    }
}

impl AsyncWrite for Pausing {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
