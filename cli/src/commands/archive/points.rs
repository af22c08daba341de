//! `quorate archive points`

use clap::Args;
use quorate::{RestorePeriod, TopicName};
use quorate_cluster_config::moment;
use quorate_views::{PeriodView, PointsView};

use super::{
    SEARCH_TIMEOUT,
    offline::{self, FromArg},
};
use crate::{
    context::Context,
    error::{Failure, warn},
    output::{Columns, View, or_dash},
};

#[derive(Debug, Args)]
#[command(after_help = "\
Each row stands for consecutive points. Any time in it selects the last point up to that time. Without a topic, it shows the \
whole cluster, and the topics that were deleted or have left the backup. The newest rows are marked as damaged if their \
first or last point lacks an object. `quorate archive verify` checks all points.

Examples:
  quorate archive points
  quorate archive points orders --from /mnt/backup")]
pub(crate) struct PointsArgs {
    /// Show the topics that had this name, including deleted ones
    topic: Option<TopicName>,
    #[command(flatten)]
    from: FromArg,
}

pub(super) async fn run(context: &Context, PointsArgs { topic, from }: PointsArgs) -> Result<(), Failure> {
    let context = context.with_timeout_default(SEARCH_TIMEOUT);
    let is_internal = topic.as_ref().is_some_and(TopicName::is_system);
    let topic = topic.filter(|_| !is_internal);
    let periods: Vec<RestorePeriod> = match from.from {
        Some(url) => offline::report("points", &url, topic.as_ref().map(ToString::to_string).as_deref()).await?,
        None => context.within("listing the points", context.connect().await?.restore_periods(topic.as_ref())).await?,
    };
    let (mut periods, unreadable): (Vec<_>, Vec<_>) = periods.into_iter().partition(|period| period.points > 0);
    if is_internal {
        warn("an internal topic is restored only with the whole cluster, so these are the cluster's points");
        periods.retain(|period| period.topic.is_none());
    }
    for why in unreadable.into_iter().filter_map(|period| period.damage) {
        warn(&format!("{why}; check archive.restore_from"));
    }
    if let Some(topic) = topic.filter(|_| periods.is_empty()) {
        return Err(Failure::message(format!(
            "the archive has no topic {topic}, it may have expired or have archive=false; omit the name to see the \
             deleted topics"
        )));
    }
    for damage in periods.iter().filter_map(|period| period.damage.as_ref()) {
        warn(&format!("{damage}; try other times with --dry-run"));
    }
    context.show(&PointsView::from(periods))
}

impl View for PointsView {
    fn text(&self) -> String {
        let table = |periods: &[PeriodView]| {
            let mut table = Columns::new(&["TOPIC", "ID", "FROM", "TO", "POINTS", "KIND", "NOTE"]).right(&[1, 4]);
            for period in periods {
                table.row([
                    period.topic.clone().unwrap_or_else(|| "(all)".to_owned()),
                    or_dash(period.topic_id),
                    moment::format(period.first_ms),
                    moment::format(period.last_ms),
                    period.points.to_string(),
                    if period.damage.is_some() {
                        "damaged"
                    } else if period.whole {
                        "whole"
                    } else {
                        "partial"
                    }
                    .to_owned(),
                    if period.ended { "deleted or opted out" } else { "" }.to_owned(),
                ]);
            }
            format!("{}\n{}", periods[0].location, table.text())
        };
        match self.periods.chunk_by(|a, b| a.location == b.location).map(table).collect::<Vec<_>>() {
            none if none.is_empty() => "the archive has no points".to_owned(),
            tables => tables.join("\n\n"),
        }
    }
}
