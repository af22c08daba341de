//! The sizes of a tiered topic on disk and in the archive, on the Partitions tab.

use maud::{Markup, html};
use quorate::{Client, PartitionInfo, TopicInfo};
use quorate_views::storage;

use crate::{
    console::display::{number, size},
    problem::Problem,
};

/// Renders nothing unless the topic is tiered.
pub(super) async fn section(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionInfo],
) -> Result<Markup, Problem> {
    if !client.topic_options(topic).await?.is_tiered() {
        return Ok(html! {});
    }
    let views = storage(client, topic.id, partitions).await;
    let unknown = || "unknown".to_owned();
    Ok(html! {
        section {
            h2 { "Tiered storage" }
            div.scroll tabindex="0" {
                table {
                    caption { "Tiered storage" }
                    thead { tr { th scope="col" { "Partition" } @for name in ["Only in the archive", "On disk", "First offset on disk"] { th.n scope="col" { (name) } } } }
                    tbody {
                        @for view in views {
                            tr {
                                th scope="row" { (view.partition) }
                                td.n { (view.archived_bytes.map_or_else(unknown, size)) }
                                td.n { (size(view.local_bytes)) }
                                td.n { (view.local_start_offset.map_or_else(unknown, number)) }
                            }
                        }
                    }
                }
            }
        }
    })
}
