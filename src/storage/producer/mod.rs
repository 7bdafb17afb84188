//! What a log knows about its producers: sequence numbers, open and aborted transactions, and their files.

pub(super) mod aborted_transactions;
pub(super) mod producers;
pub(super) mod refused;
pub(super) mod replay;
pub(super) mod snapshot;
