//! What the registry does with Avro schemas: it checks, prints and compares them.

mod check;
mod compare;
mod print;

pub(super) use check::check;
pub(super) use compare::can_read;
pub(super) use klamm_tools::schema::avro::Schema;
pub(super) use print::{identity, print, print_resolved};
