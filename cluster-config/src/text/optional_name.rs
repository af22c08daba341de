//! An optional name. An empty string means none, because container templates set variables even when they have no
//! value.

use serde::{Deserialize, Deserializer, de};

use crate::Name;

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Name>, D::Error> {
    if !deserializer.is_human_readable() {
        return Option::deserialize(deserializer);
    }
    let text = Option::<String>::deserialize(deserializer)?;
    text.filter(|text| !text.is_empty()).map(|text| Name::parse(&text)).transpose().map_err(de::Error::custom)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[derive(Deserialize)]
    struct Holder {
        #[serde(default, deserialize_with = "deserialize")]
        rack: Option<Name>,
    }

    #[test]
    fn an_empty_name_is_none() {
        let read = |text: &str| toml::from_str::<Holder>(text).map(|holder| holder.rack.map(|name| name.to_string()));
        assert_eq!((read("").unwrap(), read("rack = ''").unwrap()), (None, None));
        assert_eq!(read("rack = 'cellar'").unwrap().as_deref(), Some("cellar"));
        assert!(read("rack = ' '").is_err() && read("rack = 'a b'").is_err());
    }
}
