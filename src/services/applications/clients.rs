//! The replies to queries about single clients.

use crate::types::text::name;
use crate::types::{QUOTED_BYTES_MAX, shortened};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A client as a diagnosis names it: `billing-7 at 10.0.0.1`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NamedClient {
    pub id: String,
    pub address: String,
}

/// A topic that does not exist, and a client that wants it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnknownTopic {
    pub topic: String,
    pub client: NamedClient,
    /// The group in which the client subscribes to the topic. `None` if it repeats Metadata requests, which name no group.
    pub group: Option<String>,
}

impl NamedClient {
    /// Shortens the id, whose length the client has chosen.
    pub fn new(id: &str, address: impl fmt::Display) -> NamedClient {
        NamedClient { id: shortened(id, QUOTED_BYTES_MAX).to_owned(), address: address.to_string() }
    }
}

impl fmt::Display for NamedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", name(&self.id), self.address)
    }
}
