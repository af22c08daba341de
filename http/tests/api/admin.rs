//! Tests of the admin API: topics, groups, nodes and the cluster.

use std::time::Duration;

use quorate::{CommitMode, Name, Position, Record, TopicName};
use serde_json::{Value, json};

use crate::support::{Answer, Api, until};

/// A generous timeout.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until the response is as expected.
async fn wait_for_json(api: &Api, path: &str, what: &str, is_good: impl Fn(&Value) -> bool) -> Value {
    until(what, async || {
        let answer = api.get(path).await;
        if answer.status == 200 && is_good(&answer.json()) {
            return Ok(answer.json());
        }
        Err(format!("{path} responds with {}: {}", answer.status, answer.text()))
    })
    .await
}

/// Asserts that an error has this status and contains this text.
#[track_caller]
fn assert_refused(answer: &Answer, status: u16, words: &str) {
    let problem = answer.json();
    assert_eq!((answer.status.as_u16(), problem["status"].as_u64()), (status, Some(status.into())), "{problem}");
    assert_eq!(answer.header("content-type"), "application/problem+json");
    assert!(problem["detail"].as_str().unwrap().contains(words), "{problem}");
}

async fn append(api: &Api, topic: &str, records: usize) {
    let producer = api.client.producer(&TopicName::parse(topic).unwrap()).build().await.unwrap();
    for number in 0..records {
        drop(producer.send(Record::new(number.to_string(), 0).into()).await.unwrap());
    }
    producer.flush().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_creates_a_topic_with_one_line_and_finds_out_the_rest() {
    let api = Api::start(1).await;
    let steps = api.get("/").await;
    assert!(steps.text().contains("\ncurl -X PUT 'localhost:7301/v1/topics/orders'\n"), "{}", steps.text());
    let browser = api.call("GET", "/", &[("accept", "text/html,*/*")], "").await;
    assert_eq!((browser.status.as_u16(), browser.header("location")), (303, "/console"));

    let created = api.call("PUT", "/v1/topics/orders", &[], "").await;
    assert_eq!(created.status, 201, "{}", created.text());
    assert_eq!(created.text().lines().count(), 1);
    let view = created.json();
    assert_eq!((&view["partitions"], &view["replication_factor"]), (&json!(1), &json!(1)));
    let again = api.call("PUT", "/v1/topics/orders", &[], "").await;
    assert_eq!((again.status.as_u16(), again.json()), (200, view));
    let other = api.call("PUT", "/v1/topics/orders", &[], r#"{"partitions": 2}"#).await;
    assert_refused(&other, 409, "change it with PATCH");

    let described = api.get("/v1/topics/orders").await.json();
    assert_eq!(described["partitions"][0]["replicas"][0]["role"], "leader", "{described}");
    let health = wait_for_json(&api, "/v1/health", "the cluster is healthy", |health| health["healthy"] == true).await;
    assert!(health["summary"].as_str().unwrap().starts_with("The cluster is healthy: 1 node is up, and"), "{health}");
    assert_eq!(api.get("/v1/cluster").await.json()["nodes_up"], 1);
    assert_eq!(api.get("/v1/tasks").await.json()["moves"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_changed_trimmed_listed_and_deleted() {
    let api = Api::start(1).await;
    for topic in ["a", "shop:orders", "shop%2Freturns", "z"] {
        let body = r#"{"retention_time": "36h", "retention_bytes": "unlimited"}"#;
        let created = api.call("PUT", &format!("/v1/topics/{topic}"), &[], body).await;
        assert_eq!(created.status, 201, "{}", created.text());
        assert_eq!(
            (&created.json()["retention_time_ms"], &created.json()["retention_bytes"]),
            (&json!(129_600_000), &json!(null))
        );
    }
    let mut names = Vec::new();
    let mut next = "/v1/topics?limit=3".to_owned();
    while !next.is_empty() {
        let page = api.get(&next).await;
        names.extend(page.json().as_array().unwrap().iter().map(|topic| topic["name"].as_str().unwrap().to_owned()));
        let link = page.header("link").strip_prefix('<').and_then(|link| link.strip_suffix(">; rel=\"next\""));
        next = link.unwrap_or_default().to_owned();
    }
    names.sort();
    assert_eq!(names, ["a", "shop/orders", "shop/returns", "z"]);

    let path = "/v1/topics/shop:orders";
    let altered = api.call("PATCH", path, &[], r#"{"partitions": 3, "retention_bytes": "1GiB"}"#).await.json();
    assert_eq!((&altered["partitions"], &altered["retention_bytes"]), (&json!(3), &json!(1 << 30)));
    assert_eq!(altered["retention_time_ms"], 129_600_000, "what is not given stays");
    assert_refused(&api.call("PATCH", path, &[], r#"{"partitions": 1}"#).await, 400, "partition");
    assert_refused(&api.call("PATCH", path, &[], r#"{"segment_bytes": "1KiB"}"#).await, 400, "segment_bytes");
    assert_refused(&api.call("PATCH", path, &[], "{}").await, 400, "no settings to change");

    append(&api, "a", 5).await;
    let trim = |before: &'static str| api.call("POST", "/v1/topics/a/partitions/0/trim", &[], before);
    assert_eq!(trim(r#"{"before": 2}"#).await.json()["log_start_offset"], 2);
    assert_eq!(trim(r#"{"before": "@-1d"}"#).await.json()["log_start_offset"], 2, "all came later");
    assert_refused(&trim(r#"{"before": 9}"#).await, 400, "use an offset up to 5");
    assert_refused(&trim(r#"{"before": "@2999-01-01T00:00:00Z"}"#).await, 400, "in the future");

    assert_eq!(api.call("DELETE", "/v1/topics/a", &[], "").await.json(), json!({"deleted": "a"}));
    assert_refused(&api.get("/v1/topics/a").await, 404, "a");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_shown_with_its_lag_and_sent_elsewhere() {
    let api = Api::start(1).await;
    assert_eq!(api.call("PUT", "/v1/topics/orders", &[], "").await.status, 201);
    append(&api, "orders", 10).await;
    let group = Name::parse("billing").unwrap();
    let topic = TopicName::parse("orders").unwrap();
    let building = api.client.group_consumer(&group, [topic]).from(Position::First).commit_mode(CommitMode::Manual);
    let mut consumer = building.build().await.unwrap();
    let mut read = 0;
    while read < 10 {
        read += consumer.poll(TIMEOUT).await.unwrap().len();
    }
    consumer.commit().await.unwrap();
    let path = "/v1/groups/billing/offsets";
    let to = |to: &str| json!({"topic": "orders", "to": to}).to_string();
    assert_refused(&api.call("PUT", path, &[], to("first")).await, 409, "member");
    consumer.close().await.unwrap();

    let reset = api.call("PUT", path, &[], to("4")).await.json();
    assert_eq!(reset["partitions"], json!([{"partition": 0, "before": 10, "now": 4}]));
    assert_refused(&api.call("PUT", path, &[], to("11")).await, 400, "between 0 and 10");
    assert_refused(
        &api.call("PUT", path, &[], r#"{"to": "first"}"#).await,
        400,
        "the fields topic and to are required",
    );
    let group = api.get("/v1/groups/billing").await.json();
    assert_eq!(
        (&group["partitions"][0]["committed"], &group["partitions"][0]["lag"]),
        (&json!(4), &json!(6)),
        "{group}"
    );
    let groups = wait_for_json(&api, "/v1/groups", "the group reports its lag", |groups| groups[0]["lag"] == 6).await;
    assert_eq!((&groups[0]["name"], &groups[0]["state"]), (&json!("billing"), &json!("empty")));
    assert_eq!(api.get("/v1/groups?after=billing").await.json(), json!([]));

    assert_eq!(api.call("DELETE", "/v1/groups/billing", &[], "").await.json(), json!({"group": "billing"}));
    assert_refused(&api.get("/v1/groups/billing").await, 404, "billing");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_drained_and_what_harms_is_refused() {
    let api = Api::start(3).await;
    let replicas = |answer: Answer| answer.json()["replication_factor"].as_u64();
    assert_eq!(replicas(api.call("PUT", "/v1/topics/orders", &[], "").await), Some(3));
    let drained = api.call("POST", "/v1/nodes/2/drain", &[], "").await.json();
    assert_eq!((&drained["node"], &drained["drained"]), (&json!(2), &json!(true)));
    wait_for_json(&api, "/v1/nodes", "the node is drained", |nodes| {
        nodes[1]["drained"] == true && nodes[1]["leaders"] == 0
    })
    .await;
    assert_eq!(api.call("POST", "/v1/nodes/2/undrain", &[], "").await.json()["drained"], false);
    assert!(api.get("/v1/nodes?keys").await.json()[0].get("key").is_some());

    assert_refused(&api.call("DELETE", "/v1/nodes/2", &[], "").await, 409, "");
    assert_refused(&api.call("DELETE", "/v1/nodes/2?dead&cancel", &[], "").await, 400, "mutually exclusive");
    assert_refused(&api.call("POST", "/v1/nodes/9/drain", &[], "").await, 404, "9");
    assert_refused(&api.call("POST", "/v1/nodes", &[], "").await, 400, "peer_address");
    assert_eq!(api.call("POST", "/v1/rebalance", &[], "").await.status, 200);
    assert_eq!(api.call("DELETE", "/v1/rebalance", &[], "").await.json()["cancelled"], 0);

    let recover = "/v1/topics/orders/partitions/0/recover";
    assert_refused(&api.call("POST", recover, &[], "").await, 400, "/v1/topics/orders/outlook");
    let well = api.call("POST", recover, &[], r#"{"accept_data_loss": true}"#).await.json();
    assert_eq!((&well["recovered"], &well["partitions"][0]["state"]), (&json!(false), &json!("healthy")));
    assert_eq!(api.get("/v1/topics/orders/outlook").await.json()["partitions"][0]["state"], "healthy");
}

#[tokio::test(flavor = "multi_thread")]
async fn basic_is_offered_except_to_browsers_and_unencrypted_remote_clients() {
    let api = Api::start(1).await;
    let schemes = |headers: &axum::http::HeaderMap| {
        let challenges = headers.get_all("www-authenticate").iter().map(|value| value.to_str().unwrap());
        challenges.map(|challenge| challenge.split(' ').next().unwrap()).collect::<Vec<_>>().join(" ")
    };
    for (header, expected) in [
        (("user-agent", "Wget/1.21.3"), "Basic Bearer"),
        (("user-agent", "Mozilla/5.0 (Windows NT 10.0; en-US) WindowsPowerShell/5.1"), "Basic Bearer"),
        (("user-agent", "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko)"), "Bearer"),
        (("sec-fetch-site", "same-origin"), "Bearer"),
    ] {
        assert_eq!(schemes(&api.call("POST", "/v1/session", &[header], "").await.headers), expected, "{header:?}");
    }
    for (is_encrypted, expected) in [(true, "Basic Bearer"), (false, "Bearer")] {
        let visitor = quorate_http::Visitor { from: ([192, 0, 2, 1], 50_000).into(), is_encrypted, certified: None };
        let request = axum::http::Request::post("/v1/session").header("host", "localhost").extension(visitor);
        let request = request.body(axum::body::Body::empty()).unwrap();
        let response = tower::ServiceExt::oneshot(api.router.clone(), request).await.unwrap();
        assert_eq!(schemes(response.headers()), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_as_good_as_a_login() {
    let api = Api::start(1).await;
    assert_refused(&api.call("POST", "/v1/session", &[], "").await, 401, "curl -u");
    let rejected = api.call("POST", "/v1/session", &[("authorization", "Bearer anna:wrong")], "").await;
    assert_refused(&rejected, 401, "invalid user name or secret");
    let begun = api.call("POST", "/v1/session", &[("authorization", "Bearer anna:hush")], "").await;
    assert_eq!((begun.status.as_u16(), &begun.json()["login"]), (200, &json!("anna")));
    let cookie = begun.header("set-cookie").split(';').next().unwrap().to_owned();
    let renewed = api.call("POST", "/v1/session", &[("cookie", &cookie)], "").await;
    assert_refused(&renewed, 401, "curl -u");
    let ended = api.call("DELETE", "/v1/session", &[("cookie", &cookie)], "").await;
    assert_eq!(ended.status, 204);
    assert!(ended.header("set-cookie").starts_with("quorate=;"), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_not_understood_is_refused_by_name() {
    let api = Api::start(1).await;
    assert_refused(&api.get("/v1/topics?aftr=a").await, 400, "did you mean after?");
    assert_refused(&api.get("/v1/topics?limit=0").await, 400, "between 1 and 1000");
    assert_refused(&api.get("/v1/cluster?verbose").await, 400, "verbose");
    assert_refused(
        &api.call("PUT", "/v1/topics/orders", &[], r#"{"partition": 2}"#).await,
        400,
        "did you mean partitions?",
    );
    assert_refused(&api.call("PUT", "/v1/topics/orders", &[], "partitions=2").await, 400, "not a JSON object");
    assert_refused(&api.call("PUT", "/v1/topics/a%20b", &[], "").await, 400, "");
    assert_refused(&api.get("/v1/nonsense").await, 404, "/v1/openapi.json");
    let wrong = api.call("POST", "/v1/topics", &[], "").await;
    assert_refused(&wrong, 405, "does not support this method");
    assert_eq!(wrong.header("allow"), "GET,HEAD");
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_records_are_found_by_either_time_and_are_not_years_of_lag() {
    let api = crate::records::start(1, 1).await;
    let records = "/v1/topics/orders/records";
    let dump =
        [1_704_067_200_000_i64, 1_717_200_000_000].map(|time| json!({"value": "", "timestamp_ms": time}).to_string());
    assert_eq!(api.post(records, &[crate::records::NDJSON], dump.join("\n")).await.status, 200);
    for (query, count) in
        [("2024-06-01", 2), ("2024-06-01&by=timestamp", 1), ("2024-06-01+00:00:00.001+UTC&by=timestamp", 0)]
    {
        assert_eq!(api.get(&format!("{records}?from={query}")).await.text().lines().count(), count, "{query}");
    }
    assert_refused(&api.get(&format!("{records}?from=2024-06-01&by=time")).await, 400, "expected arrival");
    assert_refused(&api.get(&format!("{records}?by=timestamp")).await, 400, "omit by");

    let to = r#"{"topic": "orders", "to": "2024-06-01", "by": "timestamp"}"#;
    assert_eq!(api.call("PUT", "/v1/groups/billing/offsets", &[], to).await.json()["partitions"][0]["now"], 1);
    let lag = api.get("/v1/groups/billing").await.json()["partitions"][0].clone();
    assert!(lag["lag"] == 1 && lag["lag_ms"].as_u64().unwrap() < 86_400_000, "{lag}");
    let before = r#"{"before": "2024-06-01", "by": "timestamp"}"#;
    assert_eq!(api.post("/v1/topics/orders/partitions/0/trim", &[], before).await.json()["log_start_offset"], 1);
}
