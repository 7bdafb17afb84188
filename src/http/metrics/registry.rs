//! The schema registry and the contracts of topics. Without them, there are no such metrics.

use super::super::RunningBroker;
use super::Page;
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let breaches = running.context.services.broker.as_ref().map(|broker| broker.contracts.counts()).unwrap_or_default();
    if !breaches.is_empty() {
        let samples = breaches
            .iter()
            .map(|((topic, action), count)| ([("topic", topic.as_str()), ("action", action.name())], *count));
        page.counters("klamm_contract_breaches", "Records that have broken the contract of their topic", samples)?;
    }
    let Some(registry) = &running.context.registry else { return Ok(()) };
    if let Some(counts) = registry.count() {
        page.gauge("klamm_registry_subjects", "Subjects that are not deleted", counts.subjects as i64)?;
        page.gauge("klamm_registry_schemas", "Schemas of the versions that are not deleted", counts.schemas as i64)?;
    }
    let refusals = registry.refusals().map(|(reason, count)| ([("reason", reason)], count));
    page.counters("klamm_registry_refusals", "Requests that this broker's schema registry has refused", refusals)
}
