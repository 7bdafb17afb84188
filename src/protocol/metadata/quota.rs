//! Client quotas: an entity, and its limits.
//!
//! Invariant: an entity has a user, a client id or both, or only an IP address. The controller checks this.
//!
//! Source: `ClientQuotaRecord.json`, `org.apache.kafka.common.quota.ClientQuotaEntity`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The value of one part of an entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EntityName {
    /// The default for all without a quota of their own.
    Default,
    /// This name.
    Named(String),
}

/// The clients that a quota applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QuotaEntity {
    /// The user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<EntityName>,
    /// The client id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<EntityName>,
    /// The IP address of connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<EntityName>,
}

impl QuotaEntity {
    /// The entity with these parts: pairs of Kafka's entity types and names. `None` if a type is unknown.
    pub fn from_parts(parts: Vec<(String, EntityName)>) -> Option<QuotaEntity> {
        let mut entity = QuotaEntity::default();
        for (entity_type, name) in parts {
            let part = match entity_type.as_str() {
                "user" => &mut entity.user,
                "client-id" => &mut entity.client_id,
                "ip" => &mut entity.ip,
                _ => return None,
            };
            *part = Some(name);
        }
        Some(entity)
    }

    /// The parts of the entity.
    pub fn into_parts(self) -> Vec<(String, EntityName)> {
        let parts = [("user", self.user), ("client-id", self.client_id), ("ip", self.ip)];
        parts.into_iter().filter_map(|(entity_type, name)| Some((entity_type.to_owned(), name?))).collect()
    }
}

/// A limit. It is stored as text that restores the exact value. Two values are equal if their bits are.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct QuotaValue(pub f64);

/// The limits of one entity, by Kafka's names.
pub type Quotas = BTreeMap<String, QuotaValue>;

impl PartialEq for QuotaValue {
    fn eq(&self, other: &QuotaValue) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for QuotaValue {}

impl From<QuotaValue> for String {
    fn from(value: QuotaValue) -> String {
        value.0.to_string()
    }
}

impl TryFrom<String> for QuotaValue {
    type Error = std::num::ParseFloatError;

    fn try_from(text: String) -> Result<QuotaValue, Self::Error> {
        text.parse().map(QuotaValue)
    }
}
