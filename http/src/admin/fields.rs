//! JSON request bodies with validated field names. `Content-Type` is ignored, because curl sends a form type by
//! default.

use std::marker::PhantomData;

use axum::extract::{FromRequest, Request};
use quorate_cluster_config::{decode_text, parse_size};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use utoipa::{
    PartialSchema,
    openapi::{RefOr, Schema},
};

use crate::{Shared, caller::body_budget, problem::Problem, records::receive};

/// Enough to name all partitions of a topic.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The fields of a request body. Each is a property of the OpenAPI schema of `T`.
#[derive(Debug)]
pub(super) struct Fields<T> {
    given: Map<String, Value>,
    of: PhantomData<fn() -> T>,
}

impl<T: PartialSchema> FromRequest<Shared> for Fields<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, shared: &Shared) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let too_large =
            || Problem::too_large(format!("the body exceeds {BODY_BYTES_MAX} bytes: send a smaller request"));
        let budget = body_budget(&parts, shared)?;
        let received = receive(&budget, &parts.headers, body, BODY_BYTES_MAX, too_large).await?;
        Self::read(&received.bytes)
    }
}

impl<T: PartialSchema> Fields<T> {
    /// Parses a body. An empty body and `null` count as an empty object.
    pub(super) fn read(body: &[u8]) -> Result<Self, Problem> {
        let body =
            decode_text(body).map_err(|error| Problem::malformed(format!("the body is not valid JSON: {error}")))?;
        let given: Map<String, Value> = match body.as_bytes().trim_ascii() {
            [] | b"null" => Map::new(),
            text => serde_json::from_slice(text).map_err(|error| {
                let example = known::<T>().into_iter().next().unwrap_or_default();
                Problem::malformed(format!("the body is not a JSON object such as {{\"{example}\": …}}: {error}"))
            })?,
        };
        let known = known::<T>();
        let known: Vec<&str> = known.iter().map(String::as_str).collect();
        match given.keys().find(|name| !known.contains(&name.as_str())) {
            Some(name) => Err(Problem::malformed(quorate_views::unknown_name("field", name, &known))),
            None => Ok(Self { given, of: PhantomData }),
        }
    }

    /// The names of the fields that are given.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.given.keys().map(String::as_str)
    }

    /// Removes a field, and returns its value if it is given.
    pub(super) fn take(&mut self, name: &str) -> Option<Value> {
        self.given.remove(name)
    }

    /// Returns a copy in which the named size, such as `64MiB`, is converted to bytes.
    pub(super) fn in_bytes(&self, name: &str) -> Result<Self, Problem> {
        let mut given = self.given.clone();
        if let Some(value @ Value::String(_)) = given.get_mut(name) {
            let size = value.as_str().and_then(parse_size).ok_or_else(|| {
                Problem::malformed(format!(
                    "{name} is {value}, which is not a valid size: use a value such as \"256MiB\""
                ))
            })?;
            *value = size.into();
        }
        Ok(Self { given, of: PhantomData })
    }

    /// Deserializes the fields. Every field of `V` must be optional.
    pub(super) fn parsed<V: DeserializeOwned>(&self) -> Result<V, Problem> {
        // Deserialize each field separately, so that an error can name it.
        for (name, value) in &self.given {
            let alone = Map::from_iter([(name.clone(), value.clone())]);
            V::deserialize(Value::Object(alone)).map_err(|error| Problem::malformed(format!("{name}: {error}")))?;
        }
        V::deserialize(Value::Object(self.given.clone())).map_err(|error| Problem::malformed(error.to_string()))
    }
}

fn known<T: PartialSchema>() -> Vec<String> {
    match T::schema() {
        RefOr::T(Schema::Object(object)) => object.properties.keys().cloned().collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde::Deserialize;
    use utoipa::ToSchema;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize, ToSchema)]
    #[serde(default)]
    struct Change {
        partitions: Option<u32>,
        name: Option<String>,
    }

    fn read(body: &str) -> Result<Change, Problem> {
        Fields::<Change>::read(body.as_bytes())?.parsed()
    }

    #[test]
    fn fields_are_optional_but_must_be_known() {
        assert_eq!(read(" "), Ok(Change::default()));
        assert_eq!(read("{\"partitions\": 4}\n"), Ok(Change { partitions: Some(4), name: None }));
        let why = |body| read(body).unwrap_err().detail;
        assert!(why("{\"partition\": 4}").contains("unknown field partition: did you mean partitions?"));
        assert!(why("{\"partitions\": \"four\"}").starts_with("partitions: invalid type"));
        assert!(why("partitions=4").starts_with("the body is not a JSON object"));
        assert!(why("[4]").starts_with("the body is not a JSON object"));
    }
}
