//! `cargo run -p quorate-cookbook --example balances` finds the bug of a naive consumer. With `-- --idempotent`, the
//! corrected consumer passes the same seeds.

use std::process::ExitCode;

use quorate_cookbook::balances::{Idempotent, Naive, payments_add_up};
use quorate_testing::simulation::Simulation;

fn main() -> ExitCode {
    // About one seed in four shows the bug, and each change of the code selects others.
    let simulation = Simulation::new().seeds(1..=20);
    let result = match std::env::args().nth(1).as_deref() {
        None => simulation.run(payments_add_up::<Naive>),
        Some("--idempotent") => simulation.run(payments_add_up::<Idempotent>),
        Some(other) => {
            eprintln!("unknown argument {other:?}; pass --idempotent or nothing");
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => println!("the balance is right with all seeds"),
        Err(failure) => {
            println!("{failure}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
