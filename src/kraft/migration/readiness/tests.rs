use super::Effect::{Blocks, First, Warning};
use super::*;

fn with_features(features: &[(&str, i16)]) -> Report {
    Report { features: features.iter().map(|(name, level)| ((*name).into(), *level)).collect(), ..Report::default() }
}

fn ready() -> Report {
    with_features(&[(METADATA_VERSION, 33), ("share.version", 2), ("streams.version", 1)])
}

fn found(report: &Report) -> Vec<(Effect, String)> {
    report.findings().into_iter().map(|finding| (finding.effect, finding.what)).collect()
}

fn effects(report: &Report) -> Vec<Effect> {
    report.findings().iter().map(|finding| finding.effect).collect()
}

#[test]
fn features_need_a_step_or_block_the_move() {
    assert_eq!(effects(&ready()), []);
    assert_eq!(effects(&Report::default()), [First]);
    assert_eq!(effects(&with_features(&[(METADATA_VERSION, 25)])), [First]);
    assert_eq!(effects(&with_features(&[(METADATA_VERSION, 34)])), [Blocks]);
    let unknown = with_features(&[(METADATA_VERSION, 33), ("future.version", 1)]);
    assert!(unknown.findings()[0].advice.contains("downgrade --feature future.version=0"));
}

#[test]
fn settings_of_brokers_are_judged_once_for_all_that_have_them() {
    let judged = |settings: &[(&str, Option<&str>)]| {
        let settings: BTreeMap<_, _> =
            settings.iter().map(|(name, value)| ((*name).into(), value.map(Into::into))).collect();
        found(&Report { brokers: [(1, settings.clone()), (2, settings)].into(), ..ready() })
    };
    let plain = ("listeners", Some("PLAINTEXT://:9092,CONTROLLER://:9093"));
    let standard = ("authorizer.class.name", Some("org.apache.kafka.metadata.authorizer.StandardAuthorizer"));
    assert_eq!(
        judged(&[plain, standard, ("log.dirs", Some("/a,")), ("remote.log.storage.system.enable", Some("false"))]),
        []
    );
    let (inner, mapped) =
        (("listeners", Some("Inner://:9092")), ("listener.security.protocol.map", Some("INNER:SASL_SSL")));
    assert_eq!(judged(&[inner, mapped, ("listener.name.inner.sasl.enabled.mechanisms", Some("PLAIN"))]), []);
    for (settings, effect, what) in [
        (&[inner, mapped][..], Blocks, "listener Inner accepts Kerberos"),
        (&[("log.dirs", Some("/a, /b"))], Blocks, "log.dirs has several directories"),
        (&[("delegation.token.secret.key", None)], Blocks, "delegation.token.secret.key is set"),
        (&[("authorizer.class.name", Some("com.a.B"))], Blocks, "authorizer.class.name has the plug-in com.a.B"),
        (
            &[("metric.reporters", Some("org.apache.kafka.A,com.a.B"))],
            Warning,
            "metric.reporters has the plug-in com.a.B",
        ),
    ] {
        assert_eq!(judged(settings), [(effect, format!("{what} (brokers 1, 2)"))]);
    }
}

#[test]
fn topics_and_partitions_are_listed_up_to_a_limit() {
    let overrides =
        BTreeMap::from([("remote.storage.enable".into(), "true".into()), ("retention.ms".into(), "1".into())]);
    let topics = (0..7).map(|number| (format!("t{number}"), overrides.clone())).collect();
    let replicas = |name: &str, count, in_sync| Replicas { name: name.into(), count, in_sync, required: 2 };
    let partitions = vec![replicas("a-0", 3, 3), replicas("b-0", 3, 2), replicas("c-0", 2, 2), replicas("d-0", 1, 1)];
    let expected = [
        (Blocks, "topics have tiered storage: t0, t1, t2, t3, t4 and 2 more"),
        (First, "partitions have replicas that are not in sync: b-0"),
        (Warning, "partitions have no more replicas than min.insync.replicas: c-0"),
        (Warning, "partitions have one replica: d-0"),
    ];
    assert_eq!(found(&Report { topics, partitions, ..ready() }), expected.map(|(effect, what)| (effect, what.into())));
}
