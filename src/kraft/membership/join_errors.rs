//! Reasons why the broker cannot join its cluster, with what to do about them.

use super::MembershipConfig;
use crate::metadata::{CLUSTER_FEATURES, ClusterImage};
use crate::types::BrokerId;
use crate::wire::{ErrorCode, name_of};
use kafka_protocol::error::ParseResponseErrorCode;

/// The hint for a broker that reaches no controller.
pub const CLOSED_LISTENER: &str = "If the only controller is also a broker, check whether its log says that it started without \
    the controller's listener";

/// Why this version cannot join a cluster with the features of `image`, if it cannot. Features that Klamm lacks must be disabled first.
pub fn unsupported_features_error(image: &ClusterImage) -> Option<String> {
    let mut missing = Vec::new();
    let mut others = Vec::new();
    for (name, level) in image.features.iter().filter(|(_, level)| **level != 0) {
        match CLUSTER_FEATURES.iter().find(|feature| feature.name == name) {
            Some(feature) if feature.levels.contains(level) => {}
            Some(feature) => {
                let lowest = feature.levels.start();
                let highest = feature.levels.end();
                others.push(format!(
                    "{name} is at level {level}, but this version supports levels {lowest} to {highest}"
                ));
            }
            None => missing.push(format!(" --feature {name}=0")),
        }
    }
    let switched_off = match missing.concat() {
        none if none.is_empty() => None,
        options => Some(format!(
            "the cluster uses features that Klamm does not support. If nothing depends on them, disable them with Apache Kafka's tool \
             while the cluster runs, then start Klamm again: kafka-features.sh --bootstrap-server HOST:PORT downgrade{options}"
        )),
    };
    let reasons: Vec<String> = switched_off.into_iter().chain(others).collect();
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Why the controllers did not register the broker.
pub(super) fn registration_error(code: i16, membership: &MembershipConfig) -> String {
    let MembershipConfig { node_id, directory_id, .. } = membership;
    let reason = match code.err() {
        Some(ErrorCode::DuplicateBrokerRegistration) => {
            format!("another running broker has node.id {node_id}: choose a node.id that no other node has")
        }
        Some(ErrorCode::InvalidRegistration) => format!(
            "another broker may have a copy of this data directory, with the same directory id {directory_id}. The controllers' log has \
             the details"
        ),
        Some(ErrorCode::UnsupportedVersion) => {
            "it lacks a feature of the cluster, or the url in [tier]. The controllers' log says which".into()
        }
        Some(ErrorCode::ClusterAuthorizationFailed) => {
            "this broker's user needs ClusterAction on the cluster, or must be in the controllers' super.users".into()
        }
        _ => "the controllers' log has the details".into(),
    };
    format!("the controllers rejected the registration of this broker ({}): {reason}", name_of(code))
}

/// Why the broker cannot start from its backup.
pub(super) fn backup_error(mismatch: &str) -> String {
    format!(
        "{mismatch}. Together they could split a transaction. Restore all brokers and controllers from one round of backups. If you have \
         none, see \"Restore a cluster\" in the manual"
    )
}

/// The address of the broker that is registered with this broker's ID, unless it has the same directory and addresses, as the previous
/// process has.
pub(super) fn other_broker_with_id(image: &ClusterImage, membership: &MembershipConfig) -> Option<String> {
    let registered = image.brokers.get(&membership.node_id)?;
    if registered.log_dirs.contains(&membership.directory_id) && registered.endpoints == membership.endpoints {
        return None;
    }
    registered.endpoints.first().map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port))
}

/// Why these addresses, which belong to brokers, provide no metadata.
pub fn only_brokers_error(addresses: &[String]) -> String {
    let addresses = addresses.join(",");
    format!("{addresses} belongs to brokers: set controller.quorum.bootstrap.servers to the listeners of controllers")
}

/// Why a registered broker must stop after its registration has ended.
pub(super) fn stale_epoch_error(node_id: BrokerId) -> String {
    format!("another process has registered with node.id {node_id}, or this broker was unregistered")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;

    #[test]
    fn the_reason_names_the_features_to_disable() {
        let mut image = ClusterImage::new(ClusterId("c".into()));
        let levels = [("metadata.version", 30), ("group.version", 1), ("kraft.version", 1), ("transaction.version", 2)];
        image.features = levels.map(|(name, level)| (name.to_owned(), level)).into();
        assert_eq!(unsupported_features_error(&image), None);
        image.features.extend([("streams.version".into(), 1), ("future.version".into(), 1)]);
        let refusal = unsupported_features_error(&image).unwrap();
        assert!(refusal.ends_with("downgrade --feature future.version=0"), "{refusal}");
        image.features = [("metadata.version".to_owned(), 99)].into();
        assert!(
            unsupported_features_error(&image)
                .unwrap()
                .starts_with("metadata.version is at level 99, but this version supports ")
        );
    }
}
