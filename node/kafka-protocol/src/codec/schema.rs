//! A macro that generates message structs from field tables, which resemble Kafka's own schemas.

/// Defines structs by their fields, in the order in which they are sent:
///
/// ```text
/// name: type = default, since 3, until 5, null since 4, tag 0;
/// ```
///
/// The clauses after the type are optional, and their versions are inclusive. Without `since` and `until` all versions
/// have the field, without `null since` an `Option` may be null in all of them. Fields with a tag come last, by their
/// tags. When a version lacks a field, it has its default.
macro_rules! schema {
    ($(
        $(#[$attribute:meta])*
        $name:ident {$(
            $(#[$field_attribute:meta])*
            $field:ident: $type:ty $(= $default:expr)?
            $(, since $since:literal)? $(, until $until:literal)? $(, null since $null:literal)? $(, tag $tag:literal)?;
        )*}
    )*) => {$(
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {$(
            $(#[$field_attribute])*
            #[doc = concat!("" $(, "Since version ", $since, ". ")? $(, "Up to version ", $until, ". ")?)]
            pub $field: $type,
        )*}

        #[expect(non_upper_case_globals, reason = "each row has the name of its field")]
        impl $name {$(
            const $field: $crate::codec::Row = $crate::codec::Row::new(
                stringify!($field), &[$($since)?], &[$($until)?], &[$($null)?], &[$($tag)?],
            );
        )*}

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $crate::codec::default!($($default)?),)* }
            }
        }

        impl $crate::codec::Value for $name {
            fn read(from: &mut $crate::codec::Reader) -> Result<Self, $crate::Problem> {
                let mut value = Self::default();
                $(from.field(&Self::$field, &mut value.$field)?;)*
                for _ in 0..from.tag_count()? {
                    let mut tagged = from.tagged()?;
                    $(from.tagged_field(&Self::$field, &mut tagged, &mut value.$field)?;)*
                }
                Ok(value)
            }

            fn write(&self, to: &mut $crate::codec::Writer) -> Result<(), $crate::Problem> {
                $(to.field(&Self::$field, &self.$field)?;)*
                if let Some(count) = to.tag_count() {
                    let default = Self::default();
                    $(to.tagged_field(&Self::$field, count, &self.$field, &default.$field)?;)*
                }
                Ok(())
            }

            fn size_min(format: $crate::codec::Format) -> usize {
                usize::from(format.is_flexible) $(+ Self::$field.size_min::<$type>(format))*
            }

            fn set_throttle_time(&mut self, ms: i32) {
                $(if stringify!($field) == "throttle_time_ms" {
                    // The field has this type in all messages.
                    let field: &mut dyn std::any::Any = &mut self.$field;
                    field.downcast_mut::<i32>().into_iter().for_each(|field| *field = ms);
                })*
            }

            #[cfg(test)]
            fn any(choices: &mut $crate::tests::Choices) -> Self {
                Self { $($field: <$type>::any(choices),)* }
            }
        }

        impl $crate::codec::Nullable for $name {
            fn read_nullable(from: &mut $crate::codec::Reader) -> Result<Option<Self>, $crate::Problem> {
                from.mark()?.then(|| $crate::codec::Value::read(from)).transpose()
            }

            fn write_nullable(value: Option<&Self>, to: &mut $crate::codec::Writer) -> Result<(), $crate::Problem> {
                to.mark(value.is_some());
                value.map_or(Ok(()), |value| $crate::codec::Value::write(value, to))
            }
        }
    )*};
}

macro_rules! default {
    () => {
        Default::default()
    };
    ($default:expr) => {
        $default
    };
}

pub(crate) use {default, schema};
