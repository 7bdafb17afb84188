//! `klamm migrate check` reads a running cluster of Apache Kafka.

use super::{ALONE, create};
use crate::external::apache_kafka::ApacheKafka;
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::text;
use crate::support::wait_until;
use kafka_protocol::messages::UpdateFeaturesRequest;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;

const SAFE_DOWNGRADE: i8 = 2;

#[test]
fn a_default_cluster_can_move_once_streams_groups_are_disabled() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let mut client = Client::connect(kafka.address());
    let topic = create(&mut client, &[1]);
    let check = || klamm(&["migrate", "check", "-b", kafka.address()]);
    let before = check();
    assert!(!before.succeeded && before.output.contains("downgrade --feature streams.version=0"), "{}", before.output);
    assert!(!before.output.contains("blocks"), "{}", before.output);

    let off = FeatureUpdateKey::default().with_feature(text("streams.version")).with_upgrade_type(SAFE_DOWNGRADE);
    assert_eq!(client.call(&UpdateFeaturesRequest::default().with_feature_updates(vec![off]), 2).error_code, 0);
    wait_until("the cluster can move", || check().succeeded);
    assert!(check().output.contains(&format!("partitions have one replica: {}-0", topic.name.as_str())));
}

#[test]
fn settings_that_klamm_refuses_block_the_move_and_secrets_are_not_shown() {
    let settings = ["delegation.token.secret.key=sesame"];
    let kafka = ApacheKafka::start(&[ALONE, &settings].concat(), &["streams.version=0"]);
    let checked = klamm(&["migrate", "check", "-b", kafka.address(), "-o", "json"]);
    assert!(!checked.succeeded && !checked.output.contains("sesame"), "{}", checked.output);
    assert!(checked.output.contains("delegation.token.secret.key is set (broker 1)"), "{}", checked.output);
}
