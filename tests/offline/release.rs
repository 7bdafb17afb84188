//! `klamm release` without Apache Kafka. `interop` checks that Apache Kafka serves a released directory.

use std::path::Path;

use crate::support::broker::Broker;
use crate::support::files::directory::contents;
use crate::support::programs::handover::{assert_done, klamm};
use crate::support::raw::Client;
use crate::support::requests::Topic;

#[test]
fn adopt_rejects_a_released_directory_on_which_kafka_failed_to_start() {
    let mut broker = Broker::start_ours(&[]);
    Topic::create(&mut Client::connect(broker.address()), 2, &[]);
    broker.stop();
    let data = broker.data();
    assert_done("release", &data, &[], "1 topics with 2 partitions");
    // Kafka has elected itself, but has not copied `bootstrap.checkpoint` to its log.
    let log = data.join("__cluster_metadata-0");
    let state = r#"{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"currentVoters":[{"voterId":1}],"data_version":0}"#;
    std::fs::create_dir(&log).unwrap();
    std::fs::write(log.join("quorum-state"), state).unwrap();
    std::fs::write(log.join("00000000000000000000.log"), "").unwrap();
    let rejected = klamm("adopt", &data, &[]);
    let errors = String::from_utf8_lossy(&rejected.stderr);
    assert!(rejected.status.code() == Some(1) && errors.contains("its metadata log has no broker"), "{errors}");
}

#[test]
fn release_rejects_unsuitable_directories_and_leaves_them_unchanged() {
    #[track_caller]
    fn assert_rejected(data: &Path, message: &str) {
        let before = contents(data);
        let rejected = klamm("release", data, &[]);
        let errors = String::from_utf8_lossy(&rejected.stderr).into_owned();
        assert_eq!(rejected.status.code(), Some(1), "{message}");
        assert!(errors.contains(message), "{errors}");
        assert!(contents(data) == before, "{message}");
    }
    let mut broker = Broker::start_ours(&[]);
    let topic = Topic::create(&mut Client::connect(broker.address()), 2, &[]);
    let data = broker.data();
    assert_rejected(&data, "is in use by another process");
    broker.kill();
    assert_rejected(&data, "was not stopped cleanly");
    broker.start_again(&[]);
    broker.stop();
    let partition = data.join(format!("{}-1", topic.name.as_str()));
    std::fs::rename(&partition, data.join("renamed")).expect("the directory can be renamed");
    assert_rejected(&data, "-1 has no directory here");
    std::fs::rename(data.join("renamed"), &partition).expect("the directory can be renamed");
    let kafkas = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/kafka-directory/meta.properties");
    let ours = std::fs::read(data.join("meta.properties")).expect("the file can be read");
    std::fs::copy(kafkas, data.join("meta.properties")).expect("the file can be copied");
    assert_rejected(&data, "it already belongs to Apache Kafka");
    std::fs::write(data.join("meta.properties"), ours).expect("the file can be written");
    // As after a crash before `meta.properties` was written.
    std::fs::write(data.join("bootstrap.checkpoint"), "half").expect("the file can be written");
    let advice = String::from_utf8(klamm("release", &data, &["--dry-run"]).stderr).unwrap();
    assert!(advice.contains("controller.quorum.voters=1@"), "{advice}");
    assert_done("release", &data, &[], "1 topics with 2 partitions");
    assert!(std::fs::read(data.join("bootstrap.checkpoint")).expect("the file exists").len() > 100);
    for ours in ["__cluster_metadata-0", "klamm.boot", "klamm.epochs", ".ballast"] {
        assert!(!data.join(ours).exists(), "{ours} must be removed");
    }
}
