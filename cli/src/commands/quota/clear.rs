//! `quorate quota clear`

use clap::Args;
use quorate::QuotaKind;

use super::{OfArg, change};
use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Args)]
#[command(after_help = "\
Removes all of the user's limits. The default quota then applies.

Examples:
  quorate quota clear anna
  quorate quota clear --default")]
pub(crate) struct ClearArgs {
    #[command(flatten)]
    of: OfArg,
}

pub(super) async fn run(context: &Context, args: ClearArgs) -> Result<(), Failure> {
    change(context, args.of, &QuotaKind::ALL.map(|kind| (kind, None))).await
}
