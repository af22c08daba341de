//! A deserializer that generates values, and records the types that are requested from it.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer, MapAccess, SeqAccess,
    VariantAccess, Visitor, value::Error,
};

/// The strings that are tried in turn: a name and an address.
const STRINGS: [&str; 2] = ["a", "a:1"];

type Names = &'static [&'static str];
/// The positions of the variants and fields that lead to a value.
type Path = Vec<usize>;

#[derive(Default)]
struct Tracer {
    lines: BTreeSet<String>,
    path: Path,
    /// The number of values that each enum has had, and its number of variants.
    enums: BTreeMap<Path, (usize, usize)>,
    /// The index in [`STRINGS`] of each string.
    strings: BTreeMap<Path, usize>,
    last_string: Path,
    last_number: u8,
    last_type: String,
}

/// Generates values until each enum has had each variant. Returns the layout and the values.
pub(crate) fn explore<T: DeserializeOwned>() -> (BTreeSet<String>, Vec<T>) {
    let mut tracer = Tracer::default();
    let mut values = Vec::new();
    while values.is_empty() || tracer.enums.values().any(|(visits, variants)| visits < variants) {
        let enums = tracer.enums.clone();
        tracer.path = Path::new();
        tracer.last_number = 0;
        match T::deserialize(&mut tracer) {
            Ok(value) => values.push(value),
            Err(error) => {
                let index = tracer.strings.entry(tracer.last_string.clone()).or_default();
                *index += 1;
                assert!(*index < STRINGS.len(), "cannot generate the value at {:?}: {error}", tracer.path);
                tracer.enums = enums;
            }
        }
    }
    (tracer.lines, values)
}

impl Tracer {
    /// Visits a sequence, and also returns the types of its elements.
    fn sequence<'de, V: Visitor<'de>>(&mut self, count: usize, visitor: V) -> Result<(V::Value, Vec<String>), Error> {
        let mut elements = Elements { tracer: self, count, types: Vec::new() };
        Ok((visitor.visit_seq(&mut elements)?, elements.types))
    }

    fn define<T>(&mut self, name: &str, body: &str, value: T) -> Result<T, Error> {
        self.lines.insert(format!("{name}{body}"));
        self.typed(name, value)
    }

    fn typed<T>(&mut self, name: &str, value: T) -> Result<T, Error> {
        name.clone_into(&mut self.last_type);
        Ok(value)
    }
}

macro_rules! numbers {
    ($($method:ident $type:literal)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.last_number = self.last_number % 127 + 1;
            self.typed($type, visitor.visit_u8(self.last_number)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Tracer {
    type Error = Error;

    numbers! {
        deserialize_u8 "u8" deserialize_u16 "u16" deserialize_u32 "u32" deserialize_u64 "u64" deserialize_u128 "u128"
        deserialize_i8 "i8" deserialize_i16 "i16" deserialize_i32 "i32" deserialize_i64 "i64"
    }

    serde::forward_to_deserialize_any! { f32 f64 char str bytes unit unit_struct tuple_struct identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("the tracer does not support this kind of type"))
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.typed("bool", visitor.visit_bool(true)?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.last_string.clone_from(&self.path);
        self.typed("String", visitor.visit_str(STRINGS[self.strings.get(&self.path).copied().unwrap_or(0)])?)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.typed("Vec<u8>", visitor.visit_bytes(&[])?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let value = visitor.visit_some(&mut *self)?;
        self.typed(&format!("Option<{}>", self.last_type), value)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let (value, types) = self.sequence(1, visitor)?;
        self.typed(&format!("Vec<{}>", types.concat()), value)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        let (value, types) = self.sequence(count, visitor)?;
        let is_array = count > 1 && types.iter().all(|name| *name == types[0]);
        self.typed(
            &if is_array { format!("[{}; {count}]", types[0]) } else { format!("({})", types.join(", ")) },
            value,
        )
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut elements = Elements { tracer: self, count: 2, types: Vec::new() };
        let value = visitor.visit_map(&mut elements)?;
        let types = elements.types;
        self.typed(&format!("Map<{}>", types.join(", ")), value)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        let value = visitor.visit_newtype_struct(&mut *self)?;
        self.define(name, &format!("({})", self.last_type), value)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        Variant { tracer: self, index: 0, name: name.to_owned() }.struct_variant(fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (visits, count) = self.enums.entry(self.path.clone()).or_insert((0, variants.len()));
        let index = *visits % *count;
        *visits += 1;
        self.path.push(index);
        let variant = Variant { tracer: self, index, name: format!("{name} {index:02} {}", variants[index]) };
        let value = visitor.visit_enum(variant)?;
        self.path.pop();
        self.typed(name, value)
    }
}

/// The fields of a struct or a tuple, one element of a list, or one key and value of a map.
struct Elements<'a> {
    tracer: &'a mut Tracer,
    count: usize,
    types: Vec<String>,
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        (self.types.len() < self.count).then(|| self.next_value_seed(seed)).transpose()
    }
}

impl<'de> MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.tracer.path.push(self.types.len());
        let value = seed.deserialize(&mut *self.tracer)?;
        self.tracer.path.pop();
        self.types.push(self.tracer.last_type.clone());
        Ok(value)
    }
}

/// The chosen variant of an enum, or a struct.
struct Variant<'a> {
    tracer: &'a mut Tracer,
    index: usize,
    name: String,
}

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(self.index.into_deserializer())?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.tracer.define(&self.name, "", ())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        let value = seed.deserialize(&mut *self.tracer)?;
        self.tracer.define(&self.name, &format!("({})", self.tracer.last_type), value)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        let (value, types) = self.tracer.sequence(count, visitor)?;
        self.tracer.define(&self.name, &format!("({})", types.join(", ")), value)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Error> {
        let (value, types) = self.tracer.sequence(fields.len(), visitor)?;
        assert_eq!(types.len(), fields.len(), "{}: the tracer does not support aliases", self.name);
        let fields: Vec<_> = fields.iter().zip(types).map(|(field, name)| format!("{field}: {name}")).collect();
        self.tracer.define(&self.name, &format!(" {{ {} }}", fields.join(", ")), value)
    }
}
