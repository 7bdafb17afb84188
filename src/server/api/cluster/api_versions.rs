//! ApiVersions (key 18), versions 0–5.
//!
//! Lists the APIs and versions that the broker supports. `server` itself responds to versions above 5, with UNSUPPORTED_VERSION in the
//! format of version 0, as every client expects.
//!
//! Versions:
//! * 3: supported and finalized features (KIP-584); the client states its software (KIP-511), and a name that does not match Kafka's
//!   pattern is INVALID_REQUEST
//! * 4: includes features whose lowest level is 0. Version 3 leaves them out, because old Java clients fail on them (KAFKA-17492)
//! * 5: the client states the cluster and broker that it expects; another one returns REBOOTSTRAP_REQUIRED (KIP-1242)
//!
//! The epoch of the finalized features is the index of the metadata; Kafka uses the offset of its metadata log. It grows with every
//! change of the metadata, and clients keep the features with the highest epoch.
//!
//! Source: `KafkaApis.handleApiVersionsRequest`, `ApiVersionsResponse`, `SimpleApiVersionManager`.

use crate::api::{Call, NodeContext, Software};
use crate::metadata::{ClusterImage, Feature, KRAFT_VERSION};
use crate::wire::api::{NodeRole, TELEMETRY_APIS};
use crate::wire::{ErrorCode, api_versions};
use kafka_protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::StrBytes;

pub(crate) fn handle(context: &NodeContext, call: &Call<'_>, request: ApiVersionsRequest) -> ApiVersionsResponse {
    let mut response = api_versions::respond(context.role, call.version, &request);
    let image = context.image();
    if image.client_metrics.is_empty() {
        // Clients then neither ask for a subscription nor collect metrics.
        response.api_keys.retain(|api| !TELEMETRY_APIS.iter().any(|key| key.code() == api.api_key));
    }
    if call.version < 3 || response.error_code != 0 {
        return response;
    }
    if let Some(cluster) = &request.cluster_id
        && (**cluster != *image.cluster_id.0 || request.node_id != context.config.node_id.0)
    {
        return ApiVersionsResponse::default().with_error_code(ErrorCode::RebootstrapRequired.code());
    }
    let (name, version) = (&request.client_software_name, &request.client_software_version);
    *call.client.software.lock() = Some(Software { name: name.to_string(), version: version.to_string() });
    let mut finalized = finalized(&image);
    if context.role == NodeRole::Controller || context.membership.published().has_dynamic_quorum() {
        // This feature is in a control record instead of the metadata.
        finalized.push(finalized_at(KRAFT_VERSION.0, KRAFT_VERSION.1));
    }
    response
        .with_supported_features(supported(call.version, context.membership.features()))
        .with_finalized_features_epoch(image.position.offset.0)
        .with_finalized_features(finalized)
}

fn supported(version: i16, features: &[Feature]) -> Vec<SupportedFeatureKey> {
    let visible = features.iter().filter(|feature| version >= 4 || *feature.levels.start() > 0);
    let key = |feature: &Feature| {
        SupportedFeatureKey::default()
            .with_name(StrBytes::from_static_str(feature.name))
            .with_min_version(*feature.levels.start())
            .with_max_version(*feature.levels.end())
    };
    visible.map(key).collect()
}

fn finalized(image: &ClusterImage) -> Vec<FinalizedFeatureKey> {
    let finalized = image.features.iter().filter(|(_, level)| **level != 0);
    finalized.map(|(name, level)| finalized_at(name, *level)).collect()
}

fn finalized_at(name: &str, level: i16) -> FinalizedFeatureKey {
    FinalizedFeatureKey::default()
        .with_name(StrBytes::from_string(name.to_owned()))
        .with_min_version_level(level)
        .with_max_version_level(level)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn before_version_4_a_feature_from_level_0_is_left_out_kafka_17492() {
        let features = [
            Feature { name: "group.version", levels: 0..=1, initial: 1 },
            Feature { name: "metadata.version", levels: 7..=30, initial: 30 },
        ];
        let names = |version| -> Vec<String> {
            supported(version, &features).iter().map(|feature| feature.name.to_string()).collect()
        };
        assert_eq!(names(3), ["metadata.version"]);
        assert_eq!(names(4), ["group.version", "metadata.version"]);
    }
}
