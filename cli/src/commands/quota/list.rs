//! `quorate quota list`

use clap::Args;
use quorate::{Name, Quota, QuotaOf};
use serde::Serialize;

use super::{rate, who};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, or_dash};

#[derive(Debug, Args)]
#[command(after_help = "\
The default quota supplies each limit that is not set for a user. It does not apply to anonymous.

Example:
  quorate quota list --output json | jq '.[] | select(.user == \"anna\")'")]
pub(crate) struct ListArgs {}

#[derive(Serialize)]
#[serde(transparent)]
struct QuotasView {
    quotas: Vec<QuotaView>,
}

/// Unset limits are null.
#[derive(Serialize)]
struct QuotaView {
    /// `None` is the default for all users.
    user: Option<Name>,
    in_bytes_per_second: Option<u64>,
    out_bytes_per_second: Option<u64>,
    requests_per_second: Option<u64>,
    connections: Option<u64>,
}

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let client = context.connect().await?;
    let quotas = context.within("fetching the quotas", client.quotas()).await?;
    let view = |(of, quota): (QuotaOf, Quota)| QuotaView {
        user: match of {
            QuotaOf::Default => None,
            QuotaOf::User(user) => Some(user),
        },
        in_bytes_per_second: quota.in_bytes_per_second,
        out_bytes_per_second: quota.out_bytes_per_second,
        requests_per_second: quota.requests_per_second,
        connections: quota.connections,
    };
    context.show(&QuotasView { quotas: quotas.into_iter().map(view).collect() })
}

impl View for QuotasView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["USER", "IN", "OUT", "REQUESTS/S", "CONNECTIONS"]).right(&[1, 2, 3, 4]);
        for quota in &self.quotas {
            columns.row([
                who(quota.user.as_ref()),
                or_dash(quota.in_bytes_per_second.map(rate)),
                or_dash(quota.out_bytes_per_second.map(rate)),
                or_dash(quota.requests_per_second),
                or_dash(quota.connections),
            ]);
        }
        columns.text()
    }
}
