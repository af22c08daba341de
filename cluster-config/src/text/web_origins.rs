//! A list of origins of web pages: an array in TOML, `https://a,https://b` everywhere else.

use serde::Deserializer;

use super::list;
use crate::WebOrigin;

/// Formats a list in the notation of the environment: `https://a,https://b`.
pub(crate) fn format(origins: &[WebOrigin]) -> String {
    origins.iter().map(WebOrigin::as_str).collect::<Vec<_>>().join(",")
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<WebOrigin>, D::Error> {
    let expected = "origins such as [\"https://shop.example\"] or \"https://shop.example,http://localhost:8080\"";
    list::deserialize(deserializer, expected, |text| {
        text.split(',').map(|origin| WebOrigin::parse(origin.trim())).collect::<Result<_, _>>()
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct Holder {
        #[serde(deserialize_with = "deserialize")]
        origins: Vec<WebOrigin>,
    }

    #[test]
    fn an_array_and_a_text_with_commas_are_the_same_list() {
        for text in ["origins = ['https://a.example', 'http://b']", "origins = 'https://a.example, http://b'"] {
            assert_eq!(format(&toml::from_str::<Holder>(text).unwrap().origins), "https://a.example,http://b");
        }
        let error = toml::from_str::<Holder>("origins = 'a.example'").err().unwrap();
        assert!(error.message().contains("\"a.example\" is not a valid origin"), "{error}");
    }
}
