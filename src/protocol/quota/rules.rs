//! Finds the quota that applies to a client, and the clients that share it.
//!
//! Source: `DefaultQuotaCallback` of Kafka's `ClientQuotaManager`.

use super::ClientIdentity;
use crate::metadata::{EntityName, QuotaEntity, Quotas};
use crate::types::shortened;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) const MUTATION_RATE: &str = "controller_mutation_rate";
pub(super) const CONNECTION_RATE: &str = "connection_creation_rate";
/// Longer names are truncated, and clients with the same prefix share a counter. This bounds memory, because clients choose their names.
const NAME_BYTES_MAX: usize = 256;

type All = Arc<BTreeMap<QuotaEntity, Quotas>>;

#[derive(Debug, Default)]
pub(super) struct QuotaTable {
    quotas: All,
    connection_rates: HashMap<IpAddr, f64>,
    connection_rate_default: Option<f64>,
}

/// Identifies the clients that share a counter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Share {
    user: Option<String>,
    client_id: Option<String>,
}

impl QuotaTable {
    pub(super) fn new(quotas: All, resolve: impl Fn(&str) -> Option<IpAddr>) -> QuotaTable {
        let mut rules = QuotaTable { quotas: quotas.clone(), ..QuotaTable::default() };
        for (entity, quotas) in quotas.iter() {
            let (Some(ip), Some(rate)) = (&entity.ip, quotas.get(CONNECTION_RATE)) else { continue };
            match ip {
                EntityName::Default => rules.connection_rate_default = Some(rate.0),
                EntityName::Named(host) => {
                    let address = resolve(host).map(|address| address.to_canonical());
                    rules.connection_rates.extend(address.map(|address| (address, rate.0)));
                }
            }
        }
        rules
    }

    pub(super) fn is_built_from(&self, quotas: &All) -> bool {
        Arc::ptr_eq(&self.quotas, quotas)
    }

    pub(super) fn has_any(&self, key: &str) -> bool {
        self.quotas.values().any(|quotas| quotas.contains_key(key))
    }

    /// The most specific limit that applies to the client, and the counter to use.
    pub(super) fn limit(&self, key: &str, identity: ClientIdentity<'_>) -> Option<(Share, f64)> {
        let named = |name: &str| Some(EntityName::Named(name.to_owned()));
        let (user, client_id, default) = (named(identity.user), named(identity.client_id), Some(EntityName::Default));
        let candidates = [
            (&user, &client_id),
            (&user, &default),
            (&user, &None),
            (&default, &client_id),
            (&default, &default),
            (&default, &None),
            (&None, &client_id),
            (&None, &default),
        ];
        candidates.into_iter().find_map(|(user, client_id)| {
            let entity = QuotaEntity { user: user.clone(), client_id: client_id.clone(), ip: None };
            let limit = self.quotas.get(&entity)?.get(key)?.0;
            let share = Share {
                user: user.as_ref().map(|_| short_name(identity.user)),
                client_id: client_id.as_ref().map(|_| short_name(identity.client_id)),
            };
            Some((share, limit))
        })
    }

    /// The maximum number of new connections per second from this address.
    pub(super) fn connection_rate(&self, address: IpAddr) -> Option<f64> {
        self.connection_rates.get(&address).copied().or(self.connection_rate_default)
    }
}

fn short_name(name: &str) -> String {
    shortened(name, NAME_BYTES_MAX).to_owned()
}
