//! Floating-point fields.

use std::fmt;

use crate::Problem;
use crate::codec::{Format, Reader, Value, Writer};

/// A 64-bit floating-point number. Equality is bitwise, so that messages can be compared.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Float64(u64);

impl From<f64> for Float64 {
    fn from(number: f64) -> Self {
        Self(number.to_bits())
    }
}

impl From<Float64> for f64 {
    fn from(Float64(bits): Float64) -> Self {
        Self::from_bits(bits)
    }
}

impl fmt::Debug for Float64 {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&f64::from(*self), formatter)
    }
}

impl Value for Float64 {
    fn read(from: &mut Reader) -> Result<Self, Problem> {
        i64::read(from).map(|bits| Self(bits.cast_unsigned()))
    }

    fn write(&self, to: &mut Writer) -> Result<(), Problem> {
        self.0.cast_signed().write(to)
    }

    fn size_min(format: Format) -> usize {
        i64::size_min(format)
    }

    #[cfg(test)]
    fn any(choices: &mut crate::tests::Choices) -> Self {
        Self::from(i64::any(choices) as f64 / 8.0)
    }
}
