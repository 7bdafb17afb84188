//! Postpones the settings that let a copy be behind for longer.
//!
//! The source may have removed tombstones by its earlier settings, so the copier needs those until it has all records from that time.
//! Meanwhile, the topic's settings do not count as copied: nothing is cleaned by them, and a promotion waits.

use super::{Planner, Topics};
use crate::client::Error;
use crate::client::admin::SettingChanges;
use crate::mirror::plan::Configs;
use crate::mirror::status;
use std::collections::HashSet;

impl Planner {
    /// Removes the changes that must wait. Returns the names of their topics.
    pub(super) async fn postpone(
        &mut self,
        changed: &mut [(String, SettingChanges)],
        topics: &Topics,
    ) -> Result<HashSet<String>, Error> {
        let now = self.link.local.now();
        let status = if self.postponed.is_empty() {
            None
        } else {
            status::gather(&self.link.local.router).await?.remove(&self.link.config.name)
        };
        self.postponed.retain(|name, _| topics.get(name).is_some_and(|local| local.mirrored.state.is_copying()));
        let mut waiting = HashSet::new();
        for (name, changes) in changed {
            let longer = longer_times(changes, &topics[name].topic.configs);
            let earlier = self.postponed.remove(name).filter(|(earlier, _)| *earlier == longer);
            let since = earlier.map_or(now, |(_, since)| since);
            let report = status.as_ref().and_then(|status| status.topics.get(name));
            let has_caught_up =
                report.is_some_and(|one| one.lag().is_some() && now.0 - one.progress.unsynced_ms > since.0);
            if !longer.is_empty() && !has_caught_up {
                changes.retain(|setting, _| !longer.contains_key(setting));
                self.postponed.insert(name.clone(), (longer, since));
                waiting.insert(name.clone());
            }
        }
        Ok(waiting)
    }
}

/// The changes with which the source keeps tombstones for longer.
fn longer_times(changes: &SettingChanges, current: &Configs) -> SettingChanges {
    let number = |value: Option<&String>| value.and_then(|value| value.trim().parse().ok()).unwrap_or(i64::MAX);
    let is_compact = |value: Option<&String>| value.is_some_and(|value| value.contains("compact"));
    let mut longer = changes.clone();
    longer.retain(|name, value| match name.as_str() {
        "delete.retention.ms" => number(value.as_ref()) > number(current.get(name)),
        "cleanup.policy" => is_compact(current.get(name)) && !is_compact(value.as_ref()),
        _ => false,
    });
    longer
}
