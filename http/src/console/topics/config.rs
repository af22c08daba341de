//! Topic settings as form fields, in command-line notation: `7d`, `10GiB`, `unlimited`.

use maud::{Markup, html};
use quorate::TopicConfig;
use serde_json::{Map, Value};

use crate::console::{display::lasting, fields::Fields};

/// The name, label and hint of each field.
const FIELDS: [(&str, &str, &str); 4] = [
    (
        "partitions",
        "Partitions",
        "Records are ordered within a partition. The number can be increased later, but not decreased.",
    ),
    ("replication_factor", "Replication factor", "3 replicas tolerate the loss of one node, 5 the loss of two."),
    ("retention_time", "Retention time", "For example 7d, 36h or unlimited."),
    (
        "retention_bytes",
        "Retention size",
        "Each partition keeps at least this much, on every replica. For example 10GiB, 500MB or unlimited.",
    ),
];

/// Returns the submitted settings. Missing fields keep their previous values.
pub(super) fn read(fields: &Fields, before: &TopicConfig) -> Result<TopicConfig, String> {
    let mut settings = written(before);
    for (name, words, _) in FIELDS {
        let Some(text) = fields.raw(name).map(str::trim) else { continue };
        // An untouched field must not revert a concurrent change.
        if fields.raw(&was(name)).map(str::trim) == Some(text) {
            continue;
        }
        let value = match settings.get(name) {
            Some(Value::Number(_)) => {
                let number: u32 = text.parse().map_err(|_| format!("{words}: enter a number such as 3"))?;
                Value::from(number)
            }
            _ => Value::from(text),
        };
        let alone = Value::Object(Map::from_iter([(name.to_owned(), value.clone())]));
        serde_json::from_value::<TopicConfig>(alone).map_err(|error| format!("{words}: {error}"))?;
        settings.insert(name.to_owned(), value);
    }
    let config: TopicConfig = serde_json::from_value(Value::Object(settings)).map_err(|error| error.to_string())?;
    config.validate().map_err(|error| error.to_string())?;
    Ok(config)
}

/// Renders the fields with the submitted values, or else the current ones.
pub(super) fn inputs(fields: &Fields, config: &TopicConfig) -> Markup {
    let settings = written(config);
    html! {
        @for (name, words, hint) in FIELDS {
            @let is_number = matches!(settings.get(name), Some(Value::Number(_)));
            label {
                span { (words) }
                input name=(name) value=(fields.raw(name).unwrap_or(&shown(&settings, name))) required
                    inputmode=[is_number.then_some("numeric")] autocomplete="off" spellcheck="false";
                small { (hint) }
            }
        }
    }
}

/// Renders the original values as hidden fields, for [`read`].
pub(super) fn as_they_were(fields: &Fields, config: &TopicConfig) -> Markup {
    let settings = written(config);
    html! {
        @for (name, ..) in FIELDS {
            input type="hidden" name=(was(name)) value=(fields.raw(&was(name)).unwrap_or(&shown(&settings, name)));
        }
    }
}

fn was(name: &str) -> String {
    format!("was_{name}")
}

fn shown(settings: &Map<String, Value>, name: &str) -> String {
    let value = settings.get(name);
    value.map_or_else(String::new, |value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

fn written(config: &TopicConfig) -> Map<String, Value> {
    match serde_json::to_value(config) {
        Ok(Value::Object(settings)) => settings,
        _ => Map::new(),
    }
}

/// Formats the retention time. 36 hours are not rounded to a day.
pub(super) fn kept(config: &TopicConfig) -> String {
    let Some(time) = config.retention_time else { return "unlimited".to_owned() };
    match time.as_secs() / 3_600 {
        hours if hours > 24 && !hours.is_multiple_of(24) => format!("{} {} h", lasting(time), hours % 24),
        _ => lasting(time),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use super::*;

    fn sent(fields: &[(&str, &str)]) -> Result<TopicConfig, String> {
        read(&Fields::posted(fields), &TopicConfig::default())
    }

    #[test]
    fn a_form_has_the_notation_of_the_command_line() {
        let config =
            sent(&[("partitions", " 12 "), ("retention_time", "36h"), ("retention_bytes", "unlimited")]).unwrap();
        let expected = TopicConfig {
            partitions: 12,
            retention_time: Some(Duration::from_secs(36 * 3_600)),
            retention_bytes: None,
            ..TopicConfig::default()
        };
        assert_eq!(config, expected);
        let inputs = inputs(&Fields::default(), &config).into_string();
        assert!(inputs.contains("value=\"12\"") && inputs.contains("value=\"unlimited\""), "{inputs}");
        assert_eq!((kept(&config), kept(&TopicConfig::default())), ("1 day 12 h".to_owned(), "7 days".to_owned()));
    }

    #[test]
    fn what_nobody_touched_stays_as_it_is() {
        let config = sent(&[
            ("partitions", "3"),
            ("was_partitions", "2"),
            ("retention_time", "1h"),
            ("was_retention_time", "1h"),
        ]);
        let expected = TopicConfig { partitions: 3, ..TopicConfig::default() };
        assert_eq!(config, Ok(expected));
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (name, text, part) in [
            ("partitions", "many", "Partitions: enter a number"),
            ("partitions", "0", "partitions is 0, but must be between"),
            ("retention_time", "7", "Retention time: invalid value"),
            ("retention_bytes", "much", "Retention size: invalid value"),
        ] {
            let error = sent(&[(name, text)]).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
