//! UpdateFeatures (key 57), versions 0–2.
//!
//! Changes the levels of finalized features: all of them, or none. An invalid change fails the whole request with INVALID_UPDATE_VERSION
//! and Kafka's message.
//!
//! Versions:
//! * 1: upgrade type, and validation without a change; version 0 can only upgrade, because Kafka's controller ignores `allowDowngrade`
//! * 2: no results for each feature; before, these contain no error and the message "NONE"
//!
//! Source: `ControllerApis.handleUpdateFeatures`, `QuorumController.updateFeatures` (KIP-584).

use crate::api::errors::{CLUSTER_AUTHORIZATION_FAILED, controller_error};
use crate::api::{Call, NodeContext};
use crate::kraft::controller::{Direction, FeatureUpdate, Mode};
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use kafka_protocol::protocol::StrBytes;

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    if let Err(code) = call.authorize(Operation::Alter, Resource::Cluster) {
        return failure(code, CLUSTER_AUTHORIZATION_FAILED.into());
    }
    let mode = if request.validate_only { Mode::Validate } else { Mode::Apply };
    let updates = request.feature_updates.iter().map(wanted).collect();
    let decision = async { context.controller()?.update_features(updates, context.config.node_id, mode).await };
    let decided = decision.await;
    if mode == Mode::Apply && decided.as_ref().is_ok_and(|decided| decided.reply.is_ok()) {
        for update in &request.feature_updates {
            call.log_change("changed feature", format_args!("{}={}", update.feature, update.max_version_level));
        }
    }
    match decided {
        Ok(decided) => match decided.reply {
            Ok(()) if call.version < 2 => {
                success().with_results(request.feature_updates.into_iter().map(done).collect())
            }
            Ok(()) => success(),
            Err(e) => failure(ErrorCode::InvalidUpdateVersion, e.to_string()),
        },
        Err(e) => failure(controller_error(&e), e.to_string()),
    }
}

fn wanted(update: &FeatureUpdateKey) -> FeatureUpdate {
    let direction = match update.upgrade_type {
        1 => Some(Direction::Upgrade),
        2 | 3 => Some(Direction::Downgrade),
        _ => None,
    };
    FeatureUpdate { name: update.feature.to_string(), level: update.max_version_level, direction }
}

fn success() -> UpdateFeaturesResponse {
    UpdateFeaturesResponse::default().with_error_message(None)
}

fn done(update: FeatureUpdateKey) -> UpdatableFeatureResult {
    UpdatableFeatureResult::default()
        .with_feature(update.feature)
        .with_error_message(Some(StrBytes::from_static_str("NONE")))
}

fn failure(code: ErrorCode, message: String) -> UpdateFeaturesResponse {
    UpdateFeaturesResponse::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(message)))
}
