//! When the certificates in a listener's stores expire, and what clients lose then.
//!
//! A store can hold certificates that no client needs, so the chain is built as a client builds it: from the listener's own certificate,
//! by signatures, up to a root. The trust stores of clients are unknown here. The listener's own stands in for them, or else the system's.
//!
//! [`Tls`](super::Tls) takes the inventory whenever it reads its stores. Findings, metrics and the log report from it.

use super::distinguished_name;
use super::trust::{TrustStore, has_issued};
use crate::types::TimestampMs;
use rustls::pki_types::CertificateDer;
use std::time::Duration;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

/// A warning begins when one in this many parts of the lifetime is left. Automatic renewal usually happens with a third left.
const NOTICE_DIVISOR: u32 = 10;
/// Less than the 30 days before the end at which many tools renew a certificate for a year.
const NOTICE_MAX: Duration = Duration::from_secs(28 * 24 * 3600);

/// When a certificate expires, and how early that deserves a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub end: TimestampMs,
    pub notice: Duration,
}

/// A certificate in a listener's key store or trust store.
#[derive(Clone, Debug)]
pub struct StoredCertificate {
    /// Its distinguished name.
    pub subject: String,
    pub store: StoreKind,
    pub role: CertificateRole,
    pub valid_from: TimestampMs,
    pub expiry: Expiry,
}

/// One of the two stores of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    Key,
    Trust,
}

/// What depends on a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateRole {
    /// The listener's own certificate, which every client checks.
    Own,
    /// An authority between that certificate and a trusted one. Every client checks it too.
    Intermediate,
    /// An authority of which clients may have their own copy, such as the root. OpenSSL rejects an expired copy, while Java and Klamm do
    /// not check its dates.
    Anchor,
    /// An authority further up a chain that reaches no trusted one. It may be a cross-signed root, which clients skip.
    Outer,
    /// It is not in the listener's chain.
    Spare,
}

impl Expiry {
    /// When warnings begin.
    pub fn warned_from(&self) -> TimestampMs {
        TimestampMs(self.end.0.saturating_sub(i64::try_from(self.notice.as_millis()).unwrap_or(i64::MAX)))
    }
}

impl CertificateRole {
    /// Whether no client can connect once the certificate has expired.
    pub fn locks_out_all(self) -> bool {
        matches!(self, CertificateRole::Own | CertificateRole::Intermediate)
    }

    /// Whether clients that have the same authorities as the listener fail then, at least those that use OpenSSL.
    pub fn is_needed(self) -> bool {
        self.locks_out_all() || self == CertificateRole::Anchor
    }
}

/// The certificates of a listener: first its chain, from its own certificate on, and then the others.
pub(super) fn inventory(sent: &[CertificateDer<'_>], trusted: Option<&TrustStore>) -> Vec<StoredCertificate> {
    // Only the system's roots tell a public authority's intermediate from its cross-signed root.
    let system = (trusted.is_none() && sent.len() > 1).then(TrustStore::from_system);
    let roots = trusted.or(system.as_ref()).map_or(&[][..], TrustStore::certificates);
    let all = Vec::from_iter(parse(sent, StoreKind::Key).chain(parse(roots, StoreKind::Trust)));
    let chain = build_chain(&all);
    let needed = chain.iter().enumerate().map(|(depth, link)| link.describe(role(&chain, depth, &all)));
    let is_spare = |one: &&Entry<'_>| {
        let is_replaced = || all.iter().any(|other| other.store == one.store && other.outlasts(one));
        chain.iter().all(|link| link.der != one.der)
            && (one.store == StoreKind::Key || trusted.is_some() && !is_replaced())
    };
    needed.chain(all.iter().filter(is_spare).map(|one| one.describe(CertificateRole::Spare))).collect()
}

struct Entry<'a> {
    der: &'a [u8],
    parsed: X509Certificate<'a>,
    store: StoreKind,
}

impl Entry<'_> {
    fn describe(&self, role: CertificateRole) -> StoredCertificate {
        let (start, end) = (self.parsed.validity().not_before.timestamp(), self.end().timestamp());
        let lifetime = Duration::from_secs(u64::try_from(end - start).unwrap_or(0));
        let expiry = Expiry { end: TimestampMs(end * 1000), notice: (lifetime / NOTICE_DIVISOR).min(NOTICE_MAX) };
        let subject = distinguished_name::text(self.parsed.subject());
        StoredCertificate { subject, store: self.store, role, valid_from: TimestampMs(start * 1000), expiry }
    }

    fn end(&self) -> ASN1Time {
        self.parsed.validity().not_after
    }

    fn is_root(&self) -> bool {
        self.parsed.subject().as_raw() == self.parsed.issuer().as_raw()
    }

    /// Renewed and cross-signed copies of an authority have its name and its key.
    fn is_copy_of(&self, other: &Entry<'_>) -> bool {
        self.parsed.subject().as_raw() == other.parsed.subject().as_raw()
            && self.parsed.public_key().raw == other.parsed.public_key().raw
    }

    fn outlasts(&self, other: &Entry<'_>) -> bool {
        self.is_copy_of(other) && self.end() > other.end()
    }
}

fn parse<'a>(certificates: &'a [CertificateDer<'a>], store: StoreKind) -> impl Iterator<Item = Entry<'a>> {
    certificates.iter().filter_map(move |der| {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        Some(Entry { der, parsed, store })
    })
}

/// The first certificate and its issuers. Of several copies of an issuer, the chain takes the one that lasts longest.
fn build_chain<'a, 'b>(all: &'a [Entry<'b>]) -> Vec<&'a Entry<'b>> {
    let mut chain = Vec::from_iter(all.first());
    while let Some(last) = chain.last() {
        let is_new = |one: &&Entry<'_>| !chain.iter().any(|link| link.is_copy_of(one));
        let issuers = all.iter().filter(is_new).filter(|one| has_issued(&one.parsed, &last.parsed));
        // Clients that trust only the root get an intermediate from the key store, whatever the trust store has.
        let rank = |one: &&Entry<'_>| {
            let is_sent = one.store == StoreKind::Key;
            (is_sent || one.is_root(), one.end(), is_sent)
        };
        let Some(issuer) = issuers.max_by_key(rank) else { break };
        chain.push(issuer);
    }
    chain
}

fn role(chain: &[&Entry<'_>], depth: usize, all: &[Entry<'_>]) -> CertificateRole {
    let is_trusted = |link: &&Entry<'_>| all.iter().any(|one| one.store == StoreKind::Trust && one.is_copy_of(link));
    let is_private_chain = || chain.last().is_some_and(|last| last.is_root()) && !chain.iter().any(is_trusted);
    let link = chain[depth];
    if depth == 0 {
        CertificateRole::Own
    } else if is_trusted(&link) {
        CertificateRole::Anchor
    } else if chain[depth + 1..].iter().any(is_trusted) && !chain[1..depth].iter().any(is_trusted) {
        CertificateRole::Intermediate
    } else if depth == 1 || depth == 2 && link.is_root() || is_private_chain() {
        // The usual chain has one intermediate and a root.
        CertificateRole::Anchor
    } else {
        CertificateRole::Outer
    }
}
