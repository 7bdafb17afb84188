//! The input of a diagnosis, and the requests that gather it.

use super::{WantedTopic, transactions, unknown_topics};
use crate::client::admin::{Admin, Group, GroupLag, PartitionLag, ShareStatuses, ask_each, partition_key};
use crate::client::security::Resource;
use crate::client::{Destination, Partition};
use crate::types::{GroupKind, Offset};
use kafka_protocol::messages::MetadataRequest;
use klamm_services::applications::clients::NamedClient;
use klamm_services::applications::query::{GroupReport, Query, shortened_topics};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Whether the reader of a diagnosis may describe a resource.
pub type IsVisible<'a> = &'a dyn Fn(Resource<'_>) -> bool;

/// The least [weight](super::Weight) of the remarks whose facts are gathered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    Warnings,
    /// Some of these compare a name with those of all topics.
    Hints,
}

/// What is known about a group. What is unknown is empty.
pub struct Facts<'a> {
    pub group: &'a Group,
    /// Only the partitions that the reader may see. The diagnosis names no other.
    pub lag: &'a GroupLag,
    pub report: GroupReport,
    /// The first offsets of partitions with a commit.
    pub starts: Arc<HashMap<Partition, i64>>,
    /// The topics that `max_size` has shortened, if the group has missed records.
    pub shortened: Arc<BTreeSet<String>>,
    /// By producer id.
    pub transactional_ids: HashMap<i64, String>,
    /// By producer id.
    pub transactional_clients: HashMap<i64, NamedClient>,
    pub unknown_topics: Vec<WantedTopic>,
    /// What the leaders report about a share group. The caller adds it, because it also shows it.
    pub share_statuses: ShareStatuses,
    /// The number of partitions of each topic, if the group may read an empty one.
    pub topics: Arc<BTreeMap<String, usize>>,
    /// Whether the lag in the topics that the group reads has grown throughout the last minutes.
    pub is_growing: bool,
    /// What the metrics of the members say about the lag, in whole sentences.
    pub client_report: Option<String>,
}

impl<'a> Facts<'a> {
    /// Only what the description and the lag contain.
    pub fn new(group: &'a Group, lag: &'a GroupLag) -> Facts<'a> {
        Facts {
            group,
            lag,
            report: GroupReport::default(),
            starts: Arc::default(),
            shortened: Arc::default(),
            transactional_ids: HashMap::new(),
            transactional_clients: HashMap::new(),
            unknown_topics: Vec::new(),
            share_statuses: ShareStatuses::new(),
            topics: Arc::default(),
            is_growing: false,
            client_report: None,
        }
    }

    /// [`gather_all`](Facts::gather_all) for one group, with all facts.
    pub async fn gather(admin: &Admin, group: &'a Group, lag: &'a GroupLag, is_visible: IsVisible<'_>) -> Facts<'a> {
        let mut all = [Facts::new(group, lag)];
        Facts::gather_all(admin, &mut all, Detail::Hints, is_visible).await;
        let [facts] = all;
        facts
    }

    /// Adds what the brokers know, with a number of requests that does not grow with the groups. A request that fails leaves its facts
    /// unknown.
    pub async fn gather_all(admin: &Admin, all: &mut [Facts<'_>], detail: Detail, is_visible: IsVisible<'_>) {
        unknown_topics::add_subscriptions(admin, all, is_visible).await;
        let mut all = Vec::from_iter(all.iter_mut().filter(|facts| facts.group.kind != GroupKind::Share));
        add_reports(admin, &mut all, is_visible).await;
        add_starts(admin, &mut all).await;
        if all.iter().any(|facts| facts.lag.partitions.iter().any(|lag| facts.missed(lag).is_some())) {
            let shortened = Arc::new(shortened_topics(admin).await);
            all.iter_mut().for_each(|facts| facts.shortened = shortened.clone());
        }
        transactions::add_producers(admin, &mut all, is_visible).await;
        if detail == Detail::Hints {
            unknown_topics::add_requests(admin, &mut all, is_visible).await;
            add_topics(admin, &mut all, is_visible).await;
        }
    }

    /// The offsets between the commit and the start of a partition, if there are any.
    pub(super) fn missed(&self, lag: &PartitionLag) -> Option<i64> {
        let start = self.starts.get(&partition_key(&lag.partition))?;
        Some(start - lag.committed?.0).filter(|missed| *missed > 0)
    }
}

async fn add_reports(admin: &Admin, all: &mut [&mut Facts<'_>], is_visible: IsVisible<'_>) {
    let mut by_coordinator = BTreeMap::<i32, Vec<String>>::new();
    for group in all.iter().map(|facts| facts.group) {
        let coordinator = match group.coordinator {
            Some(coordinator) => Ok(coordinator),
            None => admin.router().find(Destination::Group(group.id.as_str())).await,
        };
        coordinator.into_iter().for_each(|broker| by_coordinator.entry(broker).or_default().push(group.id.to_string()));
    }
    let reports = ask_coordinators::<(String, GroupReport)>(admin, &by_coordinator, Query::Groups).await;
    let mut reports = HashMap::<_, _>::from_iter(reports);
    for facts in all {
        facts.report = reports.remove(facts.group.id.as_str()).unwrap_or_default();
        facts.report.retain_topics(|topic| is_visible(Resource::Topic(topic)));
    }
}

/// Sends each coordinator a query about its groups, and joins the replies.
pub(super) async fn ask_coordinators<T: DeserializeOwned>(
    admin: &Admin,
    groups: &BTreeMap<i32, Vec<String>>,
    query: fn(Vec<String>) -> Query,
) -> Vec<T> {
    let ask =
        |broker: i32| async move { Ok(query(groups[&broker].clone()).ask(admin, broker).await?.unwrap_or_default()) };
    ask_each(groups.keys().copied().collect(), ask).await.found
}

async fn add_starts(admin: &Admin, all: &mut [&mut Facts<'_>]) {
    let mut known = HashMap::new();
    let mut unknown = HashSet::new();
    for facts in all.iter() {
        let needs_all = facts.report.first_commits.iter().any(|commit| commit.records.is_none());
        for lag in facts.lag.partitions.iter().filter(|lag| lag.committed.is_some() && lag.end.is_some()) {
            match lag.start {
                Some(start) => drop(known.insert(partition_key(&lag.partition), start.0)),
                None if needs_all || lag.unread().is_some() => drop(unknown.insert(&lag.partition)),
                None => {}
            }
        }
    }
    known.extend(admin.known_starts(Vec::from_iter(unknown.into_iter().map(partition_key))).await);
    let starts = Arc::new(known);
    all.iter_mut().for_each(|facts| facts.starts = starts.clone());
}

async fn add_topics(admin: &Admin, all: &mut [&mut Facts<'_>], is_visible: IsVisible<'_>) {
    let reads_empty_topic = |facts: &&mut &mut Facts<'_>| {
        let mut by_topic = facts.lag.partitions.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        by_topic.any(|partitions| partitions.iter().all(|lag| lag.end == Some(Offset::ZERO)))
    };
    let readers = Vec::from_iter(all.iter_mut().filter(reads_empty_topic));
    if !readers.is_empty() {
        let mut topics = topics(admin).await;
        topics.retain(|topic, _| is_visible(Resource::Topic(topic)));
        let topics = Arc::new(topics);
        readers.into_iter().for_each(|facts| facts.topics = topics.clone());
    }
}

pub(super) async fn topics(admin: &Admin) -> BTreeMap<String, usize> {
    let all = |version| MetadataRequest::default().with_topics((version == 0).then(Vec::new));
    let topics = admin.router().ask(Destination::AnyBroker, all).await.map(|found| found.topics).unwrap_or_default();
    topics.into_iter().filter_map(|topic| Some((topic.name?.to_string(), topic.partitions.len()))).collect()
}
