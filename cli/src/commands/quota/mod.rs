//! `quorate quota …`

mod clear;
mod list;
mod set;

use std::collections::BTreeMap;

use bytesize::ByteSize;
use clap::{Args, Subcommand};
use quorate::{Name, QuotaKind, QuotaOf};
use serde::Serialize;

use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// Set a user's per-node quota
    Set(set::SetArgs),
    /// List the quotas
    List(list::ListArgs),
    /// Remove the quota of a user
    Clear(clear::ClearArgs),
}

/// The quota that a command changes.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
struct OfArg {
    /// The user; all unauthenticated clients share the quota of anonymous
    #[arg(value_name = "USER")]
    user: Option<Name>,
    /// Change the default, which applies to users without a limit of their own
    #[arg(long)]
    default: bool,
}

/// The limits that were set or removed.
#[derive(Serialize)]
struct ChangedView {
    /// `None` is the default for all users.
    user: Option<Name>,
    /// `None` is removed.
    #[serde(flatten)]
    numbers: BTreeMap<&'static str, Option<u64>>,
}

pub(crate) async fn run(context: &Context, command: QuotaCommand) -> Result<(), Failure> {
    match command {
        QuotaCommand::Set(args) => set::run(context, args).await,
        QuotaCommand::List(list::ListArgs {}) => list::run(context).await,
        QuotaCommand::Clear(args) => clear::run(context, args).await,
    }
}

/// Changes a quota, and shows what was changed.
async fn change(context: &Context, of: OfArg, numbers: &[(QuotaKind, Option<u64>)]) -> Result<(), Failure> {
    let quota_of = of.user.clone().map_or(QuotaOf::Default, QuotaOf::User);
    let client = context.connect().await?;
    context.within("changing the quota", client.set_quota(&quota_of, numbers)).await?;
    let numbers = numbers.iter().map(|(kind, number)| (key(*kind), *number));
    context.show(&ChangedView { user: of.user, numbers: numbers.collect() })
}

/// Returns the JSON field name of a limit.
fn key(kind: QuotaKind) -> &'static str {
    match kind {
        QuotaKind::In => "in_bytes_per_second",
        QuotaKind::Out => "out_bytes_per_second",
        QuotaKind::Requests => "requests_per_second",
        QuotaKind::Connections => "connections",
    }
}

/// Formats bytes per second.
fn rate(bytes: u64) -> String {
    format!("{}/s", ByteSize(bytes))
}

/// Returns the display name of a quota's owner. The name of the default quota is not a valid user name.
fn who(user: Option<&Name>) -> String {
    user.map_or(QuotaOf::Default, |user| QuotaOf::User(user.clone())).to_string()
}

impl View for ChangedView {
    fn text(&self) -> String {
        let changed = self.numbers.iter().map(|(key, number)| {
            let number = match number {
                None => "none".to_owned(),
                Some(bytes) if key.contains("bytes") => rate(*bytes),
                Some(number) => number.to_string(),
            };
            format!("{} {number}", key.replace("_bytes_per_second", "").replace('_', " "))
        });
        format!("quota of {}: {}", who(self.user.as_ref()), changed.collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_tells_the_numbers_it_is_about_and_no_others() {
        let numbers = [(QuotaKind::In, Some(10 << 20)), (QuotaKind::Connections, None), (QuotaKind::Requests, Some(5))];
        let numbers = numbers.map(|(kind, number)| (key(kind), number)).into();
        let view = ChangedView { user: Name::parse("anna").ok(), numbers };
        assert_eq!(view.text(), "quota of anna: connections none, in 10.0 MiB/s, requests per second 5");
        let json = serde_json::json!({
            "user": "anna", "connections": null, "in_bytes_per_second": 10_485_760, "requests_per_second": 5,
        });
        assert_eq!(serde_json::to_value(&view).ok(), Some(json));
    }
}
