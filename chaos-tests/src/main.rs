//! `quorate-chaos`: runs clusters under faults and checks the results.
//!
//! Exit code 0: verified; 1: violated; 2: invalid command line; 3: inconclusive; 4: the command itself failed, for
//! example because it cannot read or write a file.

/// Writes a line to stdout. Ignores errors, so that a run continues if its reader closes the pipe.
macro_rules! say {
    ($($line:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($line)*);
    }};
}

mod commands;

use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};

use commands::{
    check, crowd, failover, figures, flood, grow, list, node, overload, pipelining, power_cuts, repair, replay,
    retries, run, simulate, verify_lines,
};

/// Runs clusters under faults and checks the results
#[derive(Debug, Parser)]
#[command(name = "quorate-chaos", version, propagate_version = true)]
struct Args {
    /// The format of results on stdout
    #[arg(long, global = true, value_enum, default_value_t = Format::Table)]
    output: Format,
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text
    Table,
    /// One JSON object
    Json,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs a cluster under faults that are planned from a seed, and checks the history of its clients
    Run(run::Arguments),
    /// Runs clusters under faults in virtual time; each seed replays exactly
    Simulate(simulate::Arguments),
    /// Repeats a run
    Replay(replay::Arguments),
    /// Checks the history of a run again
    Check(check::Arguments),
    /// Runs each kind of fault alone and prints the measured figures with their limits
    Figures(figures::Arguments),
    /// Lists the nemeses and the anomalies
    List,
    /// Measures how long partitions are unavailable for writes after their leader is killed, and the cost of idle
    /// partitions
    Failover(failover::Arguments),
    /// Measures how quickly a thousand clients are served by a new leader
    Crowd(crowd::Arguments),
    /// Floods a cluster with each kind of request, and checks that a quiet client is still served
    Flood(flood::Arguments),
    /// Measures how adding a fourth node affects producers, and how quickly it receives its share of the replicas
    Grow(grow::Arguments),
    /// Overloads nodes with ten times the producers they can serve and a thousand slow readers
    Overload(overload::Arguments),
    /// Measures the throughput of one partition with and without delay between the nodes
    Pipelining(pipelining::Arguments),
    /// Cuts the power of all nodes a thousand times, and checks that no acknowledged record is lost
    PowerCuts(power_cuts::Arguments),
    /// Forces producers to retry appended records while leaders fail, and checks that there are no duplicates
    Retries(retries::Arguments),
    /// Overwrites half of the sealed segments of a node, and measures how fast it finds and repairs them
    Repair(repair::Arguments),
    /// Activates each planted bug of this build in turn, and checks that a run finds it
    #[cfg(feature = "planted-bugs")]
    Planted(commands::planted::Arguments),
    /// Runs a single node for a chaos run
    #[command(hide = true)]
    Node(node::Arguments),
    /// Checks that a consumed stream on stdin contains every line of a file exactly once and in order
    VerifyLines(verify_lines::Arguments),
}

fn main() -> ExitCode {
    let Args { output, command } = Args::parse();
    match command {
        Command::Run(arguments) => run::run(&arguments, output),
        Command::Simulate(arguments) => simulate::run(&arguments, output),
        Command::Replay(arguments) => replay::run(&arguments, output),
        Command::Figures(arguments) => figures::run(&arguments, output),
        Command::Crowd(arguments) => crowd::run(&arguments, output),
        Command::Check(arguments) => check::run(&arguments, output),
        Command::List => list::run(output),
        Command::Failover(arguments) => failover::run(&arguments, output),
        Command::Flood(arguments) => flood::run(&arguments, output),
        Command::Grow(arguments) => grow::run(&arguments, output),
        Command::Overload(arguments) => overload::run(&arguments, output),
        Command::Pipelining(arguments) => pipelining::run(&arguments, output),
        Command::PowerCuts(arguments) => power_cuts::run(&arguments, output),
        Command::Repair(arguments) => repair::run(&arguments, output),
        Command::Retries(arguments) => retries::run(&arguments, output),
        #[cfg(feature = "planted-bugs")]
        Command::Planted(arguments) => commands::planted::run(&arguments, output),
        Command::Node(arguments) => node::run(arguments),
        Command::VerifyLines(arguments) => verify_lines::run(&arguments, output),
    }
}
