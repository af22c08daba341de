//! The codec: message schemas, and the wire encoding of each field type.
//!
//! `schema` turns a table into a struct, `reader` and `writer` walk through its rows, and `values` has the types of
//! fields.

mod reader;
mod row;
mod schema;
mod values;
mod writer;

pub(crate) use reader::Reader;
pub(crate) use row::{Format, Row};
pub(crate) use schema::{default, schema};
pub(crate) use values::{Nullable, Value};
pub(crate) use writer::Writer;
