//! Additional listeners: an array of tables in TOML, `outside=0.0.0.0:7102 advertise=localhost:7102,…` elsewhere.

use std::fmt;

use serde::{Deserializer, de};

use crate::node::ListenerConfig;
use crate::{Address, AddressError, Name, NameError};

/// An error from parsing a list of listeners.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ListenersTextError {
    #[error("{0:?} is not a valid listener: use NAME=HOST:PORT, then optionally advertise=HOST:PORT and stream=NAME")]
    Listener(String),
    #[error(
        "{word:?} after the listener {name} is neither advertise=HOST:PORT nor stream=NAME: separate listeners by \
         commas"
    )]
    Word { name: Name, word: String },
    #[error("the listener {name} has {key} more than once: keep one of them")]
    Repeated { name: Name, key: &'static str },
    #[error("{0}")]
    Name(#[from] NameError),
    #[error("{0}")]
    Address(#[from] AddressError),
}

/// Formats a list in the notation of the environment.
pub(crate) fn format(listeners: &[ListenerConfig]) -> String {
    let one = |listener: &ListenerConfig| {
        let ListenerConfig { name, listen, advertise, stream } = listener;
        let mut text = format!("{name}={listen}");
        text.extend(advertise.iter().map(|address| format!(" advertise={address}")));
        text.extend(stream.iter().map(|stream| format!(" stream={stream}")));
        text
    };
    listeners.iter().map(one).collect::<Vec<_>>().join(",")
}

/// Parses a list of at least one listener.
pub(crate) fn parse(text: &str) -> Result<Vec<ListenerConfig>, ListenersTextError> {
    text.split(',').map(parse_one).collect()
}

fn parse_one(text: &str) -> Result<ListenerConfig, ListenersTextError> {
    let mut words = text.split_whitespace();
    let first = words.next().and_then(|word| word.split_once('='));
    let (name, listen) = first.ok_or_else(|| ListenersTextError::Listener(text.trim().to_owned()))?;
    let name = Name::parse(name)?;
    let mut listener = ListenerConfig { name, listen: Address::parse(listen)?, advertise: None, stream: None };
    for word in words {
        let (key, is_repeated) = match word.split_once('=') {
            Some(("advertise", address)) => {
                ("advertise", listener.advertise.replace(Address::parse(address)?).is_some())
            }
            Some(("stream", stream)) => ("stream", listener.stream.replace(Name::parse(stream)?).is_some()),
            _ => return Err(ListenersTextError::Word { name: listener.name, word: word.to_owned() }),
        };
        if is_repeated {
            return Err(ListenersTextError::Repeated { name: listener.name, key });
        }
    }
    Ok(listener)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ListenerConfig>, D::Error> {
    deserializer.deserialize_any(ListenersVisitor)
}

struct ListenersVisitor;

impl<'de> de::Visitor<'de> for ListenersVisitor {
    type Value = Vec<ListenerConfig>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .write_str("listeners such as \"outside=0.0.0.0:7102 advertise=localhost:7102\", or tables [[listeners]]")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        parse(text).map_err(E::custom)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut listeners = Vec::new();
        while let Some(listener) = elements.next_element()? {
            listeners.push(listener);
        }
        Ok(listeners)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only the error is looked at")]
    struct Holder {
        #[serde(deserialize_with = "deserialize")]
        listeners: Vec<ListenerConfig>,
    }

    #[test]
    fn what_is_written_is_read_back() {
        for text in [
            "outside=0.0.0.0:7102 advertise=localhost:7102",
            "a=[::1]:1,b=c:2 stream=shop,advertise=d:3 advertise=e:4 stream=default",
        ] {
            assert_eq!(format(&parse(text).unwrap()), text);
        }
        assert_eq!(parse(" a=b:1   stream=s , c=d:2 ").unwrap(), parse("a=b:1 stream=s,c=d:2").unwrap());
    }

    #[test]
    fn each_mistake_is_told_in_a_line() {
        for (text, expected) in [
            (
                "",
                "\"\" is not a valid listener: use NAME=HOST:PORT, then optionally advertise=HOST:PORT and stream=NAME",
            ),
            ("0.0.0.0:7102", "\"0.0.0.0:7102\" is not a valid listener: use NAME=HOST:PORT, then "),
            ("a=b:1,", "\"\" is not a valid listener: "),
            ("=b:1", "a name must not be empty: "),
            ("a=b:0", "\"b:0\" is not a valid address, the port must be a number between 1 and 65535: "),
            ("a=b", "\"b\" is not a valid address, the port is missing: "),
            ("a=b:1 advertise=", "\"\" is not a valid address, the port is missing: "),
            (
                "a=b:1 c=d:2",
                "\"c=d:2\" after the listener a is neither advertise=HOST:PORT nor stream=NAME: separate listeners by \
                 commas",
            ),
            ("a=b:1 stream=s stream=t", "the listener a has stream more than once: keep one of them"),
        ] {
            let found = parse(text).unwrap_err().to_string();
            assert!(found.starts_with(expected) && !found.contains('\n'), "{text:?}: {found}");
        }
    }

    #[test]
    fn a_table_has_the_same_keys_and_no_others() {
        let error = |text: &str| toml::from_str::<Holder>(text).err().unwrap().message().to_owned();
        assert!(error("[[listeners]]\nname = 'a'").contains("missing field `listen`"));
        assert!(error("[[listeners]]\nname = 'a'\nlisten = 'a:1'\nport = 2").contains("unknown field `port`"));
        assert!(error("listeners = 1").contains("expected listeners such as \"outside=0.0.0.0:7102"));
    }
}
