//! Findings about certificates and logins.

use super::Examined;
use crate::client::security::ListenerSecurity;
use crate::config::BrokerConfig;
use crate::recovery::query::RestartObstacles;
use crate::types::text::{counted, duration};
use crate::types::{BrokerId, Finding, Harm, TimestampMs};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A certificate is reported when it expires within this time.
const EXPIRES_SOON: Duration = Duration::from_secs(7 * 24 * 3600);

pub(super) fn check_certificates(broker: &Examined<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for security in broker.listeners {
        let (listener, Some(tls)) = (&security.name, &security.tls) else { continue };
        findings.extend(expiry(&format!("listener {listener}"), tls.expires_at(), broker.clock.now()));
        findings.extend(tls.reload_error().map(|error| {
            let problem = format!("The changed certificate files of listener {listener} cannot be used: {error}.");
            Harm::Risk.finding("certificate_files", problem, "Correct them before the broker restarts.")
        }));
    }
    findings
}

/// Reports the certificates of nodes that are only controllers, from the times at which they expire.
pub(crate) fn check_controllers(ends: &[(BrokerId, TimestampMs)], now: TimestampMs) -> Vec<Finding> {
    ends.iter().filter_map(|(node, end)| expiry(&format!("controller {node}"), system_time(*end), now)).collect()
}

/// The same as obstacles to the restart of any node.
pub(crate) fn controller_obstacles(ends: &[(BrokerId, TimestampMs)], now: TimestampMs) -> Vec<String> {
    let expired = ends.iter().filter(|(_, end)| *end <= now);
    expired
        .map(|(node, _)| {
            format!("the certificate of controller {node} has expired, so nodes cannot connect to it again")
        })
        .collect()
}

pub(super) fn check_logins(broker: &Examined<'_>) -> Vec<Finding> {
    let check = |security: &Arc<ListenerSecurity>| {
        let failed @ 1.. = security.recent_failures() else { return None };
        let problem = format!("{} on listener {} in the last hour.", counted(failed, "failed login"), security.name);
        Some(Harm::Notice.finding("failed_logins", problem, "See the broker's log for addresses, users and reasons."))
    };
    broker.listeners.iter().filter_map(check).collect()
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
        if is_for_nodes && tls.expires_at() <= system_time(now) {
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

/// Reports a certificate that has expired or will expire soon.
fn expiry(owner: &str, expires_at: SystemTime, now: TimestampMs) -> Option<Finding> {
    let finding = |harm: Harm, when: String| {
        let problem = format!("The certificate of {owner} {when}.");
        harm.finding("certificate", problem, "Replace the certificate's file. The node needs no restart.")
    };
    match system_time(now).duration_since(expires_at) {
        Ok(age) => {
            Some(finding(Harm::Outage, format!("expired {} ago, so clients reject it", duration(age))).failing())
        }
        Err(early) if early.duration() < EXPIRES_SOON => {
            Some(finding(Harm::Risk, format!("expires in {}", duration(early.duration()))))
        }
        Err(_) => None,
    }
}

fn system_time(time: TimestampMs) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(u64::try_from(time.0).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: TimestampMs = TimestampMs(1_800_000_000_000);

    #[test]
    fn expired_and_soon_expiring_certificates_are_reported() {
        let day = Duration::from_secs(86_400);
        let now = UNIX_EPOCH + Duration::from_millis(NOW.0 as u64);
        let expiry = |expires_at| {
            expiry("listener TLS", expires_at, NOW).map(|found| (found.harm, found.problem, found.fails_health))
        };
        let expired = "The certificate of listener TLS expired 3 d ago, so clients reject it.";
        assert_eq!(expiry(now - 3 * day), Some((Harm::Outage, expired.into(), true)));
        let soon = "The certificate of listener TLS expires in 2 d.";
        assert_eq!(expiry(now + 2 * day), Some((Harm::Risk, soon.into(), false)));
        assert_eq!(expiry(now + 30 * day), None);
    }
}
