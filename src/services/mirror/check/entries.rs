//! Accounts for each entry of a mirror's `topics`. The source omits the topics that a user may not describe, like missing ones.

use super::Check;
use crate::client::{Cluster, Error};
use crate::config::MirrorConfig;
use crate::mirror::problem::Problem;
use crate::types::TopicName;
use crate::wire::ErrorCode;

/// A user who may describe this topic, which nobody has, may describe all that no ACL denies.
const UNUSED_NAME: &str = "klamm-mirror-check-of-permissions";

impl Check {
    pub(super) async fn account_for_entries(&mut self, cluster: &Cluster, config: &MirrorConfig) -> Result<(), Error> {
        let entries = &config.topics.included;
        let listed = cluster.metadata(None).await?.topics;
        let names = || listed.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str()));
        let unmatched = entries.unmatched(names());
        let not_excluded = entries.unmatched(names().filter(|name| config.topics.excluded.matches(name)));
        for entry in entries.unmatched(self.topics.keys().map(String::as_str)) {
            let reason = if !not_excluded.contains(&entry) {
                self.notes.push(format!("the entry {entry} of `topics` has only topics in `exclude_topics`"));
                continue;
            } else if !unmatched.contains(&entry) {
                "its topics are unavailable, or internal: names that start with __ are never copied".into()
            } else if TopicName::new(entry).is_ok() && is_denied(cluster, entry).await? {
                Problem::Forbidden.to_string()
            } else {
                "the source has no such topic that the mirror's user may describe. Correct or remove the entry".into()
            };
            self.problems.push(format!("the entry {entry} of `topics` is not copied: {reason}"));
        }
        let mut patterns = entries.unmatched(std::iter::empty());
        patterns.retain(|entry| TopicName::new(entry).is_err());
        if !patterns.is_empty() && is_denied(cluster, UNUSED_NAME).await? {
            let patterns = patterns.join(", ");
            self.notes.push(format!(
                "the user may not describe all topics, so the source may have more that match {patterns}"
            ));
        }
        Ok(())
    }
}

async fn is_denied(cluster: &Cluster, topic: &str) -> Result<bool, Error> {
    let found = cluster.metadata(Some(vec![topic])).await?.topics;
    Ok(found.iter().any(|one| one.error_code == ErrorCode::TopicAuthorizationFailed.code()))
}
