//! The input of a diagnosis, and the requests that gather it.

use super::{WantedTopic, transactions, unknown_topics};
use crate::client::admin::{Admin, Group, GroupLag, PartitionLag, ShareStatuses, partition_key};
use crate::client::security::Resource;
use crate::client::{Destination, Isolation, OffsetSpec, Partition};
use crate::types::{GroupKind, Offset};
use kafka_protocol::messages::MetadataRequest;
use klamm_services::applications::clients::NamedClient;
use klamm_services::applications::query::{GroupReport, Next, Query, shortened_topics};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Whether the reader of a diagnosis may describe a resource.
pub type IsVisible<'a> = &'a dyn Fn(Resource<'_>) -> bool;

/// What is known about a group. What is unknown is empty.
pub struct Facts<'a> {
    pub group: &'a Group,
    /// Only the partitions that the reader may see. The diagnosis names no other.
    pub lag: &'a GroupLag,
    pub report: GroupReport,
    /// The first offsets of partitions with a commit.
    pub starts: HashMap<Partition, i64>,
    /// The topics that `max_size` has shortened, if the group has missed records.
    pub shortened: BTreeSet<String>,
    /// By producer id.
    pub transactional_ids: HashMap<i64, String>,
    /// By producer id.
    pub transactional_clients: HashMap<i64, NamedClient>,
    pub unknown_topics: Vec<WantedTopic>,
    /// What the leaders report about a share group. The caller adds it, because it also shows it.
    pub share_statuses: ShareStatuses,
    /// The number of partitions of each topic, if the group may read an empty one.
    pub topics: BTreeMap<String, usize>,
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
            starts: HashMap::new(),
            shortened: BTreeSet::new(),
            transactional_ids: HashMap::new(),
            transactional_clients: HashMap::new(),
            unknown_topics: Vec::new(),
            share_statuses: ShareStatuses::new(),
            topics: BTreeMap::new(),
            is_growing: false,
            client_report: None,
        }
    }

    /// Adds what the brokers know. A request that fails leaves its facts unknown.
    pub async fn gather(admin: &Admin, group: &'a Group, lag: &'a GroupLag, is_visible: IsVisible<'_>) -> Facts<'a> {
        let mut facts = Facts::new(group, lag);
        facts.unknown_topics = unknown_topics::gather(admin, group, lag, is_visible).await;
        if group.kind == GroupKind::Share {
            return facts;
        }
        facts.report = report(admin, group.id.as_str()).await.unwrap_or_default();
        facts.report.retain_topics(|topic| is_visible(Resource::Topic(topic)));
        facts.starts = facts.find_starts(admin).await;
        if lag.partitions.iter().any(|lag| facts.missed(lag).is_some()) {
            facts.shortened = shortened_topics(admin).await;
        }
        if facts.report.waits.iter().any(|wait| matches!(wait.next, Next::Transaction { .. })) {
            let mut open = admin.coordinated_transactions().await.found;
            open.retain(|one| is_visible(Resource::TransactionalId(one.id.as_str())));
            facts.transactional_ids.extend(open.into_iter().map(|one| (one.producer_id.0, one.id.to_string())));
            facts.transactional_clients = transactions::clients(admin, &facts.report, is_visible).await;
        }
        let mut by_topic = lag.partitions.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        if by_topic.any(|partitions| partitions.iter().all(|lag| lag.end == Some(Offset::ZERO))) {
            facts.topics = topics(admin).await;
            facts.topics.retain(|topic, _| is_visible(Resource::Topic(topic)));
        }
        facts
    }

    /// The offsets between the commit and the start of a partition, if there are any.
    pub(super) fn missed(&self, lag: &PartitionLag) -> Option<i64> {
        let start = self.starts.get(&partition_key(&lag.partition))?;
        Some(start - lag.committed?.0).filter(|missed| *missed > 0)
    }

    async fn find_starts(&self, admin: &Admin) -> HashMap<Partition, i64> {
        let mut starts = HashMap::new();
        let mut unknown = Vec::new();
        let needs_all = self.report.first_commits.iter().any(|commit| commit.records.is_none());
        for lag in self.lag.partitions.iter().filter(|lag| lag.committed.is_some() && lag.end.is_some()) {
            match lag.start {
                Some(start) => drop(starts.insert(partition_key(&lag.partition), start.0)),
                None if needs_all || lag.unread().is_some() => {
                    unknown.push((partition_key(&lag.partition), OffsetSpec::Start))
                }
                None => {}
            }
        }
        if !unknown.is_empty() {
            starts.extend(admin.offsets(unknown, Isolation::ReadUncommitted).await.unwrap_or_default());
        }
        starts
    }
}

async fn report(admin: &Admin, id: &str) -> Option<GroupReport> {
    let coordinator = admin.router().find(Destination::Group(id)).await.ok()?;
    Query::Group(id.into()).ask(admin, coordinator).await.ok()?
}

pub(super) async fn topics(admin: &Admin) -> BTreeMap<String, usize> {
    let all = |version| MetadataRequest::default().with_topics((version == 0).then(Vec::new));
    let topics = admin.router().ask(Destination::AnyBroker, all).await.map(|found| found.topics).unwrap_or_default();
    topics.into_iter().filter_map(|topic| Some((topic.name?.to_string(), topic.partitions.len()))).collect()
}
