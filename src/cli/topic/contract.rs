//! What a person must confirm before a topic gets a contract.

use crate::client::Cluster;
use crate::input::encoding::RegistryOption;
use crate::settings::{ResourceType, Setting, settings_of};
use crate::tools::schema::Part;
use crate::{Confirmation, Failure, usage};
use clap::Args;
use klamm_config::Contract;
use std::collections::BTreeMap;

/// The options of the commands that can set a contract.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Consent {
    /// Skip the confirmation before a contract rejects records.
    #[arg(short, long)]
    yes: bool,
    /// Set a contract although its subject is missing or cannot be enforced.
    #[arg(long)]
    force: bool,
}

impl Consent {
    /// Whether to proceed with changes to an existing topic.
    pub(crate) async fn to_alter(
        self,
        cluster: &mut Cluster,
        topic: &str,
        changes: &[String],
    ) -> Result<bool, Failure> {
        if !changes.iter().any(|change| is_of_contract(change)) {
            return Ok(true);
        }
        let settings = settings_of(cluster, ResourceType::Topic, topic).await?;
        self.to_change(cluster, topic, &Vec::from_iter(settings.iter().filter_map(Setting::topic_override)), changes)
    }

    /// Whether to proceed. `own` and `changes` are `NAME=VALUE`.
    pub(super) fn to_change(
        self,
        cluster: &Cluster,
        topic: &str,
        own: &[String],
        changes: &[String],
    ) -> Result<bool, Failure> {
        let mut configs = BTreeMap::new();
        apply(&mut configs, own);
        let before = Contract::from_configs(&configs);
        apply(&mut configs, changes);
        // The broker explains invalid settings.
        let is_valid = klamm_config::check_topic_configs(&configs_of_contract(&configs)).is_ok()
            && Contract::check(&configs).is_ok();
        let Some(after) = Contract::from_configs(&configs).filter(|_| is_valid) else { return Ok(true) };
        let refuses_more = after.refuses_more_than(before);
        if !self.force && (refuses_more || before.is_none_or(|before| !before.has_same_checks(after))) {
            let obstacle = find_obstacle(cluster, topic, after).unwrap_or_else(|error| Some(error.to_string()));
            if let Some(obstacle) = obstacle {
                return Err(usage(format!(
                    "no record could meet this contract: {obstacle}. Add a schema with `klamm schema register`, or add --force"
                )));
            }
        }
        if !refuses_more {
            return Ok(true);
        }
        let preview = format!("Topic {topic} will refuse records that break its contract.\n{}", Contract::TRAP);
        Confirmation::skipped_if(self.yes).confirm(&preview, "Reject such records?")
    }
}

/// Whether `NAME=VALUE` belongs to a contract.
pub(super) fn is_of_contract(setting: &str) -> bool {
    setting.split_once('=').is_some_and(|(name, _)| Contract::is_setting(name.trim()))
}

fn apply(configs: &mut BTreeMap<String, String>, changes: &[String]) {
    for (name, value) in changes.iter().filter_map(|change| change.split_once('=')) {
        match value {
            "" => configs.remove(name.trim()),
            _ => configs.insert(name.trim().into(), value.into()),
        };
    }
}

/// Other values can still have units.
fn configs_of_contract(configs: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    configs.clone().into_iter().filter(|(name, _)| Contract::is_setting(name)).collect()
}

fn find_obstacle(cluster: &Cluster, topic: &str, contract: Contract) -> Result<Option<String>, Failure> {
    // The broker takes schemas only from its own registry.
    let registry = crate::schema::built_in_registry(cluster.settings())?;
    let registry = registry.map_or_else(|| RegistryOption::default().open(cluster.settings()), |own| Ok(Some(own)))?;
    let Some(registry) = registry else { return Ok(Some("this broker has no listen under [registry]".into())) };
    for (part, checks) in [(Part::Key, contract.key), (Part::Value, contract.value)] {
        if checks.are_any()
            && let Some(obstacle) = registry.subject_rules(&part.subject(topic), part, checks)?.obstacle()
        {
            return Ok(Some(obstacle));
        }
    }
    Ok(None)
}
