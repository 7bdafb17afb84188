//! Reads and changes the settings of many topics, and single ones of other resources.

use super::Admin;
use crate::wire::ErrorCode;
use crate::{Destination, Error, check, text};
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
    alter_configs_request,
};
use klamm_protocol::metadata::MirrorNotes;
use std::collections::BTreeMap;

/// `ConfigResource.Type`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// `DescribeConfigsResponse.ConfigSource`.
const TOPIC_OVERRIDE: i8 = 1;
const GROUP_OVERRIDE: i8 = 8;
/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;
const TOPICS_PER_REQUEST: usize = 500;

/// New values by name; `None` removes an override.
pub type SettingChanges = BTreeMap<String, Option<String>>;

/// A setting of a topic.
#[derive(Clone, Debug)]
pub struct TopicSetting {
    pub name: String,
    pub value: String,
    /// Whether the topic sets it. Otherwise the value is the broker's.
    pub is_override: bool,
}

/// A setting of a group.
#[derive(Clone, Debug)]
pub struct GroupSetting {
    pub name: String,
    pub value: Option<String>,
    /// Whether the group sets it. Otherwise the value is the broker's.
    pub is_override: bool,
}

impl Admin {
    /// The groups that have settings of their own. They need not exist.
    pub async fn configured_groups(&self) -> Result<Vec<String>, Error> {
        let request = ListConfigResourcesRequest::default().with_resource_types(vec![GROUP]);
        // Version 0 lists no groups.
        let response = self.router.ask_in_version(Destination::AnyBroker, 1, request).await?;
        check(response.error_code, None, "could not list the groups with settings")?;
        Ok(response.config_resources.iter().map(|group| group.resource_name.to_string()).collect())
    }

    /// The settings of a group.
    pub async fn group_settings(&self, group: &str) -> Result<Vec<GroupSetting>, Error> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(text(group))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let mut settings = Vec::new();
        for result in self.ask(Destination::AnyBroker, |_| request).await?.results {
            let what = format!("could not read the settings of group {group}, which needs DescribeConfigs on it");
            check(result.error_code, result.error_message.as_deref(), what)?;
            settings.extend(result.configs.into_iter().map(|setting| GroupSetting {
                name: setting.name.to_string(),
                value: setting.value.map(|value| value.to_string()),
                is_override: setting.config_source == GROUP_OVERRIDE,
            }));
        }
        Ok(settings)
    }

    /// Changes one setting of a group; `None` removes the override.
    pub async fn alter_group_setting(&self, group: &str, name: &str, value: Option<String>) -> Result<(), Error> {
        let resource = alteration(&(group.to_owned(), SettingChanges::from([(name.to_owned(), value)])));
        let request =
            IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_resource_type(GROUP)]);
        let results = self.ask(Destination::Controller, |_| request).await?.responses;
        let what = format!("could not change {name} of group {group}");
        results.iter().try_for_each(|one| check(one.error_code, one.error_message.as_deref(), &what))
    }

    /// A setting of a broker; `None` if it does not respond, or the user may not see it.
    pub async fn broker_setting(&self, broker: i32, name: &str) -> Option<String> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(BROKER)
            .with_resource_name(text(&broker.to_string()))
            .with_configuration_keys(Some(vec![text(name)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let mut response = self.ask(Destination::Broker(broker), |_| request).await.ok()?;
        Some(response.results.pop()?.configs.pop()?.value?.to_string())
    }

    /// Removes all [notes](MirrorNotes) of a mirror.
    pub async fn remove_mirror_notes(&self, mirror: &str) -> Result<(), Error> {
        let resource = alter_configs_request::AlterConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(text(&MirrorNotes::resource(mirror)));
        let request = AlterConfigsRequest::default().with_resources(vec![resource]);
        let results = self.ask(Destination::Controller, |_| request).await?.responses;
        results
            .iter()
            .try_for_each(|one| check(one.error_code, one.error_message.as_deref(), "could not remove the mirror"))
    }

    /// Changes the [notes](MirrorNotes) of a mirror.
    pub async fn alter_mirror_notes(&self, mirror: &str, changes: SettingChanges) -> Result<(), Error> {
        for some in Vec::from_iter(changes).chunks(TOPICS_PER_REQUEST) {
            let resource = alteration(&(MirrorNotes::resource(mirror), some.iter().cloned().collect()));
            let request =
                IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_resource_type(GROUP)]);
            for result in self.ask(Destination::Controller, |_| request).await?.responses {
                check(
                    result.error_code,
                    result.error_message.as_deref(),
                    "could not change the mirror, which needs AlterConfigs on the cluster",
                )?;
            }
        }
        Ok(())
    }

    /// The settings of each topic, or its error.
    pub async fn topic_settings(
        &self,
        topics: &[&str],
    ) -> Result<BTreeMap<String, Result<Vec<TopicSetting>, ErrorCode>>, Error> {
        let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_configuration_keys(None);
        let mut found = BTreeMap::new();
        for names in topics.chunks(TOPICS_PER_REQUEST) {
            let resources = names.iter().map(|name| resource.clone().with_resource_name(text(name))).collect();
            let request = DescribeConfigsRequest::default().with_resources(resources);
            for result in self.ask(Destination::AnyBroker, |_| request).await?.results {
                let settings = result.configs.into_iter().filter_map(|setting| {
                    let is_override = setting.config_source == TOPIC_OVERRIDE;
                    Some(TopicSetting {
                        name: setting.name.to_string(),
                        value: setting.value?.to_string(),
                        is_override,
                    })
                });
                found.insert(
                    result.resource_name.to_string(),
                    result.error_code.err().map_or(Ok(settings.collect()), Err),
                );
            }
        }
        Ok(found)
    }

    /// Changes settings. Returns the topics that were refused.
    pub async fn alter_topics(&self, topics: &[(String, SettingChanges)]) -> Result<Vec<(String, Error)>, Error> {
        let mut refused = Vec::new();
        for some in topics.chunks(TOPICS_PER_REQUEST) {
            let request =
                IncrementalAlterConfigsRequest::default().with_resources(some.iter().map(alteration).collect());
            for result in self.ask(Destination::Controller, |_| request).await?.responses {
                let name = result.resource_name.to_string();
                let what = format!("could not change topic {name}");
                refused.extend(
                    check(result.error_code, result.error_message.as_deref(), what).err().map(|error| (name, error)),
                );
            }
        }
        Ok(refused)
    }

    /// Like [`alter_topics`](Admin::alter_topics), but fails if a topic was refused.
    pub async fn alter_all_topics(&self, topics: &[(String, SettingChanges)]) -> Result<(), Error> {
        self.alter_topics(topics).await?.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }
}

fn alteration((topic, changes): &(String, SettingChanges)) -> AlterConfigsResource {
    let configs = changes.iter().map(|(name, value)| {
        let operation = if value.is_some() { SET } else { DELETE };
        AlterableConfig::default()
            .with_name(text(name))
            .with_value(value.as_deref().map(text))
            .with_config_operation(operation)
    });
    AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configs(configs.collect())
}
