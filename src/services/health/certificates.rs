//! Findings about certificates that expire, and about their files.
//!
//! Invariant: only a certificate that every client checks is an outage, or an obstacle to a restart.

use super::Examined;
use crate::client::security::{CertificateRole, Expiry, ListenerSecurity, StoreKind, StoredCertificate};
use crate::config::BrokerConfig;
use crate::recovery::query::RestartObstacles;
use crate::types::text::{count, duration, name};
use crate::types::{BrokerId, Finding, Harm, TimestampMs};
use std::sync::Arc;
use std::time::Duration;

/// The certificates outside a listener's chain that get a finding of their own. A trust store can have hundreds.
const SPARES_NAMED_MAX: usize = 3;
const REPLACE: &str = "Replace the certificate's file. The node needs no restart.";

pub(super) fn check(broker: &Examined<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for security in broker.listeners {
        let (listener, Some(tls)) = (&security.name, &security.tls) else { continue };
        findings.extend(check_stores(listener, &tls.certificates(), broker.clock.now()));
        findings.extend(tls.reload_error().map(|error| {
            let problem = format!("The changed certificate files of listener {listener} cannot be used: {error}.");
            Harm::Risk.finding("certificate_files", problem, "Correct them before the broker restarts.")
        }));
    }
    findings
}

/// Reports the certificates of nodes that are only controllers.
pub(crate) fn check_controllers(expiries: &[(BrokerId, Expiry)], now: TimestampMs) -> Vec<Finding> {
    let due = expiries.iter().filter(|(_, expiry)| expiry.warned_from() <= now);
    due.map(|(node, expiry)| lockout(&format!("The certificate of controller {node}"), *expiry, now)).collect()
}

/// The same as obstacles to the restart of any node.
pub(crate) fn controller_obstacles(expiries: &[(BrokerId, Expiry)], now: TimestampMs) -> Vec<String> {
    let expired = expiries.iter().filter(|(_, expiry)| expiry.end <= now);
    expired
        .map(|(node, _)| {
            format!("the certificate of controller {node} has expired, so nodes cannot connect to it again")
        })
        .collect()
}

pub(super) fn restart_obstacles(
    listeners: &[Arc<ListenerSecurity>],
    config: &BrokerConfig,
    now: TimestampMs,
) -> RestartObstacles {
    let node = config.node_id;
    let mut obstacles = RestartObstacles::default();
    for security in listeners {
        let (listener, Some(tls)) = (&security.name, &security.tls) else { continue };
        // Open connections outlive a certificate, but a node that restarts needs new ones, in both directions.
        let is_for_nodes = config.connects_with(listener)
            || config.listeners.iter().any(|one| one.is_for_controllers && one.name == *listener);
        if is_for_nodes && tls.lockout().is_some_and(|expiry| expiry.end <= now) {
            obstacles.any_node.push(format!(
                "the certificate of listener {listener} on node {node} has expired, so nodes cannot connect to it again"
            ));
        }
        obstacles.this_node.extend(
            tls.reload_error()
                .map(|error| format!("node {node} cannot use the certificate files of listener {listener}: {error}")),
        );
    }
    obstacles
}

fn check_stores(listener: &str, certificates: &[StoredCertificate], now: TimestampMs) -> Vec<Finding> {
    let due = certificates.iter().filter(|one| one.expiry.warned_from() <= now);
    let (mut spares, chain): (Vec<_>, Vec<_>) = due.partition(|one| one.role == CertificateRole::Spare);
    // One that expired years ago must not hide one that expires tomorrow.
    spares.sort_by_key(|one| one.expiry.end.0.abs_diff(now.0));
    let named = chain.iter().chain(spares.iter().take(SPARES_NAMED_MAX));
    let mut findings = Vec::from_iter(named.map(|one| describe(listener, one, now)));
    if let Some(early) = certificates.iter().find(|one| one.role.locks_out_all() && now < one.valid_from) {
        let wait = duration(Duration::from_millis(early.valid_from.0.abs_diff(now.0)));
        let problem = format!(
            "The certificate {} of listener {listener} is valid only in {wait}, so clients reject it.",
            name(&early.subject)
        );
        let next_step = "Put the previous file back, or correct this node's clock.";
        findings.push(Harm::Outage.finding("certificate", problem, next_step).failing());
    }
    if let more @ 1.. = spares.len().saturating_sub(SPARES_NAMED_MAX) {
        let problem = format!("More certificates that expire in the stores of listener {listener}: {}.", count(more));
        findings.push(Harm::Notice.finding("certificate", problem, "The broker's log names each."));
    }
    findings
}

fn describe(listener: &str, certificate: &StoredCertificate, now: TimestampMs) -> Finding {
    let StoredCertificate { subject, store, role, expiry, .. } = certificate;
    let store = match store {
        StoreKind::Key => "key store",
        StoreKind::Trust => "trust store",
    };
    let place = format!("{} in the {store} of listener {listener}", name(subject));
    let when = when(*expiry, now);
    match role {
        CertificateRole::Own => lockout(&format!("The certificate of listener {listener}"), *expiry, now),
        CertificateRole::Intermediate => lockout(&format!("The authority {place}"), *expiry, now),
        CertificateRole::Anchor | CertificateRole::Outer => {
            let problem =
                format!("The authority {place} {when}. Clients without a renewed copy may reject the broker.");
            let next_step = if *role == CertificateRole::Anchor {
                "Replace it with a renewed one, here and in the trust stores of the clients."
            } else {
                "Replace the key store's chain with the authority's current one."
            };
            let fails_health = role.is_needed() && expiry.end <= now;
            Finding { fails_health, ..Harm::Risk.finding("certificate", problem, next_step) }
        }
        CertificateRole::Spare => {
            let problem = format!("The certificate {place} {when}. The listener's own chain does not need it.");
            Harm::Notice.finding("certificate", problem, "Renew it if clients depend on it, or else remove it.")
        }
    }
}

/// Reports a certificate that every client checks.
fn lockout(what: &str, expiry: Expiry, now: TimestampMs) -> Finding {
    let when = when(expiry, now);
    if expiry.end <= now {
        Harm::Outage.finding("certificate", format!("{what} {when}, so clients reject it."), REPLACE).failing()
    } else {
        Harm::Risk.finding("certificate", format!("{what} {when}."), REPLACE)
    }
}

fn when(expiry: Expiry, now: TimestampMs) -> String {
    let distance = duration(Duration::from_millis(expiry.end.0.abs_diff(now.0)));
    if expiry.end <= now { format!("expired {distance} ago") } else { format!("expires in {distance}") }
}
