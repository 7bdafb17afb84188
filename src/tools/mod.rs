//! What the command line and the console do with records and clusters. The broker itself needs none of it.

pub(crate) mod balance;
pub(crate) mod filter;
pub(crate) mod redrive;
#[cfg(feature = "schemas")]
pub(crate) mod schema;
