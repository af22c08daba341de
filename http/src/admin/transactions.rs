//! Open transactions, and the offsets at which they hold readers back.

use std::time::{Duration, UNIX_EPOCH};

use axum::http::Uri;
use quorate_views::{OpenTransactionView, TransactionView, milliseconds, open_transactions};

use super::{Line, path_params::OfTopic};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
};

const TIMEOUT: Duration = Duration::from_secs(5);

/// List the unfinished transactions
#[utoipa::path(
    get,
    path = "/v1/transactions",
    operation_id = "list_transactions",
    tag = "cluster",
    responses(
        (status = 200, description = "Those that the user may see", body = Vec<TransactionView>),
    ),
)]
pub(super) async fn list(caller: Caller, uri: Uri) -> Result<Line<Vec<TransactionView>>, Problem> {
    Query::read(&uri, &[])?;
    let open = caller.client.unfinished_transactions().await?;
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Ok(Line(open.iter().map(|info| TransactionView::new(info, milliseconds(now).cast_signed())).collect()))
}

/// List the transactions that hold back the readers of a topic
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/transactions",
    operation_id = "topic_transactions",
    tag = "topics",
    params(OfTopic),
    responses(
        (status = 200, description = "Those in the partitions whose leaders respond", body = Vec<OpenTransactionView>),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn of_topic(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<Vec<OpenTransactionView>>, Problem> {
    Query::read(&uri, &[])?;
    let topic = caller.client.topic(&topic.name()?).await?;
    Ok(Line(open_transactions(&caller.client, &topic, &topic.partitions, TIMEOUT).await))
}
