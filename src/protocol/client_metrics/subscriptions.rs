//! Which subscriptions apply to a client, and what they ask for together.
//!
//! Source: `ClientMetricsManager.createClientInstance`, `ClientMetricsInstanceMetadata`.

use super::{Sender, Subscription, patterns};
use crate::metadata::ClusterImage;
use crate::runtime::logging::warn;
use crate::types::TopicId;
use regex::bytes::Regex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// The default of `interval.ms`, and the longest interval that a client gets.
const INTERVAL_MAX: Duration = Duration::from_secs(300);
const ALL_METRICS: &str = "*";
/// The number of patterns in all subscriptions. Further ones match no client.
const PATTERNS_MAX: usize = 500;
/// The maximum number of cached lists of metrics.
const SHARED_LISTS_MAX: usize = 256;

type Configs = BTreeMap<String, String>;

/// The subscriptions of one image, ready for matching.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    source: Arc<BTreeMap<String, Configs>>,
    all: Vec<Compiled>,
    /// The metrics of each combination of indexes into `all`.
    lists: HashMap<Vec<usize>, Arc<[String]>>,
}

#[derive(Debug)]
struct Compiled {
    metrics: Vec<String>,
    interval: Duration,
    /// The last pattern for each property of a client; `None` if it is not supported.
    patterns: BTreeMap<String, Option<Regex>>,
}

impl Subscriptions {
    /// All metrics of the matching subscriptions, at the shortest of their intervals.
    pub(super) fn for_client(&mut self, sender: &Sender<'_>, image: &ClusterImage) -> Subscription {
        if !Arc::ptr_eq(&self.source, &image.client_metrics) {
            self.source = image.client_metrics.clone();
            let mut count = 0;
            self.all = self.source.iter().map(|(name, configs)| Compiled::new(name, configs, &mut count)).collect();
            if count > PATTERNS_MAX {
                warn!(
                    count,
                    ignored = count - PATTERNS_MAX,
                    "client metrics subscriptions have too many patterns; delete some"
                );
            }
            self.lists.clear();
        }
        if self.lists.len() >= SHARED_LISTS_MAX {
            self.lists.clear();
        }
        let matching: Vec<usize> = (0..self.all.len()).filter(|at| self.all[*at].matches(sender)).collect();
        let interval = matching.iter().map(|at| self.all[*at].interval).fold(INTERVAL_MAX, Duration::min);
        let metrics = self.lists.entry(matching).or_insert_with_key(|matching| {
            let names: BTreeSet<&String> = matching.iter().flat_map(|at| &self.all[*at].metrics).collect();
            let has_all = names.iter().any(|name| *name == ALL_METRICS);
            names.into_iter().filter(|name| !has_all || *name == ALL_METRICS).cloned().collect()
        });
        let start = crc32c::crc32c(&interval.as_millis().to_be_bytes());
        let checksum = metrics.iter().fold(start, |sum, name| crc32c::crc32c_append(!sum, name.as_bytes()));
        Subscription { id: checksum.cast_signed(), metrics: metrics.clone(), interval }
    }
}

impl Compiled {
    /// Adds the number of its patterns to `count`.
    fn new(name: &str, configs: &Configs, count: &mut usize) -> Compiled {
        let list = |setting| {
            let items = configs.get(setting).into_iter().flat_map(|text: &String| text.split(','));
            items.map(str::trim).filter(|item| !item.is_empty())
        };
        let compile = |(property, pattern): (&str, &str)| {
            *count += 1;
            if *count > PATTERNS_MAX {
                return (property.trim().to_owned(), None);
            }
            let whole = patterns::compile(pattern);
            if whole.is_err() {
                warn!(
                    name,
                    settings = pattern,
                    "a client metrics subscription matches no client; write a short pattern without look-around, back references or \\Q"
                );
            }
            (property.trim().to_owned(), whole.ok())
        };
        let interval = configs.get("interval.ms").and_then(|text| text.trim().parse().ok());
        Compiled {
            metrics: list("metrics").map(str::to_owned).collect(),
            interval: interval.map_or(INTERVAL_MAX, Duration::from_millis),
            patterns: list("match").filter_map(|item| item.split_once('=')).map(compile).collect(),
        }
    }

    fn matches(&self, sender: &Sender<'_>) -> bool {
        self.patterns.iter().all(|(property, pattern)| {
            pattern
                .as_ref()
                .zip(property_of(sender, property))
                .is_some_and(|(pattern, value)| pattern.is_match(value.as_bytes()))
        })
    }
}

fn property_of(sender: &Sender<'_>, property: &str) -> Option<String> {
    Some(match property {
        "client_instance_id" => TopicId(sender.instance).to_string(),
        "client_id" => sender.client_id.to_owned(),
        "client_software_name" => sender.software?.0.to_owned(),
        "client_software_version" => sender.software?.1.to_owned(),
        "client_source_address" => sender.peer.ip().to_canonical().to_string(),
        "client_source_port" => sender.peer.port().to_string(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_limited_in_size_and_number() {
        let is_compiled = |pattern: &str, mut count| {
            let configs = [("match".to_owned(), format!("client_id={pattern}"))].into();
            Compiled::new("billing", &configs, &mut count).patterns["client_id"].is_some()
        };
        assert!(is_compiled(r"billing-\w{1}.{100}", PATTERNS_MAX - 1));
        assert!(!is_compiled("billing", PATTERNS_MAX));
        assert!(!is_compiled(&".{1000}".repeat(8), 0));
    }
}
