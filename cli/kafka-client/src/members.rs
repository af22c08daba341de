//! The members of a group. Each kind of group has its own request, and is unknown to the others.

use std::collections::BTreeSet;

use bytes::Buf;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ConsumerGroupDescribeGroup, ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeGroupsResponseGroup,
        DescribeGroupsResponseMember, ListGroupsRequest,
    },
};

use crate::{ByGroup, Error, connection::Endpoint, error::check, pool::Pool};

/// The members of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// The number of members. It is 1 for an active group that cannot be described.
    pub count: usize,
    /// The topics that they subscribe to or are assigned, or `None` if those are unknown, as during a rebalance.
    pub topics: Option<BTreeSet<String>>,
}

impl Members {
    fn none() -> Self {
        Self { count: 0, topics: Some(BTreeSet::new()) }
    }
}

pub(crate) async fn describe(
    pool: &Pool,
    coordinator: Endpoint,
    groups: Vec<String>,
) -> Result<ByGroup<Members>, Error> {
    let mut results = ByGroup::new();
    let left = |results: &ByGroup<Members>| -> Vec<String> {
        groups.iter().filter(|group| !results.contains_key(*group)).cloned().collect()
    };
    let request = DescribeGroupsRequest { groups: groups.clone(), ..Default::default() };
    for found in pool.send(&coordinator, &request).await?.groups {
        results.extend(of_classic_group(&found).transpose().map(|members| (found.group_id, members)));
    }
    let request = ConsumerGroupDescribeRequest { group_ids: left(&results), ..Default::default() };
    if !request.group_ids.is_empty() {
        let described = match pool.send(&coordinator, &request).await {
            Err(Error::Unsupported { .. }) => Vec::new(),
            response => response?.groups,
        };
        for found in described {
            results.extend(of_consumer_group(&found).transpose().map(|members| (found.group_id, members)));
        }
    }
    let undescribed = left(&results);
    if !undescribed.is_empty() {
        let listed = pool.send(&coordinator, &ListGroupsRequest::default()).await?;
        check(listed.error_code, "the groups")?;
        for group in undescribed {
            let found = listed.groups.iter().find(|found| found.group_id == group);
            let members = match found.map(|found| found.group_state.as_str()) {
                // A broker that lists no states has only classic groups.
                None | Some("" | "Empty" | "Dead") => Members::none(),
                Some(_) => Members { count: 1, topics: None },
            };
            results.insert(group, Ok(members));
        }
    }
    Ok(results)
}

fn of_classic_group(found: &DescribeGroupsResponseGroup) -> Result<Option<Members>, Error> {
    if found.error_code == ErrorCode::GROUP_ID_NOT_FOUND {
        return Ok(None);
    }
    check(found.error_code, format_args!("group {}", found.group_id))?;
    if found.members.is_empty() {
        return Ok((found.group_state == "Empty").then(Members::none));
    }
    let topics: Option<Vec<_>> = found.members.iter().map(topics_of).collect();
    let topics = topics.filter(|_| found.protocol_type == "consumer");
    Ok(Some(Members { count: found.members.len(), topics: topics.map(|all| all.into_iter().flatten().collect()) }))
}

fn of_consumer_group(found: &ConsumerGroupDescribeGroup) -> Result<Option<Members>, Error> {
    // Kafka does not describe a group that reads a topic which the user may not describe.
    let undescribed =
        [ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNSUPPORTED_VERSION, ErrorCode::TOPIC_AUTHORIZATION_FAILED];
    if undescribed.contains(&found.error_code) {
        return Ok(None);
    }
    check(found.error_code, format_args!("group {}", found.group_id))?;
    let mut topics = BTreeSet::new();
    let mut has_pattern = false;
    for member in &found.members {
        let assigned = member.assignment.topic_partitions.iter().chain(&member.target_assignment.topic_partitions);
        topics.extend(assigned.map(|topic| &topic.topic_name).chain(&member.subscribed_topic_names).cloned());
        has_pattern |= member.subscribed_topic_regex.as_ref().is_some_and(|pattern| !pattern.is_empty());
    }
    // Only a settled assignment shows what a pattern matches.
    let is_known = !has_pattern || found.group_state == "Stable";
    Ok(Some(Members { count: found.members.len(), topics: is_known.then_some(topics) }))
}

/// Returns the subscribed and assigned topics of a classic consumer. Its subscription is empty during a rebalance.
fn topics_of(member: &DescribeGroupsResponseMember) -> Option<Vec<String>> {
    let mut topics = parse_topics(&member.member_metadata, false)?;
    if !member.member_assignment.is_empty() {
        topics.extend(parse_topics(&member.member_assignment, true)?);
    }
    Some(topics)
}

/// Parses the beginning of a subscription or an assignment, which all versions share: the version and the topics.
fn parse_topics(mut bytes: &[u8], has_partitions: bool) -> Option<Vec<String>> {
    bytes.try_get_i16().ok()?;
    let mut topics = Vec::new();
    for _ in 0..bytes.try_get_u32().ok()? {
        let size = usize::from(bytes.try_get_u16().ok().filter(|size| *size > 0)?);
        topics.push(String::from_utf8_lossy(bytes.split_off(..size)?).into_owned());
        if has_partitions {
            let count = bytes.try_get_u32().ok()? as usize;
            bytes.split_off(..count.checked_mul(size_of::<i32>())?)?;
        }
    }
    Some(topics)
}
