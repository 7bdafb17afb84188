//! The APIs that write and read records.

mod compaction;
mod epochs;
mod fetch;
mod fetch_sessions;
mod flush;
mod list_offsets;
mod produce;
mod producers;
mod recompression;
