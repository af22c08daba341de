//! Tests of the console's record, group and login pages, without a browser.

use std::{collections::BTreeSet, time::Duration};

use axum::http::StatusCode;
use quorate::{Name, PartitionId, Position, Record, TopicConfig, TopicName};

use super::support::{Answer, Api};

const ORDERS: &str = "/console/topics/shop:orders";

fn orders() -> TopicName {
    TopicName::parse("shop/orders").unwrap()
}

/// A cluster with a topic of so many partitions, and these records.
async fn with(partitions: u32, records: impl IntoIterator<Item = Record>) -> Api {
    let api = Api::start(1).await;
    let config = TopicConfig { partitions, replication_factor: 1, ..TopicConfig::default() };
    api.client.create_topic(&orders(), config).await.unwrap();
    let producer = api.client.producer(&orders()).build().await.unwrap();
    for record in records {
        drop(producer.send(record.into()).await.unwrap());
    }
    producer.flush().await.unwrap();
    api
}

fn numbered(count: usize) -> impl Iterator<Item = Record> {
    (0..count).map(|number| {
        let value = format!("{{\"order\":{number},\"state\":\"{}\"}}", if number % 50 == 7 { "Paid" } else { "new" });
        Record::new(value, 1_700_000_000_000 + number as i64 * 1_000).with_key(format!("order-{number}"))
    })
}

/// The records of a page, as partition and offset, in their order.
pub(crate) fn shown(page: &Answer) -> Vec<(u32, u64)> {
    assert_eq!(page.status, StatusCode::OK, "{}", page.text());
    let rows = page.text().split("<tr id=\"r").skip(1);
    let place = |row: &str| {
        let (partition, offset) = row.split('"').next()?.split_once('-')?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    rows.map(|row| place(row).unwrap()).collect()
}

/// Returns the target of the link with this text.
pub(crate) fn link(page: &Answer, words: &str) -> Option<String> {
    let (before, _) = page.text().split_once(&format!(">{words}</a>"))?;
    let (_, address) = before.rsplit_once("href=\"")?;
    Some(address.split('"').next()?.replace("&amp;", "&"))
}

async fn post(api: &Api, path: &str, fields: &str) -> Answer {
    let headers = [("content-type", "application/x-www-form-urlencoded"), ("origin", "http://localhost:7301")];
    api.call("POST", path, &headers, fields.to_owned()).await
}

/// The value of a hidden field.
pub(crate) fn hidden(page: &Answer, name: &str) -> String {
    let (_, value) = page.text().split_once(&format!("name=\"{name}\" value=\"")).expect(name);
    value.split('"').next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_listed_newest_first_and_each_of_them_once() {
    let api = with(3, numbered(173)).await;
    let mut page = api.get(ORDERS).await;
    assert!(page.text().contains("The newest records") && page.text().contains("order-172"), "{}", page.text());
    let mut all = shown(&page);
    assert_eq!(all.len(), 50);
    while let Some(older) = link(&page, "Older") {
        page = api.get(&older).await;
        all.extend(shown(&page));
    }
    assert_eq!((all.len(), all.iter().collect::<BTreeSet<_>>().len()), (173, 173));

    // A forward scan returns the same records in reverse order.
    let mut page = api.get(&format!("{ORDERS}?q=2023-11-14")).await;
    let mut forth = shown(&page);
    while let Some(newer) = link(&page, "Newer") {
        page = api.get(&newer).await;
        forth.extend(shown(&page));
    }
    all.reverse();
    assert_eq!(forth, all);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_search_line_finds_what_people_have_at_hand() {
    let api = with(3, numbered(173)).await;
    let found = async |line: &str| api.get(&format!("{ORDERS}?q={line}")).await;

    let by_offset = found("1%4020").await;
    assert_eq!(shown(&by_offset)[..2], [(1, 20), (1, 21)]);
    assert!(link(&by_offset, "Older").is_some());
    let by_offset: BTreeSet<_> = shown(&found("20").await).into_iter().collect();
    assert_eq!(by_offset, BTreeSet::from([(0, 20), (1, 20), (2, 20)]));
    let missing = found("1%40999").await;
    assert!(
        missing.status.is_client_error() && missing.text().contains("partition 1 contains offsets 0 to"),
        "{}",
        missing.text()
    );

    let by_key = found("key%3Aorder-17").await;
    assert_eq!(shown(&by_key).len(), 1);
    assert!(
        by_key.text().contains("only that one is searched") && by_key.text().contains("strong>1 found"),
        "{}",
        by_key.text()
    );
    let everywhere = api.get(&link(&by_key, "Search all 3").unwrap()).await;
    assert_eq!(shown(&everywhere), shown(&by_key));

    let by_text = found("paid").await;
    assert_eq!(shown(&by_text).len(), 4);
    assert!(by_text.text().contains("<mark>Paid</mark>"), "{}", by_text.text());
    assert!(by_text.text().contains("173 records scanned (complete)"), "{}", by_text.text());
    assert!(found("nowhere").await.text().contains("strong>0 found"));
    assert!(found("%40yesterday").await.text().contains("is not a valid time"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_goes_from_small_records_to_large_ones() {
    let large = (0..200).map(|number| Record::new(format!("number {number}: {}", "x".repeat(50_000)), number));
    let api = with(1, large.chain((200..260).map(|time| Record::new("small", time)))).await;
    let mut page = api.get(&format!("{ORDERS}?q=number")).await;
    let mut found = shown(&page);
    while let Some(next) = link(&page, "Continue") {
        page = api.get(&next).await;
        found.extend(shown(&page));
    }
    assert!(found.into_iter().eq((0..200).rev().map(|offset| (0, offset))));
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_records_are_nothing_but_text() {
    let values = [
        "<img src=x onerror=alert(1)>",
        "</script><script>alert(1)</script>",
        "abc\u{202e}cba",
        "nul\0",
        "http://evil.example/",
    ];
    let mut records: Vec<Record> = values.iter().map(|value| Record::new(*value, 0).with_key(*value)).collect();
    records.push(Record::new(vec![0xff, 0x00, 0x1b], i64::MAX));
    let api = with(1, records).await;
    let mut pages = vec![api.get(ORDERS).await, api.get(&format!("{ORDERS}?q=%3Cimg+src")).await];
    for offset in 0..=values.len() {
        for form in ["", "?as=text", "?as=json", "?as=hex&all"] {
            pages.push(api.get(&format!("{ORDERS}/records/0/{offset}{form}")).await);
        }
    }
    for page in pages {
        let text = page.text();
        assert_eq!(page.status, StatusCode::OK, "{text}");
        assert!(!text.contains("<img") && !text.contains("<script>") && !text.contains("href=\"http"), "{text}");
        assert!(!text.contains(['\0', '\u{202e}', '\x1b']), "{text}");
    }
    let newest = api.get(ORDERS).await;
    for sign in ["U+202E", "␀", "ff 00 1b"] {
        assert!(newest.text().contains(sign), "{sign} is missing in {}", newest.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_values_are_shown_in_part() {
    let json = |bytes: usize| format!("[{}0.10]", "1.0,".repeat(bytes / 4));
    let api = with(1, [Record::new(json(100 << 10), 0), Record::new(json(1_000 << 10), 0)]).await;
    let first = api.get(&format!("{ORDERS}/records/0/0")).await;
    assert!(first.text().len() < 40_000 && !first.text().contains("0.10"));
    let all = api.get(&link(&first, "Show all 100 KiB").unwrap()).await;
    assert!(all.text().contains("0.10\n]"), "the end is missing");
    for address in ["", "?all"] {
        let larger = api.get(&format!("{ORDERS}/records/0/1{address}")).await;
        assert!(larger.text().contains("too large to show") && larger.text().len() < 4 << 20);
    }
    assert!(api.get(ORDERS).await.text().len() < 40_000);
    assert_eq!(api.get(&format!("{ORDERS}/records/0/2")).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_written_by_a_form() {
    let api = with(2, []).await;
    let write = format!("{ORDERS}/write");
    assert!(api.get(ORDERS).await.text().contains(&write));
    let wrong = post(&api, &write, "value=kept&partition=2").await;
    assert!(
        wrong.text().contains("enter a number between 0 and 1") && wrong.text().contains("kept"),
        "{}",
        wrong.text()
    );
    let written = post(&api, &write, "value=one%0D%0Atwo&key=k&headers=trace%3A+ab12&partition=1").await;
    assert_eq!(
        (written.status, written.header("location")),
        (StatusCode::SEE_OTHER, &*format!("{ORDERS}/records/1/0"))
    );
    let page = api.get(written.header("location")).await;
    for part in ["one\ntwo", "trace", "ab12", "curl '"] {
        assert!(page.text().contains(part), "{part} is missing in {}", page.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_on_exactly_where_its_page_says() {
    let api = with(2, numbered(100)).await;
    let billing = Name::parse("billing").unwrap();
    let topic = api.client.topic(&orders()).await.unwrap();
    let id = |index| PartitionId { topic: topic.id, index };
    let ends = api.client.consumer(&orders()).from(Position::Last).build().await.unwrap().end_offsets().await.unwrap();
    api.client.reset_group(&billing, &[(id(0), Some(ends[&0])), (id(1), Some(ends[&1]))]).await.unwrap();
    let groups = api.get("/console/groups").await;
    assert!(groups.text().contains("billing") && groups.text().contains("no members"), "{}", groups.text());

    let reset = "/console/groups/billing/reset";
    assert!(api.get(&format!("{reset}?topic=shop/orders&to=frist")).await.text().contains("enter first, last"));
    let asked = api.get(&format!("{reset}?topic=shop/orders&to=first")).await;
    for end in ends.values() {
        assert!(asked.text().contains(&format!("rereads {end}")), "{}", asked.text());
    }
    let fields = |page: &Answer, name: &str| {
        let [topic, offsets, seen] = ["topic", "offsets", "confirm_seen"].map(|name| hidden(page, name));
        format!("topic={topic}&offsets={offsets}&confirm_seen={seen}&confirm_name={name}")
    };
    assert!(post(&api, reset, &fields(&asked, "biling")).await.status.is_client_error());
    // After a concurrent reset, the page is shown again with the new current offsets.
    api.client.reset_group(&billing, &[(id(0), Some(3))]).await.unwrap();
    let again = post(&api, reset, &fields(&asked, "billing")).await;
    assert_eq!(again.status, StatusCode::CONFLICT, "{}", again.text());
    assert!(again.text().contains("rereads 3"), "{}", again.text());
    assert_eq!(post(&api, reset, &fields(&again, "billing")).await.status, StatusCode::SEE_OTHER);
    let committed = api.client.group(&billing).await.unwrap().committed;
    assert!(committed.iter().all(|(_, committed)| committed.offset == 0), "{committed:?}");

    let page = api.get("/console/groups/billing").await;
    assert!(page.text().contains("100 records"), "{}", page.text());
    let delete = "/console/groups/billing/delete";
    let seen = hidden(&api.get(delete).await, "confirm_seen");
    assert_eq!(
        post(&api, delete, &format!("confirm_name=billing&confirm_seen={seen}")).await.status,
        StatusCode::SEE_OTHER
    );
    assert_eq!(api.get("/console/groups/billing").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_groups_shows_a_reset_and_a_deletion_at_once() {
    let api = with(2, numbered(10)).await;
    let topic = api.client.topic(&orders()).await.unwrap().id;
    let offsets = [(PartitionId { topic, index: 0 }, Some(0))];
    api.client.reset_group(&Name::parse("billing").unwrap(), &offsets).await.unwrap();
    let lists_partitions = async |count: u32| {
        let page = api.get("/console/groups").await;
        assert!(page.text().contains(&format!(">{count}</td></tr>")), "{}", page.text());
    };
    lists_partitions(1).await;

    let reset = "/console/groups/billing/reset";
    let asked = api.get(&format!("{reset}?topic=shop/orders&to=first")).await;
    let [topic, offsets, seen] = ["topic", "offsets", "confirm_seen"].map(|name| hidden(&asked, name));
    let fields = format!("topic={topic}&offsets={offsets}&confirm_seen={seen}&confirm_name=billing");
    assert_eq!(post(&api, reset, &fields).await.status, StatusCode::SEE_OTHER);
    lists_partitions(2).await;

    let delete = "/console/groups/billing/delete";
    let fields = format!("confirm_name=billing&confirm_seen={}", hidden(&api.get(delete).await, "confirm_seen"));
    assert_eq!(post(&api, delete, &fields).await.status, StatusCode::SEE_OTHER);
    let page = api.get("/console/groups").await;
    assert!(page.text().contains("No consumer group"), "{}", page.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_falls_behind_stands_first_and_grows() {
    let api = with(1, numbered(10)).await;
    let topic = api.client.topic(&orders()).await.unwrap().id;
    for (name, offset) in [("ahead", 8), ("behind", 2)] {
        let offsets = [(PartitionId { topic, index: 0 }, Some(offset))];
        api.client.reset_group(&Name::parse(name).unwrap(), &offsets).await.unwrap();
    }
    let producer = api.client.producer(&orders()).build().await.unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    loop {
        producer.send(Record::new("more", 0).into()).await.unwrap().await.unwrap();
        let page = api.get("/console/groups").await;
        let text = page.text();
        if text.contains("growing") && text.find("group-behind") < text.find("group-ahead") {
            break;
        }
        assert!(tokio::time::Instant::now() < deadline, "{text}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_logs_in_and_returns_to_its_page() {
    let api = Api::start(1).await;
    let page = api.get("/console/groups?from=0").await;
    let login = link(&page, "Log in").unwrap();
    let to = hidden(&api.get(&login).await, "to");
    assert_eq!(to, "/console/groups?from=0");
    let wrong = post(&api, "/console/login", "name=anna&secret=guess&to=/console/nodes").await;
    assert_eq!((wrong.status, wrong.header("set-cookie")), (StatusCode::UNAUTHORIZED, ""));
    assert!(wrong.text().contains("value=\"anna\"") && !wrong.text().contains("guess"), "{}", wrong.text());

    let done = post(&api, "/console/login", "name=anna&secret=hush&to=/console/nodes").await;
    assert_eq!((done.status, done.header("location")), (StatusCode::SEE_OTHER, "/console/nodes"));
    let cookie = done.header("set-cookie");
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Lax"), "{cookie}");
    let cookie = cookie.split(';').next().unwrap();
    let page = api.call("GET", "/console", &[("cookie", cookie)], String::new()).await;
    assert!(page.text().contains("anna") && page.text().contains("Log out"), "{}", page.text());
    let elsewhere = post(&api, "/console/login", "name=anna&secret=hush&to=//evil.example").await;
    assert_eq!(elsewhere.header("location"), "/console");
    assert!(post(&api, "/console/logout", "").await.header("set-cookie").contains("Max-Age=0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_by_time_uses_the_time_that_is_shown() {
    let january = 1_704_067_200_000;
    let june = 1_717_200_000_000;
    let api = with(1, [january, june, january, june + 1].map(|time| Record::new("imported", time))).await;
    let search = format!("{ORDERS}?q=2024-06-01+00:00:00.000+UTC");
    let page = api.get(&search).await;
    assert_eq!(shown(&page), [(0, 1), (0, 3)]);
    assert_eq!(shown(&api.get(&link(&page, "Older").unwrap()).await), [(0, 0)]);
    assert_eq!(shown(&api.get(&format!("{search}&by=arrival")).await).len(), 4);
}
