//! Gathers the inputs of a broker's findings from its services.

use super::Services;
use crate::kraft::liveness::Leases;
use crate::refusals::Cause;
use crate::types::Finding;
use klamm_services::health::copies::{check_bucket, check_mirror};
use klamm_services::recovery::LocalData;

impl Services {
    /// The broker's data, with these findings of its services.
    pub fn local_data(&self, of_services: Vec<Finding>) -> LocalData {
        LocalData {
            partitions: self.partitions.clone(),
            image: self.image(),
            clock: self.clock.clone(),
            repairs: self.repairs(),
            without_controller: self.membership.time_without_controller(),
            has_given_way: self
                .peer_health()
                .is_some_and(|health| health.disk_status(self.partitions.disk()).has_given_way),
            unreachable: self.link_faults().unreachable.iter().map(|broker| broker.0).collect(),
            checks: self.checks.clone(),
            controller_certificates: self.membership.leases().map(Leases::controller_certificates).unwrap_or_default(),
            of_services,
        }
    }

    /// The findings of the broker's services, for those who may describe the cluster.
    pub fn service_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.mirrors.reports().into_iter().flat_map(check_mirror));
        findings.extend(self.tier.get().and_then(|bucket| check_bucket(&bucket.report())));
        findings.extend(self.contract_findings());
        findings.extend(self.refusals.findings(|principal, host, operation, resource| {
            Cause::for_access(&self.authorizer, principal, host, operation, resource)
        }));
        findings
    }
}
