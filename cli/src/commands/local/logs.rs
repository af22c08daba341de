//! `quorate local logs`

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::Duration;

use clap::Args;

use super::DirArg;
use crate::error::Failure;
use crate::local::log_file;
use crate::local::log_printer::LogPrinter;

/// The polling interval of `--follow`.
const FOLLOW_POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(after_help = "\
The log is printed as the node wrote it; --output has no effect.

Example:
  quorate local logs 1 --follow")]
pub(crate) struct LogsArgs {
    /// The node number, starting at 1
    #[arg(value_name = "N")]
    number: u16,
    /// Keep printing new lines until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Start with the last LINES lines
    #[arg(long, short = 'n', value_name = "LINES")]
    lines: Option<usize>,
    #[command(flatten)]
    dir: DirArg,
}

pub(crate) async fn run(args: LogsArgs) -> Result<(), Failure> {
    let dir = args.dir.resolve()?;
    dir.load_existing()?.node(args.number)?;
    let path = dir.log_path(args.number);
    let unreadable = |error: io::Error| {
        Failure::message(format!("cannot read {}, {error}, was node {} ever started?", path.display(), args.number))
    };
    let mut file = File::open(&path).map_err(unreadable)?;
    if let Some(lines) = args.lines {
        log_file::seek_to_last_lines(&mut file, lines).map_err(unreadable)?;
    }
    let mut buffer = vec![0; 1 << 16];
    let mut printer = LogPrinter::new();
    loop {
        let count = file.read(&mut buffer).map_err(unreadable)?;
        printer.print(&buffer[..count]).map_err(Failure::Output)?;
        if count > 0 {
            continue;
        }
        if !args.follow {
            return Ok(());
        }
        tokio::time::sleep(FOLLOW_POLL).await;
        // The log shrank, so it was emptied. Read it from the beginning.
        if log_file::size(&path) < file.stream_position().map_err(unreadable)? {
            file.seek(SeekFrom::Start(0)).map_err(unreadable)?;
        }
    }
}
