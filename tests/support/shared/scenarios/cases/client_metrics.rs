//! GetTelemetrySubscriptions and PushTelemetry (KIP-714). Apache Kafka has no plug-in here, so it does not read the metrics.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, IncrementalAlterConfigsRequest,
    PushTelemetryRequest,
};
use uuid::Uuid;

use crate::scenarios::scenario::Run;
use crate::support::requests::text;

const CLIENT_METRICS: i8 = 16;

fn ask(instance: Uuid) -> GetTelemetrySubscriptionsRequest {
    GetTelemetrySubscriptionsRequest::default().with_client_instance_id(instance)
}

/// Hides the ids, which each broker chooses in its own way.
fn without_ids(answer: &mut GetTelemetrySubscriptionsResponse) {
    answer.subscription_id = 0;
    answer.client_instance_id = Uuid::from_u128(u128::from(!answer.client_instance_id.is_nil()));
}

pub fn get_subscriptions(run: &mut Run) {
    run.step_of("a new client", &ask(Uuid::nil()), without_ids);
    let instance = Uuid::new_v4();
    run.step_of("a client with an id", &ask(instance), without_ids);
    run.step_of("again before the interval", &ask(instance), without_ids);
    let matching = format!("client_instance_id={}", URL_SAFE_NO_PAD.encode(instance));
    let configs = [("metrics", "org.apache.kafka.producer."), ("interval.ms", "60000"), ("match", &matching)]
        .map(|(name, value)| AlterableConfig::default().with_name(text(name)).with_value(Some(text(value))));
    let subscription = AlterConfigsResource::default()
        .with_resource_type(CLIENT_METRICS)
        .with_resource_name(run.name("subscription").0)
        .with_configs(configs.into());
    run.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![subscription]), 1);
    run.step_until("with a subscription", || ask(instance), |answer| !answer.requested_metrics.is_empty(), without_ids);
    run.step_of("a client that does not match", &ask(Uuid::nil()), without_ids);
}

pub fn push(run: &mut Run) {
    let new_client = |run: &mut Run| {
        let answer = run.call(&ask(Uuid::nil()), 0);
        PushTelemetryRequest::default()
            .with_client_instance_id(answer.client_instance_id)
            .with_subscription_id(answer.subscription_id)
    };
    let first = new_client(run);
    run.step("the first push", &first);
    run.step("again before the interval", &first);
    run.step("the last push", &first.clone().with_terminating(true));
    run.step("after the last push", &first.clone().with_terminating(true));
    run.step("no instance id", &first.with_client_instance_id(Uuid::nil()));
    let outdated = new_client(run);
    run.step("another subscription", &outdated.clone().with_subscription_id(!outdated.subscription_id));
    let unknown_codec = new_client(run).with_compression_type(9);
    run.step("an unknown codec", &unknown_codec);
    let large = new_client(run).with_metrics(vec![0; (1 << 20) + 1].into());
    run.step("too many bytes", &large);
}
