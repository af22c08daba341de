//! What users with a quota have used of this node. Other users have no metrics of their own: there may be thousands of them.

use std::fmt::Error;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeCounterValue, NoLabelSet},
    metrics::MetricType,
};
use quorate_cluster_config::Name;
use quorate_node_broker::{Broker, quotas::Totals};
use quorate_node_cluster::Member;

/// What each of these users has used.
#[derive(Debug)]
pub(super) struct QuotaUse(Vec<(Name, Totals)>);

impl QuotaUse {
    pub(super) fn take(broker: &Broker, member: &Member) -> Self {
        Self(broker.usage.totals(&member.metadata.state()))
    }

    /// Encodes a counter of each user.
    fn counter<T: EncodeCounterValue>(
        &self,
        encoder: &mut DescriptorEncoder<'_>,
        name: &str,
        help: &str,
        value: impl Fn(&Totals) -> T,
    ) -> Result<(), Error> {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        self.0.iter().try_for_each(|(user, totals)| {
            let labels = [("user", user.as_str())];
            family.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&value(totals), None)
        })
    }
}

impl Collector for QuotaUse {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        let help = "Bytes of records that a user with a quota has handed in here";
        self.counter(&mut encoder, "quota_in_bytes", help, |totals| totals.in_bytes)?;
        let help = "Bytes of records that a user with a quota was sent from here";
        self.counter(&mut encoder, "quota_out_bytes", help, |totals| totals.out_bytes)?;
        self.counter(&mut encoder, "quota_requests", "Requests of a user with a quota", |totals| totals.requests)?;
        let help =
            "Seconds for which the connections of a user were held back because of his quota, all of them together";
        self.counter(&mut encoder, "quota_delay_seconds", help, |totals| totals.delayed.as_secs_f64())?;
        let help = "Connections of a user with a quota";
        let mut family = encoder.encode_descriptor("quota_connections", help, None, MetricType::Gauge)?;
        self.0.iter().try_for_each(|(user, totals)| {
            let labels = [("user", user.as_str())];
            family.encode_family(&labels)?.encode_gauge(&(totals.connections as i64))
        })
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use prometheus_client::{encoding::text, registry::Registry};

    use super::*;

    #[test]
    fn each_user_with_a_quota_is_a_label() {
        let totals =
            Totals { in_bytes: 1, out_bytes: 2, requests: 3, delayed: Duration::from_millis(1_500), connections: 4 };
        let mut registry = Registry::with_prefix("quorate");
        registry.register_collector(Box::new(QuotaUse(vec![(Name::parse("anna").unwrap(), totals)])));
        let mut rendered = String::new();
        text::encode(&mut rendered, &registry).unwrap();
        for line in [
            "quorate_quota_in_bytes_total{user=\"anna\"} 1",
            "quorate_quota_out_bytes_total{user=\"anna\"} 2",
            "quorate_quota_requests_total{user=\"anna\"} 3",
            "quorate_quota_delay_seconds_total{user=\"anna\"} 1.5",
            "quorate_quota_connections{user=\"anna\"} 4",
        ] {
            assert!(rendered.lines().any(|found| found == line), "{line}\n{rendered}");
        }
    }
}
