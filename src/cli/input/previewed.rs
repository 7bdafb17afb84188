//! Notices a topic that is created again while a command waits for its confirmation. The command would change other records than
//! those of its preview.

use crate::client::Cluster;
use crate::{Failure, usage};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The IDs of the topics in a preview.
pub struct PreviewedTopics(BTreeMap<String, Uuid>);

impl PreviewedTopics {
    /// Missing topics are left out.
    pub(crate) async fn look_up(cluster: &mut Cluster, names: Vec<&str>) -> Result<PreviewedTopics, Failure> {
        Ok(PreviewedTopics::of(&cluster.metadata(Some(names)).await?.topics))
    }

    pub(crate) fn of<'a>(topics: impl IntoIterator<Item = &'a MetadataResponseTopic>) -> PreviewedTopics {
        let found = topics.into_iter().filter(|topic| !topic.topic_id.is_nil());
        PreviewedTopics(found.filter_map(|topic| Some((topic.name.as_ref()?.to_string(), topic.topic_id))).collect())
    }

    pub(crate) async fn check_unchanged(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        let current = PreviewedTopics::look_up(cluster, self.0.keys().map(String::as_str).collect()).await?;
        match current.0.iter().find(|(name, id)| self.0.get(*name) != Some(id)) {
            Some((name, _)) => Err(usage(format!("{name} was deleted and created again: repeat the command"))),
            None => Ok(()),
        }
    }
}
