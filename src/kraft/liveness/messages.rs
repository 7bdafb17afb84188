//! Pings and their responses, as JSON in an Envelope. Later versions may add fields, which this one ignores.

use crate::types::{BrokerId, TopicId};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The size limit of a message, which has room for a case or finding of 5,000 brokers. Parsing delays the pings of all other nodes.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// A sign of life. The controller delays its response until the next one is due on this connection, or it has a new case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ping {
    /// The sender.
    pub node: BrokerId,
    /// The incarnation of its broker, if it has one.
    pub incarnation: Option<TopicId>,
    /// The number of its connection.
    pub lane: u8,
    /// Its latest finding in each case.
    pub findings: Vec<(u64, Finding)>,
    /// Whether its disk is slow, but not stuck.
    pub has_slow_disk: bool,
}

/// The response to a [`Ping`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pong {
    /// The controller.
    pub node: BrokerId,
    /// Changes with each start of the controller.
    pub process: u64,
    /// The brokers to examine.
    pub cases: Vec<Case>,
    /// Whether its disk is slow, but not stuck.
    pub has_slow_disk: bool,
}

/// A request to examine a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    /// Distinguishes it from earlier cases of the same broker.
    pub number: u64,
    /// The broker.
    pub broker: BrokerId,
}

/// The result of an examination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// The listener has refused two connections in a row.
    Refuses,
    /// It has accepted a connection.
    Accepts,
    /// It does not respond.
    Silent,
    /// It has responded to a request.
    Responds,
}

/// What a broker says about its disk in the response to a probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskStatus {
    /// How long a small sync takes.
    pub delay_ms: u32,
    /// Whether the broker asks to stay out of the ISRs that do not need it.
    pub has_given_way: bool,
}

/// Encodes a message after `prefix`.
pub fn encode(prefix: &[u8], message: &impl Serialize) -> Bytes {
    let mut bytes = prefix.to_vec();
    serde_json::to_writer(&mut bytes, message).expect("a message has only numbers and texts");
    bytes.into()
}

/// Decodes a message; `None` if it is malformed or too large.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    if bytes.len() > MESSAGE_BYTES_MAX {
        return None;
    }
    serde_json::from_slice(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_above_the_size_limit_is_refused() {
        let findings = vec![(u64::MAX, Finding::Responds); 5000];
        let ping = Ping { node: BrokerId(1), incarnation: None, lane: 0, findings, has_slow_disk: false };
        let mut bytes = encode(&[], &ping).to_vec();
        assert!(bytes.len() < MESSAGE_BYTES_MAX);
        bytes.resize(MESSAGE_BYTES_MAX, b' ');
        assert!(decode::<Ping>(&bytes).is_some());
        bytes.push(b' ');
        assert!(decode::<Ping>(&bytes).is_none());
    }
}
