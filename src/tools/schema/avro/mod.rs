//! Avro's schemas, which the registry also uses, and its binary encoding, to and from JSON.
//!
//! | Avro | JSON |
//! |---|---|
//! | union | the value of its branch, or `{"BRANCH": value}` if the value alone would select another branch |
//! | bytes, fixed | base64 |
//! | decimal | a number, or a string if it has more than 15 digits |
//! | date, timestamp | a string in RFC 3339 in the years 0 to 9999, otherwise the number. Local timestamps have no `Z` |
//! | float, double | a number, `"NaN"`, `"Infinity"` or `"-Infinity"` |
//!
//! The `apache-avro` crate is not used because its limits for untrusted data are global to the process, and Klamm is also a library.

mod check;
mod comments;
pub(super) mod decode;
pub(super) mod encode;
mod logical;
mod parse;
mod reader;
mod schema;

pub(super) use check::check;
pub use comments::without_comments;
pub(super) use decode::{decode, decode_fields};
pub(super) use encode::encode;
pub use schema::{Attributes, Body, Field, Named, Primitive, Schema, Type, attribute, full_name, split_name};
