//! What the tasks of one mirror share on a broker: the metadata of the source, the topics to stop, and their progress.

use super::local::{LocalCluster, LocalTopic};
use super::problem::Problem;
use super::report::{GroupReport, Progress};
use super::source::{SourceImage, client_settings};
use crate::client::admin::SettingChanges;
use crate::client::{Cluster, Error};
use crate::config::{MirrorConfig, MirrorState, Mirrored};
use crate::runtime::logging::{error, info, warn};
use crate::runtime::on_blocking_pool;
use crate::types::{TimestampMs, TopicId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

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
    pub(super) groups: Vec<GroupReport>,
    /// When the last round began that has copied the offsets of all groups.
    pub(super) groups_copied_at: Option<TimestampMs>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicFindings {
    pub(super) problem: Option<String>,
    pub(super) skipped_settings: Vec<String>,
    pub(super) is_source_compacted: bool,
    /// When the last round began that has copied the settings.
    pub(super) settings_copied_at: Option<TimestampMs>,
    pub(super) late_records: i64,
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
        self.source.borrow().clone().filter(|_| !has_failed)
    }

    /// Waits for the first metadata of the source.
    pub(super) async fn wait_for_contact(&self) {
        let _ = self.source.subscribe().wait_for(Option::is_some).await;
    }

    pub(super) fn expects_topic(&self, name: &str) -> bool {
        if self.state.lock().problems.contains_key(&Duty::Source) {
            return false;
        }
        match &*self.source.borrow() {
            Some(source) => source.image.topics.contains_key(name),
            None => self.config.selects_topic(name),
        }
    }

    /// Publishes the result of a duty, and logs when it begins or ceases to fail.
    pub(super) fn record_result(&self, duty: Duty, result: Result<(), impl ToString>) {
        let name = &self.config.name;
        let operation = match duty {
            Duty::Source => "read the metadata of the source",
            Duty::Topics => "copy topics and their settings",
            Duty::Stops => "stop topics",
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
            let result = self.refresh().await.map_err(Problem::Unreachable);
            let pause = if result.is_ok() { REFRESH_PAUSE } else { self.config.interval };
            self.record_result(Duty::Source, result);
            sleep(pause).await;
            let _ = timeout(self.config.interval.saturating_sub(pause), self.needs_refresh.notified()).await;
        }
    }

    async fn refresh(&self) -> Result<(), Error> {
        // The file may have a new password.
        let config = self.config.clone();
        let settings = on_blocking_pool(move || client_settings(&config)).await?;
        let known = self.source.borrow().clone().filter(|known| *known.cluster.settings() == settings);
        let cluster = match &known {
            Some(known) => known.cluster.clone(),
            None => Cluster::connect(settings).await?,
        };
        let image = SourceImage::read(&cluster, &self.config).await?;
        if image.is_same_cluster(&self.local.membership.image()) {
            // The client has learned the wrong brokers.
            self.source.send_replace(None);
            return Err(Error::Usage(
                "the source is this cluster itself. Give `brokers` an address of the real source".into(),
            ));
        }
        if known.is_none_or(|known| known.image != image) {
            self.source.send_replace(Some(Arc::new(Source { cluster, image })));
        }
        Ok(())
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
