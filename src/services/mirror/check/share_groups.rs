//! Tries whether the settings of a share group can be copied.

use super::{Check, Target};
use crate::client::admin::Admin;
use crate::config::{DEAD_LETTER_TOPIC, MirrorConfig, check_group_configs};
use crate::mirror::groups::settings;
use std::collections::BTreeMap;

impl Check {
    pub(super) async fn read_share_group(
        &mut self,
        source: &Admin,
        config: &MirrorConfig,
        group: &str,
        target: Target<'_>,
    ) {
        let is_unrelated = source.share_positions(group).await.is_ok_and(|positions| {
            !positions.is_empty() && !positions.keys().any(|one| self.topics.contains_key(one.topic.as_str()))
        });
        if is_unrelated {
            return;
        }
        let settings = match settings::read(source, config, group).await {
            Ok(settings) => settings,
            Err(error) => return self.problems.push(settings::failure(&error)),
        };
        for (name, value) in settings::wanted(settings, target.config) {
            let Some(value) = value else { continue };
            if name == DEAD_LETTER_TOPIC && !value.is_empty() && !self.topics.contains_key(&value) {
                self.notes
                    .push(format!("the dead-letter topic {value} of group {group} is not copied. Create it here"));
            }
            if let Err(error) = check_group_configs(&BTreeMap::from([(name, value)]), target.config) {
                self.problems.push(settings::failure(&format!("cannot copy a setting of group {group}: {error}")));
            }
        }
    }
}
