//! What the tasks of one mirror share on a broker: the metadata of the source, the topics to stop, and their progress.

use super::local::{LocalCluster, LocalTopic};
use super::problem::Problem;
use super::replicas::Safety;
use super::report::{GroupReport, Progress};
use super::source::{SourceImage, client_settings};
use crate::client::admin::SettingChanges;
use crate::client::{Cluster, Error};
use crate::config::{MirrorConfig, MirrorState, Mirrored};
use crate::metadata::MirrorNotes;
use crate::runtime::logging::{error, info, warn};
use crate::runtime::{Watched, on_blocking_pool};
use crate::types::{TimestampMs, TopicId, TopicPartition};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

/// The least time between two requests for the source's metadata.
const REFRESH_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Link {
    pub(super) config: MirrorConfig,
    pub(super) local: Arc<LocalCluster>,
    /// The mirrored topics that existed when this broker started. Their logs may have lost records meanwhile.
    pub(super) earlier_topics: BTreeSet<TopicId>,
    /// The last metadata of the source; `None` before the first contact.
    pub(super) source: watch::Sender<Option<Arc<Source>>>,
    /// A leader of the source seems to have changed.
    pub(super) needs_refresh: Notify,
    pub(super) state: Mutex<LinkState>,
    /// The causes of stops that the metadata lacks.
    stops: Mutex<BTreeMap<TopicId, String>>,
    has_stops: Notify,
    /// The missed offsets that the metadata lacks, by their key there.
    gaps: Mutex<BTreeMap<String, Vec<Range<i64>>>>,
    has_gaps: Notify,
    /// The last stored gap of each key. An operator can accept it before the copy has continued.
    stored_gaps: Mutex<BTreeMap<String, Range<i64>>>,
    /// Keeps older metadata of the source from replacing newer.
    refreshing: tokio::sync::Mutex<()>,
    /// A command waits for a round of the planner.
    pub(super) needs_planning: Notify,
    /// When the last complete one began.
    pub(super) planned_at: watch::Sender<Option<Instant>>,
    /// A command waits for a comparison of the groups.
    pub(super) needs_groups: Notify,
    /// The last one.
    pub(super) groups: watch::Sender<Option<Arc<ComparedGroups>>>,
}

/// The result of one round over the groups that this broker coordinates.
#[derive(Debug)]
pub(super) struct ComparedGroups {
    pub(super) began: Instant,
    pub(super) ended: Instant,
    pub(super) coordinator_epochs: i64,
    /// No group can have been overlooked, and none has failed.
    pub(super) is_complete: bool,
    pub(super) reports: Vec<GroupReport>,
}

#[derive(Debug)]
pub(super) struct Source {
    pub(super) cluster: Cluster,
    pub(super) image: SourceImage,
}

/// The parts of a mirror's work that can fail as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Duty {
    Source,
    Topics,
    Stops,
    Gaps,
    Groups,
    Acls,
    Quotas,
}

/// What the tasks publish for reports.
#[derive(Debug, Default)]
pub(super) struct LinkState {
    pub(super) problems: BTreeMap<Duty, String>,
    /// The progress of the partitions led here, and when it was measured.
    pub(super) progress: BTreeMap<TopicId, Progress>,
    pub(super) measured_at: Option<TimestampMs>,
    pub(super) copied_bytes: u64,
    /// The results of the planner, by topic.
    pub(super) findings: BTreeMap<String, TopicFindings>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicFindings {
    pub(super) problem: Option<String>,
    pub(super) skipped_settings: Vec<String>,
    pub(super) is_source_compacted: bool,
    /// When the last round began that has copied the settings.
    pub(super) settings_copied_at: Option<TimestampMs>,
    pub(super) late_records: i64,
    /// When they were last counted in all partitions.
    pub(super) late_records_at: Option<TimestampMs>,
    pub(super) source_safety: Safety,
    /// While it is being promoted: whether it had the source's whole log in the last round, or why not.
    pub(super) completeness: Option<Result<(), String>>,
}

impl Link {
    pub(super) fn new(config: MirrorConfig, local: Arc<LocalCluster>) -> Link {
        Link {
            config,
            earlier_topics: local.topics().iter().map(|one| one.topic.id).collect(),
            local,
            source: watch::Sender::new(None),
            needs_refresh: Notify::new(),
            state: Mutex::default(),
            stops: Mutex::default(),
            has_stops: Notify::new(),
            gaps: Mutex::default(),
            has_gaps: Notify::new(),
            stored_gaps: Mutex::default(),
            refreshing: tokio::sync::Mutex::default(),
            needs_planning: Notify::new(),
            planned_at: watch::Sender::new(None),
            needs_groups: Notify::new(),
            groups: watch::Sender::new(None),
        }
    }

    /// The local topics of this mirror, by name.
    pub(super) fn topics(&self) -> BTreeMap<String, LocalTopic> {
        let own = self.local.topics().into_iter().filter(|local| local.mirrored.mirror == self.config.name);
        own.map(|local| (local.topic.name.to_string(), local)).collect()
    }

    /// The source, unless the last request for its metadata has failed.
    pub(super) fn reachable_source(&self) -> Option<Arc<Source>> {
        let has_failed = self.state.lock().problems.contains_key(&Duty::Source);
        self.source.current().filter(|_| !has_failed)
    }

    /// Waits for the mirror's interval, or a short time if a command asks for the next round.
    pub(super) async fn pause(&self, is_needed: &Notify) {
        sleep(REFRESH_PAUSE).await;
        let _ = timeout(self.config.interval.saturating_sub(REFRESH_PAUSE), is_needed.notified()).await;
    }

    /// Waits for the first metadata of the source.
    pub(super) async fn wait_for_contact(&self) {
        let _ = self.source.subscribe().wait_for(Option::is_some).await;
    }

    pub(super) fn expects_topic(&self, name: &str) -> bool {
        let has_failed = self.state.lock().problems.contains_key(&Duty::Source);
        !has_failed && self.may_create(name)
    }

    pub(super) fn may_create(&self, name: &str) -> bool {
        let is_selected = match self.source.current() {
            Some(source) => source.image.topics.contains_key(name),
            None => self.config.selects_topic(name),
        };
        is_selected && self.local.membership.image().mirror(&self.config.name).creatable()(name)
    }

    /// The id that the source must have; `None` before the planner has stored one.
    pub(super) fn source_id(&self) -> Option<String> {
        let stored = || self.local.membership.image().mirror(&self.config.name).source().map(str::to_owned);
        self.config.cluster_id.clone().or_else(stored)
    }

    /// Publishes the result of a duty, and logs when it begins or ceases to fail.
    pub(super) fn record_result(&self, duty: Duty, result: Result<(), impl ToString>) {
        let name = &self.config.name;
        let operation = match duty {
            Duty::Source => "read the metadata of the source",
            Duty::Topics => "copy topics and their settings",
            Duty::Stops => "stop topics",
            Duty::Gaps => "store missed offsets",
            Duty::Groups => "copy the offsets of groups",
            Duty::Acls => "copy ACLs",
            Duty::Quotas => "copy quotas",
        };
        let problems = &mut self.state.lock().problems;
        match result.map_err(|error| error.to_string()) {
            Ok(()) if problems.remove(&duty).is_some() => info!(name, operation, "mirror works again"),
            Ok(()) => {}
            Err(error) => {
                if problems.insert(duty, format!("could not {operation}: {error}")).is_none() {
                    warn!(name, operation, error, "mirror failed; retrying");
                }
            }
        }
    }

    /// Keeps [`source`](Link::source) current. Never returns.
    pub(super) async fn watch_source(self: Arc<Self>) {
        loop {
            let pause = if self.refresh().await.is_some() { REFRESH_PAUSE } else { self.config.interval };
            sleep(pause).await;
            let _ = timeout(self.config.interval.saturating_sub(pause), self.needs_refresh.notified()).await;
        }
    }

    /// Reads the metadata of the source now. `None` if that fails.
    pub(super) async fn refresh(&self) -> Option<Arc<Source>> {
        let _only_one = self.refreshing.lock().await;
        let result = self.read_source().await;
        if matches!(result, Err(Problem::OwnCluster | Problem::OtherCluster(_))) {
            // The client may have learned the wrong brokers.
            self.source.send_replace(None);
        }
        self.record_result(Duty::Source, result);
        self.reachable_source()
    }

    async fn read_source(&self) -> Result<(), Problem> {
        let local = self.local.membership.image();
        let known = self.source.current();
        let read = async {
            // The file may have a new password.
            let config = self.config.clone();
            let mut settings = on_blocking_pool(move || client_settings(&config)).await?;
            settings.cluster_id = self.source_id().or_else(|| Some(known.as_ref()?.image.cluster_id.clone()));
            if settings.cluster_id.is_none() {
                let first = Cluster::connect(settings.clone()).await?.metadata(Some(Vec::new())).await?;
                settings.cluster_id = Some(first.cluster_id.unwrap_or_default().to_string());
            }
            let cluster = match known.as_ref().filter(|known| *known.cluster.settings() == settings) {
                Some(known) => known.cluster.clone(),
                None => Cluster::connect(settings).await?,
            };
            Ok(Source { image: SourceImage::read(&cluster, &self.config).await?, cluster })
        };
        let source = match Box::pin(read).await {
            Err(Error::OtherCluster { found, .. }) if *found == *local.cluster_id.0 => return Err(Problem::OwnCluster),
            Ok(source) if source.image.is_same_cluster(&local) => return Err(Problem::OwnCluster),
            other => other?,
        };
        if known
            .is_none_or(|known| known.image != source.image || known.cluster.settings() != source.cluster.settings())
        {
            self.source.send_replace(Some(Arc::new(source)));
        }
        Ok(())
    }

    /// Asks the controller to store that a partition misses offsets.
    ///
    /// # Errors
    /// The metadata has no alarm for it yet, so the copy must not continue.
    pub(super) fn report_gap(&self, partition: &TopicPartition, offsets: Range<i64>) -> Result<(), Problem> {
        let key = MirrorNotes::gap_key(partition.topic.as_str(), partition.partition.0);
        if self.stored_gaps.lock().remove(&key).as_ref() == Some(&offsets) {
            return Ok(());
        }
        let is_stored = self.local.membership.image().mirror(&self.config.name).has_gap(&key);
        self.gaps.lock().entry(key).or_default().push(offsets);
        self.has_gaps.notify_one();
        if is_stored { Ok(()) } else { Err(Problem::UnstoredGap) }
    }

    /// Stores the [reported gaps](Link::report_gap) in the metadata. Never returns.
    pub(super) async fn store_gaps(self: Arc<Self>) {
        loop {
            self.has_gaps.notified().await;
            let image = self.local.membership.image();
            let notes = image.mirror(&self.config.name);
            let gaps = std::mem::take(&mut *self.gaps.lock());
            let changes = gaps.iter().map(|(key, gaps)| (key.clone(), Some(notes.with_gaps(key, gaps))));
            let result = self.local.admin().alter_mirror_notes(&self.config.name, changes.collect()).await;
            if result.is_ok() {
                self.stored_gaps
                    .lock()
                    .extend(gaps.iter().filter_map(|(key, gaps)| Some((key.clone(), gaps.last()?.clone()))));
            } else {
                let mut pending = self.gaps.lock();
                for (key, mut earlier) in gaps {
                    earlier.extend(pending.remove(&key).unwrap_or_default());
                    earlier.dedup();
                    pending.insert(key, earlier);
                }
                self.has_gaps.notify_one();
            }
            // The next count continues this one, which has yet to reach the metadata here.
            let pause = if result.is_ok() { REFRESH_PAUSE } else { self.config.interval };
            self.record_result(Duty::Gaps, result);
            sleep(pause).await;
        }
    }

    /// Asks the controller to stop a topic.
    pub(super) fn stop(&self, topic: TopicId, cause: String) {
        self.stops.lock().entry(topic).or_insert(cause);
        self.has_stops.notify_one();
    }

    /// Stores the requested [stops](Link::stop) in the metadata. Never returns.
    pub(super) async fn store_stops(self: Arc<Self>) {
        loop {
            self.has_stops.notified().await;
            let mut causes = std::mem::take(&mut *self.stops.lock());
            let mut result = Ok(());
            for (topic, local) in self.topics().into_iter().filter(|(_, local)| local.mirrored.state.is_copying()) {
                let Some(reason) = causes.remove(&local.topic.id) else { continue };
                let changes = SettingChanges::from([
                    (Mirrored::STATE.into(), Some(MirrorState::Stopped.name().into())),
                    (Mirrored::STOP_CAUSE.into(), Some(reason.clone())),
                ]);
                match self.local.admin().alter_all_topics(&[(topic.clone(), changes)]).await {
                    Ok(()) => error!(
                        name = self.config.name,
                        topic, reason, "stopped a mirrored topic, which keeps its records; see `klamm mirror status`"
                    ),
                    Err(error) => {
                        self.stop(local.topic.id, reason);
                        result = Err(error);
                    }
                }
            }
            self.record_result(Duty::Stops, result);
            sleep(self.config.interval).await;
        }
    }
}
