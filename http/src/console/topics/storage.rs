//! The sizes of a tiered topic on disk and in the archive, on the Partitions tab.

use maud::{Markup, html};
use quorate::{Client, PartitionInfo, TopicInfo, TopicOptions};
use quorate_views::storage;

use crate::console::display::{number, size};

/// Renders nothing unless the topic is tiered.
pub(super) async fn section(
    client: &Client,
    topic: &TopicInfo,
    options: &TopicOptions,
    partitions: &[PartitionInfo],
) -> Markup {
    if !options.is_tiered() {
        return html! {};
    }
    let views = storage(client, topic.id, partitions).await;
    let unknown = || "unknown".to_owned();
    html! {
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
    }
}
