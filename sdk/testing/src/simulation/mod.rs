//! Runs a test many times in virtual time, against a cluster with faults that a seed chooses.
//!
//! The seed also decides the order in which all threads run, including those of your own code, and the values of all
//! clocks and random numbers. A failure therefore replays exactly.
//!
//! ```no_run
//! use quorate::{Record, TopicConfig, TopicName};
//! use quorate_testing::simulation::{Failure, Simulation};
//!
//! // With #[test], not #[tokio::test]: the simulation creates the runtime.
//! fn orders_survive_faults() -> Result<(), Failure> {
//!     Simulation::new().seeds(1..=20).run(async |cluster| {
//!         let (client, orders) = (cluster.client().await?, TopicName::parse("orders")?);
//!         client.create_topic(&orders, TopicConfig::default()).await?;
//!         let producer = client.producer(&orders).build().await?;
//!         let send = async {
//!             for number in 0..30 {
//!                 producer.send(Record::new(number.to_string(), 0).into()).await?.await?;
//!                 tokio::time::sleep(std::time::Duration::from_secs(1)).await;
//!             }
//!             Ok::<(), quorate::ProduceError>(())
//!         };
//!         cluster.with_faults(send).await??;
//!         Ok(())
//!     })
//! }
//! ```
//!
//! A [`Failure`] shows the seed, the smallest set of faults that still fails, and the environment variables that replay
//! it: `SIMULATION_SEED` and `SIMULATION_FAULTS`.
//!
//! Each seed runs in a new process, which executes the test from its beginning. A test can run only one simulation.
//! In that process, TCP sockets reach only the process itself, and code must not start child processes, read from
//! blocking sockets, or use C libraries with their own threads, such as librdkafka.
//!
//! Virtual time requires 64-bit Linux with glibc. On other systems the same faults occur in real time, except pauses,
//! and a failure may not replay.

mod cluster;
mod faults;
mod minimize;
mod runner;
mod subprocess;

pub use cluster::SimulatedCluster;
#[doc(hidden)]
pub use minimize::minimize;
#[doc(hidden)]
pub use quorate_scheduler::{IS_SUPPORTED, Process, add_to_trace, without_clock_cost};
pub use runner::{Failure, Simulation};
#[doc(hidden)]
pub use subprocess::{Finished, run_scheduled};

/// Returns true if this process runs in virtual time.
#[must_use]
pub fn is_simulated() -> bool {
    quorate_scheduler::is_active()
}
