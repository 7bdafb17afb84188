//! What a broker says about itself and its records when it registers.

use super::{ClusterMembership, MembershipConfig};
use crate::client::text;
use crate::metadata::{
    BUCKET, CLUSTER_FEATURES, CONTRACTS, IGNORES_CASE, LEASES, LINK_PROBES, LOG_REPORTS, MARKER_BATCHES, MIRRORS,
    RECORD_SELECTION, SupportedFeature,
};
use crate::runtime::logging::warn;
use crate::wire::extensions::{BACKUP_TAG, RETAINED_RECORDS_TAG, json};
use crate::wire::replica_logs::{RetainedRecords, RetainedTopics};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{self, BrokerRegistrationRequest};
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl MembershipConfig {
    /// The records that a crashed process has certainly left.
    pub(super) fn retained(&self) -> Option<RetainedRecords> {
        let crashed = self.crashed.as_ref()?;
        let topics = if self.may_lack_records {
            RetainedTopics::Synced(crashed.synced_topics.clone())
        } else {
            RetainedTopics::All
        };
        Some(RetainedRecords { incarnation: crashed.incarnation, topics })
    }

    pub(super) fn registration(&self, retained: Option<RetainedRecords>) -> BrokerRegistrationRequest {
        let MembershipConfig {
            node_id, cluster_id, directory_id, incarnation, previous_epoch, endpoints, rack, ..
        } = self;
        let listeners = endpoints.iter().map(|endpoint| {
            Listener::default()
                .with_name(text(&endpoint.name))
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
                .with_security_protocol(endpoint.protocol.code())
        });
        let case = self.ignores_case.then_some(&IGNORES_CASE);
        let bucket = self.has_bucket.then_some(&BUCKET);
        let probes = self.probes_links.then_some([&LINK_PROBES, &LEASES]);
        let features = CLUSTER_FEATURES
            .iter()
            .chain([&RECORD_SELECTION, &LOG_REPORTS, &MARKER_BATCHES, &MIRRORS])
            .chain(case)
            .chain(probes.into_iter().flatten())
            .chain(bucket)
            .chain(self.checks_contracts.then_some(&CONTRACTS))
            .map(SupportedFeature::from)
            .chain(self.boot_id.as_deref().map(SupportedFeature::for_boot_id))
            .map(|feature| {
                Feature::default()
                    .with_name(text(&feature.name))
                    .with_min_supported_version(feature.min_level)
                    .with_max_supported_version(feature.max_level)
            });
        let retained = retained.iter().map(|retained| (RETAINED_RECORDS_TAG, retained.encode()));
        let backup = self.is_copy.then(|| (BACKUP_TAG, json::encode(&self.backup)));
        BrokerRegistrationRequest::default()
            .with_unknown_tagged_fields(retained.chain(backup).collect())
            .with_broker_id(messages::BrokerId(node_id.0))
            .with_cluster_id(text(&cluster_id.0))
            .with_incarnation_id(*incarnation)
            .with_listeners(listeners.collect())
            .with_features(features.collect())
            .with_rack(rack.as_deref().map(text))
            .with_log_dirs(vec![*directory_id])
            .with_previous_broker_epoch(previous_epoch.map_or(-1, |epoch| epoch.0))
    }
}

impl ClusterMembership {
    /// Repeats the registration as after a power failure, because the logs lack records that it has claimed. The broker must not have
    /// asked to be unfenced yet. Waits for a controller.
    pub async fn report_lost_records(&self) {
        let membership = self.membership();
        self.registered().await;
        let synced = membership.crashed.as_ref().map(|crashed| crashed.synced_topics.clone());
        // The own incarnation tells a correction from a retry.
        let retained = RetainedRecords {
            incarnation: membership.incarnation,
            topics: RetainedTopics::Synced(synced.unwrap_or_default()),
        };
        let request = |_| membership.registration(Some(retained.clone()));
        let mut is_logged = false;
        while !self
            .0
            .controllers
            .send(super::REQUEST_TIMEOUT, request)
            .await
            .is_ok_and(|response| response.error_code == 0)
        {
            if !std::mem::replace(&mut is_logged, true) {
                warn!("could not report lost records to the controllers; retrying");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}
