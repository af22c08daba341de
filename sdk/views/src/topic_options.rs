//! The options of a topic, and the warning about its retention.

use std::collections::BTreeMap;

use quorate::{TopicConfig, TopicName, TopicOptions, limits, topic_options::RETENTION_BYTES};
use serde::Serialize;
use utoipa::ToSchema;

/// The value that an option has for a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct OptionView {
    /// The name of the option, which is that of the topic config in Kafka.
    pub name: &'static str,
    /// Its value.
    pub value: String,
    /// The value that it has after a reset.
    pub default: String,
    /// True if the value was set for this topic.
    pub is_set: bool,
    /// `implemented`; `accepted` if it is only stored; or `rejected` if only the default can be set.
    pub class: &'static str,
    /// What it does.
    pub description: &'static str,
}

impl OptionView {
    /// Returns all options of a topic, including those that are not set.
    #[must_use]
    pub fn all(config: &TopicConfig, options: &TopicOptions) -> Vec<Self> {
        let views = options.values(config).map(|value| Self {
            name: value.option.name,
            value: value.value,
            default: value.default,
            is_set: value.is_set,
            class: value.option.class.name(),
            description: value.option.description,
        });
        views.collect()
    }
}

pub(crate) fn by_name(options: &TopicOptions) -> BTreeMap<String, String> {
    options.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns a warning if a topic has an unlimited retention time, but still deletes records because of a size limit that
/// nobody chose.
#[must_use]
pub fn size_limit_warning(name: &TopicName, config: &TopicConfig, options: &TopicOptions) -> Option<String> {
    let default = match *name == TopicName::audit() {
        true => limits::AUDIT_RETENTION_BYTES_DEFAULT,
        false => limits::RETENTION_BYTES_DEFAULT,
    };
    let is_default = config.retention_bytes == Some(default) && options.get(RETENTION_BYTES).is_none();
    (config.retention_time.is_none() && is_default && !options.follows_source_retention()).then(|| {
        format!(
            "topic {name} has an unlimited retention time, but the default size limit still deletes the oldest records \
             of a partition beyond {} GiB; to keep all records, set the retention size to unlimited",
            default >> 30
        )
    })
}
