//! The field types and their wire encodings.

use bytes::Bytes;

use super::{Format, Reader, Writer};
use crate::{ErrorCode, Problem, Records};

/// A type of a field.
pub trait Value: Sized + PartialEq {
    /// Reads a value.
    fn read(from: &mut Reader) -> Result<Self, Problem>;

    /// Writes the value.
    fn write(&self, to: &mut Writer) -> Result<(), Problem>;

    /// The minimum encoded size of a value, in bytes; at least 1.
    fn size_min(format: Format) -> usize;

    /// Returns true if this is null.
    fn is_null(&self) -> bool {
        false
    }

    /// Writes an empty value instead of null.
    fn write_present(&self, to: &mut Writer) -> Result<(), Problem> {
        self.write(to)
    }

    /// Sets the field `throttle_time_ms` of a message that has one.
    fn set_throttle_time(&mut self, _: i32) {}

    /// An arbitrary value, for tests.
    #[cfg(test)]
    fn any(choices: &mut crate::tests::Choices) -> Self;
}

/// A type that has an encoding for null.
pub trait Nullable: Value + Default {
    /// Reads a value or null.
    fn read_nullable(from: &mut Reader) -> Result<Option<Self>, Problem>;

    /// Writes a value or null.
    fn write_nullable(value: Option<&Self>, to: &mut Writer) -> Result<(), Problem>;
}

impl<T: Nullable> Value for Option<T> {
    fn read(from: &mut Reader) -> Result<Self, Problem> {
        T::read_nullable(from)
    }

    fn write(&self, to: &mut Writer) -> Result<(), Problem> {
        T::write_nullable(self.as_ref(), to)
    }

    fn size_min(_: Format) -> usize {
        1
    }

    fn is_null(&self) -> bool {
        self.is_none()
    }

    fn write_present(&self, to: &mut Writer) -> Result<(), Problem> {
        match self {
            Some(value) => value.write(to),
            None => T::default().write(to),
        }
    }

    #[cfg(test)]
    fn any(choices: &mut crate::tests::Choices) -> Self {
        choices.flag().then(|| T::any(choices))
    }
}

macro_rules! numbers {
    ($($type:ty)*) => {$(
        impl Value for $type {
            fn read(from: &mut Reader) -> Result<Self, Problem> {
                from.array().map(Self::from_be_bytes)
            }

            fn write(&self, to: &mut Writer) -> Result<(), Problem> {
                to.raw(&self.to_be_bytes());
                Ok(())
            }

            fn size_min(_: Format) -> usize {
                size_of::<Self>()
            }

            #[cfg(test)]
            fn any(choices: &mut crate::tests::Choices) -> Self {
                choices.number() as Self
            }
        }
    )*};
}

// A UUID is a `u128`.
numbers!(i8 i16 u16 i32 i64 u128);

impl Value for bool {
    fn read(from: &mut Reader) -> Result<Self, Problem> {
        from.array().map(|[byte]| byte != 0)
    }

    fn write(&self, to: &mut Writer) -> Result<(), Problem> {
        i8::from(*self).write(to)
    }

    fn size_min(_: Format) -> usize {
        1
    }

    #[cfg(test)]
    fn any(choices: &mut crate::tests::Choices) -> Self {
        choices.flag()
    }
}

impl Value for ErrorCode {
    fn read(from: &mut Reader) -> Result<Self, Problem> {
        i16::read(from).map(Self)
    }

    fn write(&self, to: &mut Writer) -> Result<(), Problem> {
        self.0.write(to)
    }

    fn size_min(format: Format) -> usize {
        i16::size_min(format)
    }

    #[cfg(test)]
    fn any(choices: &mut crate::tests::Choices) -> Self {
        Self(i16::any(choices))
    }
}

/// Types with a length before them, in which null has a value of its own.
macro_rules! with_length {
    ($(($($generic:tt)*) $type:ty, size_min $classic:literal, any $any:expr;)*) => {$(
        impl<$($generic)*> Value for $type {
            fn read(from: &mut Reader) -> Result<Self, Problem> {
                Self::read_nullable(from)?.ok_or(Problem::Null)
            }

            fn write(&self, to: &mut Writer) -> Result<(), Problem> {
                Self::write_nullable(Some(self), to)
            }

            fn size_min(format: Format) -> usize {
                if format.is_flexible { 1 } else { $classic }
            }

            #[cfg(test)]
            fn any(choices: &mut crate::tests::Choices) -> Self {
                $any(choices)
            }
        }
    )*};
}

with_length! {
    () String, size_min 2, any crate::tests::Choices::text;
    () Bytes, size_min 4, any |choices: &mut crate::tests::Choices| choices.text().into();
    () Records, size_min 4, any |choices: &mut crate::tests::Choices| Bytes::any(choices).into();
    (T: Value) Vec<T>, size_min 4, any |choices: &mut crate::tests::Choices| choices.many(T::any);
}

impl Nullable for String {
    fn read_nullable(from: &mut Reader) -> Result<Option<Self>, Problem> {
        from.text_length()?.map(|size| from.text(size)).transpose()
    }

    fn write_nullable(value: Option<&Self>, to: &mut Writer) -> Result<(), Problem> {
        to.text_length(value.map(Self::len))?;
        to.raw(value.map_or(&[], |value| value.as_bytes()));
        Ok(())
    }
}

impl Nullable for Bytes {
    fn read_nullable(from: &mut Reader) -> Result<Option<Self>, Problem> {
        from.length()?.map(|size| from.bytes(size)).transpose()
    }

    fn write_nullable(value: Option<&Self>, to: &mut Writer) -> Result<(), Problem> {
        to.length(value.map(Self::len))?;
        to.raw(value.map_or(&[], |value| value));
        Ok(())
    }
}

impl Nullable for Records {
    fn read_nullable(from: &mut Reader) -> Result<Option<Self>, Problem> {
        Ok(Bytes::read_nullable(from)?.map(Self::from))
    }

    fn write_nullable(value: Option<&Self>, to: &mut Writer) -> Result<(), Problem> {
        to.length(value.map(Self::len))?;
        value.into_iter().for_each(|records| to.records(records));
        Ok(())
    }
}

impl<T: Value> Nullable for Vec<T> {
    fn read_nullable(from: &mut Reader) -> Result<Option<Self>, Problem> {
        let Some(count) = from.length()? else { return Ok(None) };
        from.claim::<T>(count)?;
        let mut elements = Self::with_capacity(count);
        for _ in 0..count {
            elements.push(T::read(from)?);
        }
        Ok(Some(elements))
    }

    fn write_nullable(value: Option<&Self>, to: &mut Writer) -> Result<(), Problem> {
        to.length(value.map(Self::len))?;
        value.into_iter().flatten().try_for_each(|element| element.write(to))
    }
}
