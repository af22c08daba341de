//! `quorate quota set`

use clap::Args;
use quorate::QuotaKind;

use super::{OfArg, change};
use crate::args;
use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Args)]
#[command(after_help = "\
Quotas apply per user and node, across all of the user's passwords and tokens. A user who exceeds a quota is \
throttled: responses are delayed, but requests do not fail. Only connections over the limit are rejected. Limits that \
are not specified are unchanged. `none` removes a limit, so that the default applies; without a default, usage is \
unlimited.

Examples:
  quorate quota set anna --in 10MiB --out 50MiB
  quorate quota set --default --connections 100
  quorate quota set anna --in none")]
pub(crate) struct SetArgs {
    #[command(flatten)]
    of: OfArg,
    /// Maximum record bytes written per second
    #[arg(long = "in", value_name = "SIZE|none", value_parser = bytes)]
    incoming: Option<Number>,
    /// Maximum record bytes read per second
    #[arg(long = "out", value_name = "SIZE|none", value_parser = bytes)]
    outgoing: Option<Number>,
    /// Maximum requests per second
    #[arg(long, value_name = "N|none", value_parser = count)]
    requests: Option<Number>,
    /// Maximum concurrent connections
    #[arg(long, value_name = "N|none", value_parser = count)]
    connections: Option<Number>,
}

/// A new limit, or `None` to remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Number(Option<u64>);

const NONE: &str = "none";

/// `10MiB`, `none`.
fn bytes(text: &str) -> Result<Number, String> {
    if text == NONE {
        return Ok(Number(None));
    }
    args::size(text)
        .map(|size| Number(Some(size.as_u64())))
        .map_err(|_| format!("expected a size such as 10MiB, 500KB or {NONE}"))
}

/// `100`, `none`.
fn count(text: &str) -> Result<Number, String> {
    if text == NONE {
        return Ok(Number(None));
    }
    text.parse().map(|number| Number(Some(number))).map_err(|_| format!("expected a number such as 100 or {NONE}"))
}

pub(super) async fn run(context: &Context, args: SetArgs) -> Result<(), Failure> {
    let SetArgs { of, incoming, outgoing, requests, connections } = args;
    let given = [
        (QuotaKind::In, incoming),
        (QuotaKind::Out, outgoing),
        (QuotaKind::Requests, requests),
        (QuotaKind::Connections, connections),
    ];
    let numbers: Vec<_> = given.into_iter().filter_map(|(kind, number)| Some((kind, number?.0))).collect();
    if numbers.is_empty() {
        return Err(Failure::Usage("no limit specified, give at least one, such as --in 10MiB".to_owned()));
    }
    change(context, of, &numbers).await
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn numbers_are_sizes_or_counts_and_none_removes_them() {
        assert_eq!([bytes("10MiB"), bytes("none")], [Ok(Number(Some(10 << 20))), Ok(Number(None))]);
        assert_eq!([count("7"), count("none")], [Ok(Number(Some(7))), Ok(Number(None))]);
        for refused in [bytes("much"), bytes("unlimited"), count("-1"), count("10MiB"), count("")] {
            assert!(refused.is_err_and(|why| why.ends_with("or none")));
        }
    }

    #[test]
    fn a_quota_is_that_of_one_user_or_of_all() {
        let parse = |words: &[&str]| Cli::try_parse_from(["quorate", "quota", "set", "--in", "1"].iter().chain(words));
        assert!(parse(&["anna"]).is_ok() && parse(&["--default"]).is_ok());
        assert!(parse(&[]).is_err() && parse(&["anna", "--default"]).is_err());
    }
}
