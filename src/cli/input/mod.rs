//! What several commands read from their user: positions, topics, records, schemas and passwords.

pub(super) mod confirmation;
pub(super) mod encoding;
pub(super) mod json_input;
pub(super) mod keys;
pub(super) mod password_input;
pub(super) mod position;
pub(super) mod previewed;
pub(super) mod subscription;
pub(super) mod target;
