//! A submitted search form. The page and the CSV download are both derived from it, so they have the same records.

use std::ops::RangeInclusive;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate::{PartitionIndex, TimeKind, TopicInfo, partition_of_key};
use quorate_cluster_config::moment;
use quorate_views::RecordLayout;

use super::{
    paths,
    search::{self, Search},
};
use crate::{
    console::fields::Fields,
    problem::Problem,
    records::{Criteria, Position, unknown_partition},
};

/// The parameters of the form, which every page of a search repeats.
const PARAMETERS: [&str; 9] = ["q", "by", "all", "where", "grep", "from", "until", "partition", "fields"];
/// The columns of a download, unless the form names others.
const CSV_COLUMNS: &str = "partition,offset,arrival_utc,timestamp_utc,key,value,headers";
/// The same while a leader may run a build that does not report arrival times.
const CSV_COLUMNS_DURING_UPGRADE: &str = "partition,offset,timestamp_utc,key,value,headers";

#[derive(Debug)]
pub(super) struct Request<'a> {
    fields: &'a Fields,
    /// The contents of the search box.
    pub(super) search: Search,
    pub(super) by: TimeKind,
    /// The only partition that is searched.
    pub(super) partition: Option<PartitionIndex>,
    pub(super) from: Option<Position>,
    pub(super) until: Option<Position>,
    pub(super) criteria: Criteria,
    pub(super) columns: Option<RecordLayout>,
}

impl<'a> Request<'a> {
    pub(super) fn read(topic: &TopicInfo, fields: &'a Fields, now_ms: i64) -> Result<Self, Problem> {
        let given = |name| Some(fields.get(name)).filter(|text| !text.is_empty());
        let search = search::parse(fields.get("q"), now_ms).map_err(Problem::malformed)?;
        let by = search::time_kind(fields).map_err(Problem::malformed)?;
        let position = |name| match given(name).map(str::parse).transpose().map_err(Problem::malformed)? {
            Some(Position::AtTime(ms, _)) => Ok::<_, Problem>(Some(Position::AtTime(ms, by))),
            other => Ok(other),
        };
        let from = position("from")?;
        let until = position("until")?;
        if from.is_some() && matches!(search, Search::Offset { .. } | Search::Time { .. }) {
            return Err(Problem::malformed("the search box and From both have a start position: clear one of them"));
        }
        let not_a_number = |_| Problem::malformed("the partition must be a number: clear it to search all partitions");
        let asked = given("partition").map(str::parse).transpose().map_err(not_a_number)?;
        if let Some(partition) = asked.filter(|partition| *partition >= topic.config.partitions) {
            return Err(unknown_partition(topic, partition));
        }
        let partition = match &search {
            Search::Offset { partition: Some(partition), .. } => Some(*partition),
            Search::Key(key) if asked.is_none() && fields.raw("all").is_none() => {
                Some(partition_of_key(key.as_bytes(), topic.config.partitions))
            }
            _ => asked,
        };
        let lines = fields.get("where").lines().map(str::trim).filter(|line| !line.is_empty());
        let mut criteria = Criteria {
            text: None,
            regex: fields.raw("grep").filter(|regex| !regex.is_empty()).map(str::to_owned),
            conditions: lines.map(str::to_owned).collect(),
        };
        match &search {
            Search::Text(text) => criteria.text = Some(text.clone()),
            Search::Condition(condition) => criteria.conditions.push(condition.clone()),
            _ => {}
        }
        let columns = given("fields").map(|list| RecordLayout::new(Some(list), false));
        let columns = columns.transpose().map_err(Problem::malformed)?;
        let request = Self { fields, search, by, partition, from, until, criteria, columns };
        if request.is_reversed() {
            return Err(Problem::malformed("Until is before the start, so there is nothing to search: swap them"));
        }
        Ok(request)
    }

    /// The first position, from either input.
    fn start(&self) -> Option<Position> {
        match self.search {
            Search::Offset { offset, .. } => Some(Position::Offset(offset)),
            Search::Time { ms } => Some(Position::AtTime(ms, self.by)),
            _ => self.from.clone(),
        }
    }

    fn is_reversed(&self) -> bool {
        match (self.start(), &self.until) {
            (Some(Position::Offset(from)), Some(Position::Offset(until))) => *until < from,
            (Some(Position::AtTime(from, _)), Some(Position::AtTime(until, _))) => *until < from,
            _ => false,
        }
    }

    pub(super) fn key(&self) -> Option<&str> {
        if let Search::Key(key) = &self.search { Some(key) } else { None }
    }

    /// Returns true if a key is searched in its own partition, which may have an index.
    pub(super) fn is_in_partition_of_key(&self) -> bool {
        self.key().is_some() && self.fields.raw("all").is_none() && self.fields.get("partition").is_empty()
    }

    /// Returns true if the page shows one offset of several partitions.
    pub(super) fn is_one_offset(&self, topic: &TopicInfo) -> bool {
        matches!(self.search, Search::Offset { .. }) && self.partition.is_none() && topic.config.partitions > 1
    }

    pub(super) fn has_criteria(&self) -> bool {
        self.criteria != Criteria::default()
    }

    /// Returns true if it may take several pages to find a record.
    pub(super) fn is_search(&self) -> bool {
        self.has_criteria() || self.key().is_some() || self.timestamps(true).is_some()
    }

    /// Returns true if the form has more than a start position.
    pub(super) fn is_narrowed(&self) -> bool {
        self.is_search() || self.columns.is_some() || self.partition.is_some()
    }

    /// Timestamps may be out of order, so their range is a filter. Older pages go back beyond a time in the search box.
    pub(super) fn timestamps(&self, is_older_page: bool) -> Option<RangeInclusive<i64>> {
        let timestamp = |position| match position {
            Some(Position::AtTime(ms, TimeKind::Timestamp)) => Some(ms),
            _ => None,
        };
        let first = timestamp(if is_older_page { self.from.clone() } else { self.start() });
        let last = timestamp(self.until.clone()).map(|end| end.saturating_sub(1));
        first.or(last).map(|_| first.unwrap_or(i64::MIN)..=last.unwrap_or(i64::MAX))
    }

    /// Returns the query of another page of this search.
    pub(super) fn query(&self, more: &[(&str, &str)]) -> String {
        let given = self.fields.iter().filter(|(name, value)| *name == "all" || !value.is_empty());
        encoded(given.filter(|(name, _)| PARAMETERS.contains(name)).chain(more.iter().copied()))
    }

    /// Returns the URL of the same search in the API, as CSV.
    pub(super) fn csv_url(&self, topic: &TopicInfo, has_arrival_times: bool) -> String {
        let default_columns = if has_arrival_times { CSV_COLUMNS } else { CSV_COLUMNS_DURING_UPGRADE };
        let Criteria { text, regex, conditions } = self.criteria.clone();
        let columns = Some(self.fields.get("fields")).filter(|list| !list.is_empty()).unwrap_or(default_columns);
        let mut parameters = vec![("format", "csv".to_owned()), ("fields", columns.to_owned())];
        parameters.extend(text.map(|text| ("text", text)));
        parameters.extend(regex.map(|regex| ("grep", regex)));
        parameters.extend(conditions.into_iter().map(|condition| ("where", condition)));
        parameters.extend(self.key().map(|key| ("where", format!("key={}", serde_json::Value::from(key)))));
        parameters.extend(self.partition.map(|partition| ("partition", partition.to_string())));
        let start = self.start();
        if let Some(Position::AtTime(ms, TimeKind::Timestamp)) = start {
            parameters.push(("where", format!("timestamp_ms>={ms}")));
        }
        for (name, position) in [("from", &start), ("until", &self.until)] {
            match position {
                Some(Position::AtTime(ms, _)) => parameters.push((name, moment::format(*ms))),
                Some(Position::Offset(offset)) => parameters.push((name, offset.to_string())),
                Some(_) => parameters.push((name, self.fields.get(name).to_owned())),
                None => {}
            }
        }
        if [&start, &self.until].iter().any(|position| matches!(position, Some(Position::AtTime(..)))) {
            parameters.push(("by", self.by.to_string()));
        }
        let query = encoded(parameters.iter().map(|(name, value)| (*name, value.as_str())));
        format!("{}/records?{query}", paths::api(&topic.name))
    }
}

fn encoded<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let pairs = parameters.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)));
    pairs.collect::<Vec<_>>().join("&")
}
