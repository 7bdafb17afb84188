//! Mirrors: copies of another cluster's topics and group offsets, with the same bytes at the same offsets.
//!
//! Invariants:
//! * the source sees an ordinary consumer that only reads and describes;
//! * a mirror deletes only records below the log start of the same topic at the source. In any doubt, the topic stops;
//! * each connection to the source is checked for its cluster id;
//! * all durable state is in the logs, in [`Mirrored`](crate::config::Mirrored) and in [`MirrorNotes`](crate::metadata::MirrorNotes).
//!
//! | task | runs on | file |
//! |---|---|---|
//! | read the source's metadata | every broker | `link.rs` |
//! | allow retention and compaction while the settings are current | every broker | `confirmations.rs` |
//! | copy records | the leader of each partition | `copier/` |
//! | copy offsets, and the settings of share groups | the coordinator of each group | `groups/` |
//! | create topics; copy settings, ACLs and quotas | the unfenced broker with the lowest id | `planner/` |
//! | abort the source's transactions after a promotion | the leader of each partition | `promoted.rs` |
//!
//! `broker` runs the tasks. The command line and the console show the [`status`].

mod access;
mod batches;
pub mod check;
mod confirmations;
mod copier;
mod groups;
mod link;
mod local;
mod local_report;
mod plan;
mod planner;
mod problem;
mod promoted;
pub mod query;
mod replicas;
pub mod report;
mod source;
mod source_health;
pub mod status;
mod stored_times;
mod used_ids;

pub use local::LocalCluster;
pub use source::client_settings;

use crate::config::MirrorConfig;
use crate::runtime::{Task, Watched};
use link::Link;
use query::{Query, Reply};
use report::{MirrorReport, TopicReport};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use used_ids::UsedIds;

const START_TIME_MAX: Duration = Duration::from_secs(10);
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(10);
const START_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The mirrors of a broker.
pub struct Mirrors {
    local: Arc<LocalCluster>,
    links: Vec<Arc<Link>>,
    used_ids: Arc<UsedIds>,
    /// A check reads from every partition of the source, so only one runs at a time.
    checking: tokio::sync::Mutex<()>,
}

impl Mirrors {
    /// Creates the mirrors without running them.
    pub fn new(configs: &[MirrorConfig], local: LocalCluster) -> Mirrors {
        if !configs.is_empty() {
            // Consumers arrive with the member ids that the source has given them.
            local.groups.let_unknown_members_rejoin();
            // The source may protect its records.
            crate::system::close_to_others(&local.partitions.config().data_dir);
        }
        let local = Arc::new(local);
        let links = configs.iter().map(|config| Arc::new(Link::new(config.clone(), local.clone()))).collect();
        Mirrors { local, links, used_ids: Arc::default(), checking: tokio::sync::Mutex::default() }
    }

    /// The background work.
    pub fn tasks(&self) -> Vec<Task> {
        let mut tasks: Vec<Task> = vec![Box::pin(promoted::abort_transactions(self.local.clone()))];
        tasks.push(Box::pin(self.used_ids.clone().collect(self.local.clone())));
        for link in &self.links {
            tasks.push(Box::pin(link.clone().watch_source()));
            tasks.push(Box::pin(link.clone().store_stops()));
            tasks.push(Box::pin(link.clone().store_gaps()));
            tasks.push(Box::pin(copier::run(link.clone())));
            tasks.push(Box::pin(confirmations::run(link.clone())));
            tasks.push(Box::pin(groups::run(link.clone())));
            tasks.push(Box::pin(planner::run(link.clone())));
        }
        tasks
    }

    /// Whether a mirror is about to create this topic, so that a client's request for its metadata must not.
    pub fn expects_topic(&self, name: &str) -> bool {
        self.links.iter().any(|link| link.expects_topic(name))
    }

    /// The same, but also while the source of a mirror that selects the topic is unreachable.
    pub fn may_create(&self, name: &str) -> bool {
        self.links.iter().any(|link| link.may_create(name))
    }

    /// Waits until the first records of each topic are copied, or have failed.
    pub async fn wait_for_topics(&self) {
        let is_pending = |topic: &TopicReport| topic.lag().is_none() && topic.cause().is_none();
        let is_starting = |link: &Arc<Link>| {
            link.source.current().is_none() || self.reports().iter().flat_map(|report| &report.topics).any(is_pending)
        };
        let deadline = Instant::now() + START_TIME_MAX;
        while self.links.iter().any(is_starting) && Instant::now() < deadline {
            sleep(START_CHECK_INTERVAL).await;
        }
    }

    /// This broker's part of each mirror. Takes no lock of a log.
    pub fn reports(&self) -> Vec<MirrorReport> {
        local_report::build(&self.local, &self.links, None)
    }

    async fn fresh_reports(&self) -> Vec<MirrorReport> {
        let now = Instant::now();
        self.links.iter().flat_map(|link| [&link.needs_groups, &link.needs_planning]).for_each(Notify::notify_one);
        for link in &self.links {
            let mut rounds = link.groups.subscribe();
            let fresh = rounds.wait_for(|last| last.as_ref().is_some_and(|last| last.began >= now));
            let _ = timeout_at(now + COMPARISON_TIME_MAX, fresh).await;
            let _ = timeout_at(now + COMPARISON_TIME_MAX, link.planned_at.subscribe().wait_for(|at| *at >= Some(now)))
                .await;
        }
        local_report::build(&self.local, &self.links, Some(now))
    }

    /// Answers the query of a command or of another broker.
    pub async fn answer(&self, query: &Query) -> Reply {
        match query {
            Query::Reports => Reply::Reports(self.reports()),
            Query::FreshReports => Reply::Reports(self.fresh_reports().await),
            Query::UsedIds(ids) => Reply::UsedIds(self.used_ids.find(&self.local, ids)),
            Query::Check(name) => {
                let Some(link) = self.links.iter().find(|link| link.config.name == *name) else {
                    return Reply::UnknownMirror;
                };
                let _only_one = self.checking.lock().await;
                let mirror = MirrorConfig { cluster_id: link.source_id(), ..link.config.clone() };
                let config = self.local.partitions.config();
                let target =
                    check::Target { config: &config, brokers: Some(self.local.membership.image().brokers.len()) };
                Reply::Check(Box::pin(check::run(&mirror, target)).await)
            }
        }
    }
}
