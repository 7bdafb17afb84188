//! Whether a running cluster of Apache Kafka can move to Klamm node by node, judged by what its brokers report.
//!
//! Invariant: no finding has the value of a setting other than the name of a class, which cannot be a secret.

#[cfg(test)]
mod tests;

use crate::config::{check_topic_configs, refusal_of_broker_setting};
use crate::metadata::{CLUSTER_FEATURES, METADATA_VERSION, METADATA_VERSION_MIN};
use std::collections::BTreeMap;

/// How many names a finding lists.
const NAMES_SHOWN_MAX: usize = 5;

/// What a cluster reports.
#[derive(Debug, Default)]
pub struct Report {
    /// The finalized levels.
    pub features: BTreeMap<String, i16>,
    /// The settings of each broker that are not defaults. Secret ones have no value.
    pub brokers: BTreeMap<i32, BTreeMap<String, Option<String>>>,
    /// The overrides of each topic.
    pub topics: BTreeMap<String, BTreeMap<String, String>>,
    /// All partitions.
    pub partitions: Vec<Replicas>,
}

/// The replicas of a partition.
#[derive(Debug)]
pub struct Replicas {
    /// The name of the partition.
    pub name: String,
    /// How many it has.
    pub count: usize,
    /// How many are in sync; 0 without a leader.
    pub in_sync: usize,
    /// `min.insync.replicas`.
    pub required: usize,
}

/// What a finding means for the move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The cluster depends on something that Klamm lacks.
    Blocks,
    /// A step must come first.
    First,
    /// Clients will notice the move.
    Warning,
}

/// Something that matters for the move.
#[derive(Debug, PartialEq, Eq)]
pub struct Finding {
    /// What it means.
    pub effect: Effect,
    /// What was seen.
    pub what: String,
    /// What to do.
    pub advice: String,
}

fn finding(effect: Effect, what: impl Into<String>, advice: impl Into<String>) -> Finding {
    Finding { effect, what: what.into(), advice: advice.into() }
}

impl Report {
    /// All findings, the gravest first.
    pub fn findings(&self) -> Vec<Finding> {
        let mut all = [self.of_features(), self.of_brokers(), self.of_topics(), self.of_partitions()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>();
        all.sort_by_key(|finding| finding.effect);
        all
    }

    fn of_features(&self) -> Vec<Finding> {
        if !self.features.contains_key(METADATA_VERSION) {
            let advice = "Upgrade it to Apache Kafka 4.1 or newer, by Kafka's own procedure. Or copy it to a new cluster with \
                          a mirror, which keeps all offsets (docs/operations/mirroring.md)";
            return vec![finding(
                Effect::First,
                "the cluster has no metadata.version, so it does not use KRaft",
                advice,
            )];
        }
        let enabled = self.features.iter().filter(|(_, level)| **level != 0);
        enabled.filter_map(|(name, level)| Self::of_feature(name, *level)).collect()
    }

    fn of_feature(name: &str, level: i16) -> Option<Finding> {
        let what = format!("{name} is at level {level}");
        let tool = "kafka-features.sh --bootstrap-server HOST:PORT";
        Some(match CLUSTER_FEATURES.iter().find(|feature| feature.name == name).map(|feature| &feature.levels) {
            Some(levels) if levels.contains(&level) => return None,
            Some(_) if name == METADATA_VERSION && level < METADATA_VERSION_MIN => {
                let advice =
                    format!("With Apache Kafka 4.1 or newer on all nodes, run `{tool} upgrade --release-version 4.1`");
                finding(Effect::First, what, advice)
            }
            Some(levels) => finding(
                Effect::Blocks,
                what,
                format!("Use a version of Klamm that supports more than level {}", levels.end()),
            ),
            None => finding(Effect::First, what, format!("Run `{tool} downgrade --feature {name}=0`")),
        })
    }

    /// Brokers with the same obstacle share a finding.
    fn of_brokers(&self) -> Vec<Finding> {
        let mut brokers: BTreeMap<(Effect, String, String), Vec<String>> = BTreeMap::new();
        for (id, settings) in &self.brokers {
            let of_settings = settings.iter().filter_map(|(name, value)| of_setting(name, value.as_deref()));
            for Finding { effect, what, advice } in of_settings.chain(of_kerberos(settings)) {
                brokers.entry((effect, what, advice)).or_default().push(id.to_string());
            }
        }
        let merged = |((effect, what, advice), ids): ((_, _, String), Vec<_>)| {
            let noun = if ids.len() == 1 { "broker" } else { "brokers" };
            finding(effect, format!("{what} ({noun} {})", listed(&ids)), advice)
        };
        brokers.into_iter().map(merged).collect()
    }

    fn of_topics(&self) -> Vec<Finding> {
        let mut topics: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (topic, overrides) in &self.topics {
            for (name, value) in overrides {
                let setting = [(name.clone(), value.clone())].into();
                if check_topic_configs(&setting).is_err() || crate::config::Tiering::from_configs(&setting).is_enabled()
                {
                    topics.entry(name).or_default().push(topic.clone());
                }
            }
        }
        let merged = |(name, topics): (&str, Vec<String>)| match name {
            "remote.storage.enable" => finding(
                Effect::Blocks,
                format!("topics have tiered storage: {}", listed(&topics)),
                "Klamm cannot read their remote records. Mirror the cluster instead (`klamm mirror check`)",
            ),
            _ => finding(
                Effect::First,
                format!("Klamm does not support the value of {name}: {}", listed(&topics)),
                format!("Remove the setting from these topics: `klamm config set topic NAME {name}=`"),
            ),
        };
        topics.into_iter().map(merged).collect()
    }

    fn of_partitions(&self) -> Vec<Finding> {
        let matching = |effect, what: &str, advice: &str, is_so: fn(&Replicas) -> bool| {
            let names = self.partitions.iter().filter(|partition| is_so(partition));
            let names: Vec<_> = names.map(|partition| partition.name.clone()).collect();
            (!names.is_empty()).then(|| finding(effect, format!("{what}: {}", listed(&names)), advice))
        };
        let all = [
            matching(
                Effect::First,
                "partitions have replicas that are not in sync",
                "Start all brokers, and wait until they have caught up",
                |partition| partition.in_sync < partition.count,
            ),
            matching(
                Effect::Warning,
                "partitions have no more replicas than min.insync.replicas",
                "They refuse acks=all while one of their brokers is replaced. Add a replica, or accept that",
                |partition| (2..=partition.required).contains(&partition.count),
            ),
            matching(
                Effect::Warning,
                "partitions have one replica",
                "They are unavailable while their broker is replaced. Add replicas, or accept that",
                |partition| partition.count == 1,
            ),
        ];
        all.into_iter().flatten().collect()
    }
}

fn of_setting(name: &str, value: Option<&str>) -> Option<Finding> {
    let items = || value.unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty());
    let names_classes = [".class", ".class.name", ".reporters", ".assignors"].iter().any(|end| name.ends_with(end));
    let is_foreign = |class: &&str| class.contains('.') && !class.starts_with("org.apache.kafka.");
    if let Some(class) = items().find(is_foreign).filter(|_| names_classes) {
        let what = format!("{name} has the plug-in {class}");
        return Some(match name.ends_with(".reporters") {
            true => finding(Effect::Warning, what, "Klamm loads no Java classes. Collect its metrics with Prometheus"),
            false => finding(Effect::Blocks, what, "Klamm loads no Java classes. Run the brokers without it first"),
        });
    }
    if name == "log.dirs" && items().count() > 1 {
        let advice = "Klamm has one data directory. Let new brokers join, and move the partitions to them";
        return Some(finding(Effect::Blocks, "log.dirs has several directories", advice));
    }
    if name.contains("sasl.oauthbearer.assertion.") && name.ends_with(".file") {
        let advice = "Klamm signs no assertions. Let the nodes get their tokens with a client secret, or from a file";
        return Some(finding(Effect::First, format!("{name} is set"), advice));
    }
    refusal_of_broker_setting(name, value).map(|advice| finding(Effect::Blocks, format!("{name} is set"), advice))
}

/// GSSAPI is the default mechanism, so it matters only on listeners with SASL.
fn of_kerberos(settings: &BTreeMap<String, Option<String>>) -> Vec<Finding> {
    let value = |name: &str| settings.get(name)?.as_deref();
    let pairs = |name: &str| value(name).unwrap_or_default().split(',').filter_map(|item| item.trim().split_once(':'));
    let has_kerberos = |listener: &&str| {
        let mapped = pairs("listener.security.protocol.map").find(|(name, _)| name.eq_ignore_ascii_case(listener));
        let own = format!("listener.name.{}.sasl.enabled.mechanisms", listener.to_lowercase());
        let mechanisms = value(&own).or(value("sasl.enabled.mechanisms")).unwrap_or("GSSAPI");
        mapped.map_or(*listener, |(_, protocol)| protocol).to_uppercase().starts_with("SASL")
            && mechanisms.contains("GSSAPI")
    };
    let advice = "Klamm has no Kerberos. Move the clients to SCRAM, OAUTHBEARER or certificates, and remove GSSAPI from \
                  sasl.enabled.mechanisms";
    let listeners = pairs("listeners").map(|(name, _)| name).filter(has_kerberos);
    listeners.map(|name| finding(Effect::Blocks, format!("listener {name} accepts Kerberos"), advice)).collect()
}

fn listed(names: &[String]) -> String {
    let shown = names[..names.len().min(NAMES_SHOWN_MAX)].join(", ");
    match names.len().saturating_sub(NAMES_SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
