//! The one way to write into a topic, for `klamm produce`, copies, redrives, the console's form and HTTP.
//!
//! A [`Target`] looks a topic up once. It chooses the partition of each record, and objects to records that are certain to do harm. A
//! [`Writer`] joins it with a producer.
//!
//! Invariants:
//! * a key goes to the partition that the user chose; else to its origin in a redrive; else where the partitioner that fits the topic's
//!   latest keys puts it; else to its source's partition in a copy between topics of equal size; else where the source's partitioner, or
//!   murmur2, puts it;
//! * an [`Objection`] refuses a record before it is buffered, unless [`Options::is_forced`] overrides it. A doubt is only a [`Note`];
//! * the keys are sampled at the first record that needs a partitioner, and the registry is asked at the first one without a schema. A
//!   write that needs neither does not depend on them.

mod objection;
mod placement;
mod retention;
mod sample;
mod subjects;
mod target;
mod writer;

pub use objection::{Note, Objection, OverLimit};
pub use subjects::SubjectLookup;
pub use target::{Options, Target};
pub use writer::{Error, Writer};

/// A record to write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Record<'a> {
    /// The key, if any.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// Names and values of headers.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// What is known about its partition.
    pub place: Place,
}

/// What a caller knows about the partition of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Place {
    /// Nothing: the key decides.
    #[default]
    ByKey,
    /// The user chose this partition.
    Chosen(i32),
    /// A redrive returns the record to this partition, if the topic still has it.
    Origin(i32),
    /// A copy has read the record from this partition of [`Options::source`].
    Source(i32),
}
