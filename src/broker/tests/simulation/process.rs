//! The tasks of a simulated node. They carry requests between the real parts, as `kraft` and `replication` do over sockets.

use super::world::{Process, TIMEOUT, TOPIC, World};
use crate::client::text;
use crate::metadata::{CLUSTER_FEATURES, LOG_REPORTS};
use crate::partition::{
    Bound, FetchState, FetchedRecords, Fetcher, FollowerTruncation, Maintenance, Read, ReadOutcome, Truncation,
};
use crate::replication::{isr, leaderless};
use crate::types::{BrokerEpoch, Offset};
use crate::wire::replica_logs::{self, RetainedRecords};
use futures_util::future::{join, join3, join5};
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::broker_registration_request::Feature;
use kafka_protocol::messages::{AssignReplicasToDirsRequest, BrokerHeartbeatRequest, BrokerRegistrationRequest};
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

pub(super) struct Tasks {
    pub(super) world: Arc<World>,
    pub(super) process: Arc<Process>,
    pub(super) directory: Uuid,
    pub(super) incarnation: Uuid,
    pub(super) retained: Option<RetainedRecords>,
}

impl Tasks {
    /// Runs until the node fails, and returns the reason.
    pub(super) async fn run(self) -> String {
        let Process { quorum, controller, .. } = &*self.process;
        let activation = async {
            while controller.image().features.is_empty() {
                quorum.wait_until_active().await;
                let _ = controller.activate().await;
            }
        };
        tokio::select! {
            biased;
            reason = quorum.fatal() => reason.to_string(),
            _ = join3(activation, controller.clone().run_cluster_duties(), self.run_broker()) => unreachable!(),
        }
    }

    async fn run_broker(&self) {
        let epoch = self.register().await;
        let _ = self.process.quorum.subscribe().wait_for(|image| image.position.offset.0 > epoch.0).await;
        self.process.partitions.begin().unwrap();
        join5(
            self.apply_metadata(),
            join(self.send_heartbeats(epoch), self.report_logs(epoch)),
            self.follow(epoch),
            self.keep_in_sync(epoch),
            self.sync(),
        )
        .await;
    }

    /// Sends a request to the controller that this node takes for the active one.
    async fn ask<R>(&self, request: impl FnOnce(Arc<Process>) -> R + Send + 'static) -> Option<R::Output>
    where
        R: Future<Output: Send> + Send + 'static,
    {
        let leader = self.process.quorum.leader()?;
        self.world.ledger.lock().check_only_leader("quorum", leader.epoch, leader.id);
        self.world.call((self.process.id, leader.id), request).await
    }

    async fn register(&self) -> BrokerEpoch {
        let features = CLUSTER_FEATURES.iter().chain([&LOG_REPORTS]).map(|feature| {
            Feature::default().with_name(text(feature.name)).with_max_supported_version(*feature.levels.end())
        });
        let request = BrokerRegistrationRequest::default()
            .with_broker_id(self.process.id.0.into())
            .with_cluster_id(text(&self.process.quorum.image().cluster_id.0))
            .with_incarnation_id(self.incarnation)
            .with_unknown_tagged_fields(self.retained.iter().map(|one| (replica_logs::TAG, one.encode())).collect())
            .with_features(features.collect())
            .with_log_dirs(vec![self.directory]);
        loop {
            sleep(TIMEOUT / 4).await;
            let request = request.clone();
            let response = self.ask(|at| async move { at.controller.broker_registration(request).await }).await;
            if let Some(response) = response.filter(|response| response.error_code == 0) {
                return BrokerEpoch(response.broker_epoch);
            }
        }
    }

    async fn apply_metadata(&self) {
        let (Process { id, quorum, partitions, changed, .. }, world) = (&*self.process, &self.world);
        let mut images = quorum.subscribe();
        images.mark_changed();
        while images.changed().await.is_ok() {
            sleep(world.pause(("apply", id), TIMEOUT / 50)).await;
            let image = images.borrow_and_update().clone();
            partitions.apply(&image);
            partitions.set_isr_criteria(isr::criteria(&image, TIMEOUT));
            world.ledger.lock().check_image(&image);
            if let Some(partition) = self.process.partition() {
                let (position, leadership) = (image.position, partition.leadership());
                let (leader, isr) = (leadership.leader, &leadership.isr);
                world.record(format_args!("node {id} applied {position:?}: leader {leader:?}, ISR {isr:?}"));
                world.ledger.lock().check_partition(*id, &partition);
            }
            changed.notify_waiters();
        }
    }

    async fn send_heartbeats(&self, epoch: BrokerEpoch) {
        let id = self.process.id;
        loop {
            let image = self.process.quorum.image();
            if let Some(topic) =
                image.topic(TOPIC).filter(|topic| topic.partitions[0].directory(id) != Some(self.directory))
            {
                let topic =
                    TopicData::default().with_topic_id(topic.id.0).with_partitions(vec![PartitionData::default()]);
                let request = AssignReplicasToDirsRequest::default()
                    .with_broker_id(id.0.into())
                    .with_broker_epoch(epoch.0)
                    .with_directories(vec![DirectoryData::default().with_id(self.directory).with_topics(vec![topic])]);
                self.ask(|at| async move { at.controller.assign_replicas_to_dirs(request).await }).await;
            } else {
                let request = BrokerHeartbeatRequest::default()
                    .with_broker_id(id.0.into())
                    .with_broker_epoch(epoch.0)
                    .with_current_metadata_offset(image.position.offset.0 - 1);
                self.ask(|at| async move { at.controller.broker_heartbeat(request).await }).await;
            }
            sleep(TIMEOUT * 2 / 3).await;
        }
    }

    async fn report_logs(&self, epoch: BrokerEpoch) {
        let mut compared = Vec::new();
        loop {
            sleep(TIMEOUT / 2).await;
            let logs = leaderless::own_logs(&self.process.partitions, self.process.id, epoch);
            if !logs.is_empty() {
                let request = leaderless::request(&logs, &compared)
                    .with_broker_id(self.process.id.0.into())
                    .with_broker_epoch(epoch.0);
                let response = self.ask(|at| async move { at.controller.alter_partition(request).await }).await;
                compared = response.as_ref().and_then(leaderless::later_starts).unwrap_or_default();
                leaderless::repeat_deletions(&self.process.partitions, &compared);
            }
        }
    }

    async fn follow(&self, epoch: BrokerEpoch) {
        loop {
            if self.fetch(Fetcher { id: self.process.id, epoch: Some(epoch) }).await.is_none() {
                let _ = timeout(TIMEOUT / 2, self.process.changed.notified()).await;
            }
        }
    }

    async fn fetch(&self, fetcher: Fetcher) -> Option<()> {
        let partition = self.process.partition()?;
        partition.wait_until_durable().await;
        let from = partition.fetch_state(fetcher.id)?;
        let outcome = self.world.call((fetcher.id, from.leader), move |leader| serve_fetch(leader, fetcher, from));
        match outcome.await?.filter(|_| partition.fetch_state(fetcher.id) == Some(from))? {
            ReadOutcome::Diverging(shared, positions) => {
                let end = partition.truncation_offset(shared.epoch, shared.end);
                self.world.record(format_args!("node {} truncates to {end}", fetcher.id));
                let truncation = Truncation::To { end, leader_start: positions.log_start };
                let truncation = FollowerTruncation { partition, epoch: from.epoch, truncation };
                self.process.partitions.truncate_followers(&[truncation]).is_empty().then_some(())?;
            }
            ReadOutcome::Records(read) => {
                let mut records = Vec::new();
                read.slice.iter().try_for_each(|slice| slice.read_into(&mut records)).ok()?;
                let (high_watermark, log_start) = (read.positions.high_watermark.offset, read.positions.log_start);
                let fetched = FetchedRecords { records: &records, high_watermark, log_start };
                partition.append_as_follower(from.epoch, fetched, self.process.clock.now()).ok()?;
            }
            ReadOutcome::NotInMemory => unreachable!("the read may use the disk"),
        }
        Some(())
    }

    async fn keep_in_sync(&self, epoch: BrokerEpoch) {
        loop {
            let _ = timeout(TIMEOUT / 2, self.process.partitions.partitions_to_sync()).await;
            let Some(partition) = self.process.partition() else { continue };
            let Some(change) = partition.isr_change() else { continue };
            let request = isr::request(&[(partition.clone(), change.clone())]);
            let request = request.with_broker_id(self.process.id.0.into()).with_broker_epoch(epoch.0);
            let response = self.ask(|at| async move { at.controller.alter_partition(request).await }).await;
            let found =
                response.iter().flat_map(|response| &response.topics).flat_map(|topic| &topic.partitions).next();
            partition.complete_isr_change(&change, isr::result_of(&change, found));
            sleep(TIMEOUT / 4).await;
        }
    }

    async fn sync(&self) {
        let maintenance = Maintenance::new(self.process.partitions.clone());
        loop {
            maintenance.flush_asked().await;
            sleep(self.world.pause(("sync", self.process.id), TIMEOUT / 10)).await;
            maintenance.flush_due();
        }
    }
}

/// Reads for a follower, and waits a while if there are no new records.
async fn serve_fetch(leader: Arc<Process>, fetcher: Fetcher, from: FetchState) -> Option<ReadOutcome> {
    let read = Read {
        current_epoch: Some(from.epoch),
        last_fetched_epoch: from.last_epoch,
        bound: Bound::LogEnd,
        ..Read::own(from.end, 1 << 12)
    };
    let serve = || leader.partition()?.read_for_follower(&read, fetcher, Offset::ZERO).ok();
    match serve()? {
        ReadOutcome::Records(read) if read.slice.is_none() => {
            drop(timeout(TIMEOUT / 2, leader.changed.notified()).await)
        }
        outcome => return Some(outcome),
    }
    serve()
}
