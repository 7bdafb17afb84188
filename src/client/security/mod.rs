//! Authentication and authorization of clients.
//!
//! A listener's [`Tls`] and [`Sasl`] authenticate its clients. Without either, every client is `User:ANONYMOUS`.
//!
//! Every handler asks the [`Authorizer`] before it acts. As in Apache Kafka, all clients may do everything if there is none.
//!
//! Source: `org.apache.kafka.common.acl.AclOperation`, `kafka.server.AuthHelper`.

mod acl_creation;
mod authorizer;
mod distinguished_name;
#[cfg(feature = "key-stores")]
mod encrypted_key;
mod expiry;
mod http;
mod key_store;
mod pem;
mod principal_rules;
pub mod sasl;
#[cfg(test)]
mod tests;
mod tls;
pub mod trust;
mod unmatched;

pub use crate::metadata::Operation;
pub use acl_creation::acl_creation;
pub use authorizer::Authorizer;
pub use expiry::{CertificateRole, Expiry, StoreKind, StoredCertificate};
pub use http::http_client;
pub use key_store::read_identity;
pub use sasl::Sasl;
pub use tls::{Tls, TlsError};
pub use unmatched::{Unmatched, acl_host, acl_principal, applicable_acl, check_quota_name, unmatched_acls};

use crate::config::{Listener, TlsConfig};
use crate::metadata::ResourceType;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

const ANONYMOUS: &str = "ANONYMOUS";
const HOUR: Duration = Duration::from_secs(3600);

/// How a listener authenticates its clients.
#[derive(Debug)]
pub struct ListenerSecurity {
    /// The listener's name.
    pub name: String,
    /// TLS, if the listener uses it.
    pub tls: Option<Tls>,
    /// SASL, if the listener uses it.
    pub sasl: Option<Sasl>,
    /// The numbers of successful and failed authentications since the start.
    pub entries: (AtomicU64, AtomicU64),
    /// The failed ones of the last hour: the start of each minute that had any, and their number.
    recent_failures: Mutex<VecDeque<(Instant, u64)>>,
}

impl ListenerSecurity {
    /// The authentication that a listener's configuration describes.
    ///
    /// # Errors
    /// The certificates are invalid.
    pub fn new(listener: &Listener) -> Result<ListenerSecurity, TlsError> {
        Ok(ListenerSecurity {
            name: listener.name.clone(),
            tls: listener.tls.clone().map(Tls::load).transpose()?,
            sasl: listener.sasl.clone().map(Sasl::new),
            entries: Default::default(),
            recent_failures: Mutex::default(),
        })
    }

    /// A listener with TLS and without SASL.
    ///
    /// # Errors
    /// The certificates are invalid.
    pub fn encrypted(name: &str, tls: TlsConfig) -> Result<ListenerSecurity, TlsError> {
        Ok(ListenerSecurity {
            name: name.into(),
            tls: Some(Tls::load(tls)?),
            sasl: None,
            entries: Default::default(),
            recent_failures: Mutex::default(),
        })
    }

    /// Counts a failed authentication.
    pub fn record_failure(&self) {
        self.entries.1.fetch_add(1, Ordering::Relaxed);
        let mut recent = self.recent_failures.lock();
        recent.retain(|(since, _)| since.elapsed() < HOUR);
        match recent.back_mut().filter(|(since, _)| since.elapsed() < HOUR / 60) {
            Some((_, count)) => *count += 1,
            None => recent.push_back((Instant::now(), 1)),
        }
    }

    /// The number of failed authentications in the last hour.
    pub fn recent_failures(&self) -> u64 {
        self.recent_failures.lock().iter().filter(|(since, _)| since.elapsed() < HOUR).map(|(_, count)| count).sum()
    }

    /// Whether clients need no authentication.
    pub fn is_open(&self) -> bool {
        self.tls.is_none() && self.sasl.is_none()
    }
}

/// The identity of a client, such as `User:alice` (`KafkaPrincipal`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    kind: &'static str,
    name: Arc<str>,
}

impl Principal {
    /// The type of all authenticated clients.
    pub const USER: &'static str = "User";

    /// The user with this name.
    pub fn user(name: &str) -> Principal {
        Principal { kind: Principal::USER, name: name.into() }
    }

    /// `User:ANONYMOUS`: a client that has not authenticated.
    pub fn anonymous() -> Principal {
        Principal::user(ANONYMOUS)
    }

    /// Whether this is [`Principal::anonymous`].
    pub fn is_anonymous(&self) -> bool {
        self.kind == Principal::USER && &*self.name == ANONYMOUS
    }

    /// The part before the colon.
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// The part after the colon.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// The cluster's name in ACLs (`Resource.CLUSTER_NAME`).
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// A resource that ACLs protect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The topic with this name.
    Topic(&'a str),
    /// The group with this name.
    Group(&'a str),
    /// The transactional ID.
    TransactionalId(&'a str),
    /// The cluster as a whole.
    Cluster,
}

impl<'a> Resource<'a> {
    /// The resource's type and name in ACLs.
    fn parts(&self) -> (ResourceType, &'a str) {
        match self {
            Resource::Topic(name) => (ResourceType::Topic, name),
            Resource::Group(name) => (ResourceType::Group, name),
            Resource::TransactionalId(id) => (ResourceType::TransactionalId, id),
            Resource::Cluster => (ResourceType::Cluster, CLUSTER_NAME),
        }
    }

    /// The operations that ACLs can allow on the resource.
    fn operations(&self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Resource::Topic(_) => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Resource::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Resource::TransactionalId(_) => &[Write, Describe],
            Resource::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
        }
    }
}
