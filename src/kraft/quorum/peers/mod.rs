//! The other controllers: how this node finds them, sends them messages, and checks and handles theirs.

pub(super) mod addresses;
mod consistency;
pub(super) mod discovery;
mod identity;
pub(super) mod messages;
pub(super) mod namesakes;
pub(super) mod network;
pub(super) mod requests;
mod rivals;
pub(super) mod survey;
