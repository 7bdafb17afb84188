//! Copies the settings of share groups. Without them, a queue would drop its dead letters and ignore its delays.
//!
//! Invariants:
//! * a group follows the source until it is used here, or one of its topics is promoted. From then on, it only gets the settings that it
//!   lacks, and none once all its topics are promoted;
//! * a setting that the source does not have, or that the mirror excludes, stays as it is;
//! * a promotion waits for a setting that could not be copied. The group's offsets do not.

use super::Round;
use super::offsets::Comparison;
use super::reading::SourceGroup;
use crate::client::Error;
use crate::client::admin::{Admin, Commits, GroupSetting, SettingChanges};
use crate::config::{BrokerConfig, GROUP_SETTINGS, MirrorConfig, MirrorState, group_entries};
use std::collections::BTreeMap;

/// The source's defaults for these become settings of the group, if they differ from those here.
const WITH_DEFAULTS: [&str; 2] = ["share.delivery.count.limit", "share.record.lock.duration.ms"];

impl Round<'_> {
    /// Adds a failure to `compared`.
    pub(super) async fn copy_settings(&self, group: &SourceGroup, compared: &mut Comparison) {
        let topics = Vec::from_iter(group.offsets.iter().flat_map(Commits::keys).map(|(topic, _)| topic));
        // A group without offsets may be meant for any topic.
        let states: Vec<MirrorState> = if topics.is_empty() {
            self.topics.values().map(|local| local.mirrored.state).collect()
        } else {
            topics.iter().filter_map(|topic| self.state(topic)).collect()
        };
        if !states.iter().any(|state| state.is_copying()) {
            return;
        }
        let follows_source = compared.moved.is_empty()
            && !states.contains(&MirrorState::Promoted)
            && self.link.local.groups.summary(&group.id).is_ok_and(|(members, _)| members == 0);
        let copied = async {
            let local = &self.link.local;
            let source = read(&self.source.cluster.admin(), &self.link.config, group.id.as_str()).await?;
            let present = local.membership.image().group_configs.get(group.id.as_str()).cloned().unwrap_or_default();
            let mut changes = wanted(source, &local.partitions.config());
            changes.retain(|name, value| {
                present.get(name) != value.as_ref() && (follows_source || !present.contains_key(name))
            });
            let mut result = Ok(());
            // One by one, so that a dead-letter topic that is missing here does not hold back the delays.
            for (name, value) in changes {
                result = result.and(local.admin().alter_group_setting(group.id.as_str(), &name, value).await);
            }
            result
        };
        if let Err(error) = copied.await {
            compared.behind = Some(failure(&error));
            compared.is_awaited |= states.contains(&MirrorState::Promoting);
        }
    }
}

/// The settings of a share group at the source that the mirror copies. If it excludes them all, its user needs no permission.
pub(in crate::mirror) async fn read(
    source: &Admin,
    mirror: &MirrorConfig,
    group: &str,
) -> Result<Vec<GroupSetting>, Error> {
    let is_copied = |name: &str| {
        (name.starts_with("share.") || name.starts_with("errors.")) && !mirror.excluded_settings.matches(name)
    };
    if !GROUP_SETTINGS.iter().any(|setting| is_copied(setting.name)) {
        return Ok(Vec::new());
    }
    let mut settings = source.group_settings(group).await?;
    settings.retain(|setting| is_copied(&setting.name));
    Ok(settings)
}

/// Why a setting is not copied, and how to accept that.
pub(in crate::mirror) fn failure(error: &impl std::fmt::Display) -> String {
    let error = error.to_string();
    format!("{}. Correct that, or use `exclude_settings` or `exclude_groups`", error.trim_end_matches('.'))
}

/// The value that each setting of the `source` should have here; `None` for the default.
pub(in crate::mirror) fn wanted(source: Vec<GroupSetting>, broker: &BrokerConfig) -> SettingChanges {
    let defaults = group_entries(&BTreeMap::new(), broker);
    let is_needed_default = |name: &String, value: &String| {
        WITH_DEFAULTS.contains(&name.as_str())
            && defaults.iter().any(|default| default.name == name && default.value.as_ref() != Some(value))
    };
    let choose = |GroupSetting { name, value, is_override }| {
        let value = value.filter(|value| is_override || is_needed_default(&name, value));
        (name, value)
    };
    source.into_iter().map(choose).collect()
}
