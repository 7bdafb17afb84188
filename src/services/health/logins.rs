//! Findings about logins.

use super::Examined;
use crate::client::security::ListenerSecurity;
use crate::types::text::counted;
use crate::types::{Finding, Harm};
use std::sync::Arc;

pub(super) fn check(broker: &Examined<'_>) -> Vec<Finding> {
    let check = |security: &Arc<ListenerSecurity>| {
        let failed @ 1.. = security.recent_failures() else { return None };
        let problem = format!("{} on listener {} in the last hour.", counted(failed, "failed login"), security.name);
        Some(Harm::Notice.finding("failed_logins", problem, "See the broker's log for addresses, users and reasons."))
    };
    broker.listeners.iter().filter_map(check).collect()
}
