//! `klamm migrate check` reads a running cluster of Apache Kafka.

use super::{ALONE, create};
use crate::external::apache_kafka::ApacheKafka;
use crate::support::nodes::klamm;
use crate::support::raw::Client;

#[test]
fn a_default_cluster_can_move() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let mut client = Client::connect(kafka.address());
    let topic = create(&mut client, &[1]);
    let checked = klamm(&["migrate", "check", "-b", kafka.address()]);
    assert!(checked.succeeded, "{}", checked.output);
    assert!(checked.output.contains(&format!("partitions have one replica: {}-0", topic.name.as_str())));
}

#[test]
fn settings_that_klamm_refuses_block_the_move_and_secrets_are_not_shown() {
    let settings = ["delegation.token.secret.key=sesame"];
    let kafka = ApacheKafka::start(&[ALONE, &settings].concat(), &[]);
    let checked = klamm(&["migrate", "check", "-b", kafka.address(), "-o", "json"]);
    assert!(!checked.succeeded && !checked.output.contains("sesame"), "{}", checked.output);
    assert!(checked.output.contains("delegation.token.secret.key is set (broker 1)"), "{}", checked.output);
}
