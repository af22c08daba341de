//! The backup of topics that a Kafka client deletes.

use std::{fs, path::Path, time::Duration};

use quorate::{ArchiveRequest, Record, RestoreRequest, RestoreTopicRequest};
use quorate_kafka_protocol::{ErrorCode, messages::DeleteTopicsRequest};
use quorate_node::{Build, Levels};

use crate::server::Server;

#[tokio::test(flavor = "multi_thread")]
async fn deleted_topics_are_complete_in_a_format_that_all_nodes_can_read() {
    for (level, format) in [(11, 1), (12, 2), (13, 3)] {
        let archive = tempfile::tempdir().unwrap();
        let hour = Duration::from_secs(3_600);
        let build = Build { levels: Levels { min: 1, max: level }, ..Build::default() };
        let url = archive.path().display().to_string();
        let server = Server::built(build, |config| config.archive.url = Some(url)).await;
        let sdk = server.sdk().await;
        let mut client = server.with_topic("orders", 1).await;
        let status = sdk.archive(ArchiveRequest::Enable { interval: hour, keep: hour }).await.unwrap();
        let orders = "orders".parse().unwrap();
        assert!(sdk.back_up_before_deletion(&orders).await.unwrap());
        sdk.append(&orders).records([Record::new("last", 1)]).await.unwrap();

        let topic_names = ["unknown", "orders"].map(str::to_owned).to_vec();
        let request = DeleteTopicsRequest { topic_names, timeout_ms: 30_000, ..DeleteTopicsRequest::default() };
        let codes: Vec<_> = client.call(5, &request).await.responses.iter().map(|topic| topic.error_code).collect();
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        assert_eq!(codes, [unknown, ErrorCode::NONE]);
        let mut request = RestoreRequest::from(RestoreTopicRequest::new(orders.clone()));
        request.is_dry_run = true;
        assert_eq!(sdk.restore(request).await.unwrap().topics, [(orders, vec![1])]);

        server.stop().await;
        let points = fs::read_dir(Path::new(&status.location.unwrap()).join("points")).unwrap();
        assert_eq!(points.map(|point| fs::read(point.unwrap().path()).unwrap()[7]).max(), Some(format));
    }
}
