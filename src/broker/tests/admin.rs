//! Tests of the admin listener: metrics, health checks and access to the console.

use super::*;
use crate::coordinator::{Claim, Commit, CommittedOffset};
use crate::record::BatchBuilder;
use crate::secured::Identity;
use crate::types::{Generation, MemberId, OFFSETS_TOPIC, Offset, PartitionIndex, TimestampMs, TopicName};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;

/// Sends a GET request and returns the status code, headers and body.
pub(super) async fn get(broker: &Broker, path: &str, accept: &str) -> (u16, String, String) {
    ask(broker, &format!("GET {path} HTTP/1.1\r\nHost: klamm\r\nAccept: {accept}\r\nConnection: close\r\n\r\n")).await
}

pub(super) fn config_with_admin(data: &tempfile::TempDir, listen: &str) -> BrokerConfig {
    started_by(data, &format!("listen = \"{listen}\"\n"))
}

pub(super) fn value(page: &str, series: &str) -> Option<i64> {
    let line = page.lines().find(|line| line.strip_prefix(series).is_some_and(|rest| rest.starts_with(' ')))?;
    line.rsplit(' ').next()?.parse().ok()
}

/// Commits an offset like a consumer with manual assignment, as soon as the group has a coordinator.
pub(super) async fn commit(broker: &Broker, group: &str, topic: &str, offset: i64) {
    let groups = broker.broker_services().groups.clone();
    let claim = Claim { member_id: MemberId::default(), instance_id: None, generation: Generation::NONE };
    let committed = CommittedOffset {
        offset: Offset(offset),
        leader_epoch: None,
        metadata: "".into(),
        committed_at: Clock::system().now(),
        expires_at: None,
        was_beyond_end: false,
        committed_in: None,
        topic_id: None,
    };
    let commit = Commit { topic: TopicName::new(topic).unwrap(), partition: PartitionIndex(0), committed };
    let until = Instant::now() + Duration::from_secs(10);
    while groups.commit(&group.into(), &claim, crate::coordinator::Committers::All, vec![commit.clone()], || {}).await
        != Ok(vec![Ok(())])
    {
        assert!(Instant::now() < until, "the group has no coordinator");
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_report_traffic_and_lag() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    for topic in ["t", "u", OFFSETS_TOPIC] {
        create(&broker, topic, &[]).await;
    }
    let mut client = connect(&broker).await;
    for id in 0..3 {
        // One hour ago.
        let written = TimestampMs(Clock::system().now().0 - 3_600_000);
        let batch = BatchBuilder::new(Offset(0)).append(written, None, Some(b"v"), &[]).build();
        client.write_all(&produce_batch(id, "t", 1, 1000, batch)).await.unwrap();
        assert_eq!(produced(answer(&mut client).await.1), (NONE, i64::from(id)));
    }
    let batch = BatchBuilder::new(Offset(0)).append(Clock::system().now(), None, Some(b"v"), &[]).build();
    client.write_all(&produce_batch(3, "nobody-made-it", 1, 1000, batch)).await.unwrap();
    answer(&mut client).await;
    commit(&broker, "g \"1\"\n", "t", 1).await;
    let (code, head, page) = get(&broker, "/metrics", "text/plain").await;
    assert!(code == 200 && head.contains("text/plain; version=0.0.4"), "{code} {head}");
    let written = "kafka_server_brokertopicmetrics_messagesin_total";
    assert_eq!(value(&page, written), Some(4), "including the committed offset");
    assert_eq!(value(&page, &format!("{written}{{topic=\"t\"}}")), Some(3));
    assert_eq!(value(&page, &format!("{written}{{topic=\"u\"}}")), Some(0));
    assert_eq!(value(&page, "kafka_log_log_logendoffset{topic=\"t\",partition=\"0\"}"), Some(3));
    assert_eq!(value(&page, "kafka_server_replicamanager_partitioncount"), Some(3));
    assert_eq!(value(&page, "kafka_controller_kafkacontroller_activecontrollercount"), Some(1));
    let connections = "kafka_server_socket_server_metrics_connection_count{listener=\"PLAINTEXT\"}";
    assert_eq!(value(&page, connections), Some(1));
    assert_eq!(value(&page, "kafka_server_brokertopicmetrics_totalproducerequests_total{topic=\"t\"}"), Some(3));
    let requests = "kafka_network_requestmetrics_requests_total{request=\"Produce\",version=\"9\"}";
    assert_eq!(value(&page, requests), Some(4), "{page}");
    assert_eq!(value(&page, "klamm_request_seconds_count{request=\"Produce\"}"), Some(4));
    let errors = r#"kafka_network_requestmetrics_errors_total{request="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}"#;
    assert_eq!(value(&page, errors), Some(1));
    // Group names are escaped.
    let of_group = r#"{consumergroup="g \"1\"\n",topic="t",partition="0"}"#;
    assert_eq!(value(&page, &format!("kafka_consumergroup_current_offset{of_group}")), Some(1));
    assert_eq!(value(&page, &format!("kafka_consumergroup_lag{of_group}")), Some(2));
    let of_group = r#"{group="g \"1\"\n",topic="t",partition="0"}"#;
    let lag = format!("kafka_consumergroup_group_lag_seconds{of_group} ");
    let seconds: f64 = page.lines().find_map(|line| line.strip_prefix(&lag)).unwrap().parse().unwrap();
    assert!((3600.0..3700.0).contains(&seconds), "{seconds}");
    let names = regex::Regex::new("(kafka|klamm|process)_[a-z_]+").unwrap();
    for asked in [
        include_str!("dashboards.txt"),
        include_str!("../../../docs/alerts.yml"),
        include_str!("../../../docs/grafana.json"),
    ] {
        let asked = asked.lines().filter(|line| !line.starts_with('#')).flat_map(|line| names.find_iter(line));
        // These only exist on listeners with TLS or SASL, with share groups, mirrors, a bucket or max_size. Their own tests check them.
        let optional = [
            "klamm_certificate_expiry_seconds",
            "klamm_certificate_notice_seconds",
            "kafka_server_socket_server_metrics_failed_authentication_total",
            "klamm_max_size_bytes",
            "klamm_max_size_missed_records",
            "klamm_max_size_spared_bytes",
            "klamm_share_held",
            "klamm_share_deleted_total",
            "klamm_mirror_problems",
            "klamm_mirror_topic_failing",
            "klamm_mirror_lag_seconds",
            "klamm_mirror_late_records",
            "klamm_mirror_missed_records",
            "klamm_mirror_groups_left_behind",
            "klamm_mirror_cleanup_paused",
            "klamm_tier_backup_age_seconds",
            "klamm_tier_problems",
            "klamm_tier_upload_lag_seconds",
        ];
        for name in asked.map(|found| found.as_str()).filter(|name| !optional.contains(name)) {
            let is_told =
                page.lines().any(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' '])));
            assert!(is_told, "dashboards or alerts use {name}, which does not exist");
        }
    }
    let (_, head, page) = get(&broker, "/metrics", "application/openmetrics-text; version=1.0.0").await;
    assert!(head.contains("application/openmetrics-text; version=1.0.0") && page.ends_with("# EOF\n"));
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_report_whether_the_broker_is_ready() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    assert_eq!(get(&broker, "/livez", "*/*").await.0, 200);
    assert_eq!(get(&broker, "/readyz", "*/*").await.0, 200);
    let (code, _, body) = get(&broker, "/healthz", "*/*").await;
    let health: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &health["status"], &health["node_id"]), (200, &"running".into(), &1.into()));
    broker.supervisor.stop.cancel();
    let (code, _, body) = get(&broker, "/readyz", "*/*").await;
    assert_eq!((code, body.as_str()), (503, "the broker is stopping\n"));
    broker.shutdown().await.unwrap();
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn health_checks_fail_while_the_data_directory_is_replaced() {
    let [data, aside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    let hidden = aside.path().join("hidden");
    std::fs::rename(data.path(), &hidden).unwrap();
    std::fs::create_dir(data.path()).unwrap();
    let (code, _, body) = get(&broker, "/readyz", "*/*").await;
    assert_eq!((code, body.as_str()), (503, "the data directory does not respond, or was replaced\n"));
    assert!(get(&broker, "/healthz", "*/*").await.2.contains(r#""status":"failing""#));
    std::fs::rename(&hidden, data.path()).unwrap();
    assert_eq!(get(&broker, "/readyz", "*/*").await.0, 200);
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_occupied_address_only_prevents_the_start_if_it_was_configured() {
    let (data, taken) = (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let address = taken.local_addr().unwrap().to_string();
    let mut config = config_with_admin(&data, &address);
    let refused = Broker::start(config.clone()).await.err().expect("it is taken").to_string();
    assert!(refused.contains(&address), "{refused}");
    config.admin.is_required = false;
    let broker = Broker::start(config).await.unwrap();
    assert_eq!(broker.admin_address(), None);
    broker.shutdown().await.unwrap();
}

pub(super) async fn append_batch(broker: &Broker, topic: &str, index: PartitionIndex, batch: &BatchBuilder) {
    let topic = broker.services.image().topic(topic).unwrap().clone();
    broker.services.router.produce(&topic.name, topic.id, index, batch.build()).await.unwrap();
}

/// Requests a page of the console like a browser on this machine.
pub(super) async fn page(broker: &Broker, path: &str, headers: &str) -> (u16, String, String) {
    let host = broker.admin_address().unwrap();
    ask(broker, &format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{headers}Connection: close\r\n\r\n")).await
}

pub(super) async fn ask(broker: &Broker, request: &str) -> (u16, String, String) {
    let mut stream = TcpStream::connect(broker.admin_address().unwrap()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), head.to_lowercase(), body.to_owned())
}

pub(super) fn started_by(data: &tempfile::TempDir, keys: &str) -> BrokerConfig {
    let flags = config::Flags {
        listen: vec!["127.0.0.1:0".into()],
        data_dir: Some(data.path().display().to_string()),
        ..config::Flags::default()
    };
    BrokerConfig::parse("klamm.toml", &format!("[admin]\n{keys}"), &flags).unwrap()
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn the_console_escapes_text_and_is_read_only_by_default() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    create(&broker, "t", &[]).await;
    let mut client = connect(&broker).await;
    client.write_all(&produce(1, "t", 1, 1000, "<script>\"&'")).await.unwrap();
    assert_eq!(produced(answer(&mut client).await.1), (NONE, 0));
    let (code, head, shown) = page(&broker, "/topics/t/messages", "").await;
    assert!(code == 200 && head.contains("default-src 'none'"), "{head}");
    assert!(shown.contains("&lt;script&gt;&quot;&amp;'"), "{shown}");
    let scripts: Vec<&str> = shown.split("<script").skip(1).collect();
    assert!(matches!(scripts[..], [own] if own.starts_with(r#" type="module" async src="console.js?"#)), "{shown}");
    for path in [
        "/",
        "/topics",
        "/topics/t",
        "/topics/t/0/0",
        "/groups",
        "/clients",
        "/transactions",
        "/cluster",
        "/settings?all=1",
    ] {
        let (code, _, shown) = page(&broker, path, "").await;
        assert!(
            code == 200 && shown.ends_with("</html>") && !shown.contains("method=\"post\""),
            "{path}: {code} {shown}"
        );
    }
    for (path, expected) in [
        ("/topics/%3Cb%3E", 404),
        ("/topics/t/messages?path=%24%5B", 400),
        ("/topics/t/messages?from=offset&at=x", 400),
        ("/topics/t/messages?limit=100000", 400),
        ("/topics/t/9/0", 404),
        ("/group?id=%3Cb%3E", 404),
    ] {
        let (code, _, shown) = page(&broker, path, "").await;
        assert!(code == expected && !shown.contains("<b>"), "{path}: {code} {shown}");
    }
    let body = "token=&name=u&partitions=&settings=";
    let host = broker.admin_address().unwrap();
    let request = format!(
        "POST /topics HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    let (code, _, shown) = ask(&broker, &request).await;
    assert!(code == 403 && shown.contains("write = true"), "{code} {shown}");
    // A host name that an attacker's DNS server could resolve.
    assert_eq!(get(&broker, "/topics", "*/*").await.0, 403);
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn the_console_requires_its_password_and_can_hide_records() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(started_by(
        &data,
        "listen = \"127.0.0.1:0\"\npassword = \"s:ü\"\nrecords = false\nwrite = true\n",
    ))
    .await
    .unwrap();
    create(&broker, "t", &[]).await;
    let mut client = connect(&broker).await;
    client.write_all(&produce(1, "t", 1, 1000, "secret")).await.unwrap();
    assert_eq!(produced(answer(&mut client).await.1), (NONE, 0));
    let (code, head, _) = page(&broker, "/", "").await;
    assert!(code == 401 && head.contains("www-authenticate: basic"), "{head}");
    let with =
        |password: &str| format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("me:{password}")));
    assert_eq!(page(&broker, "/", &with("s")).await.0, 401);
    for path in ["/topics/t/messages", "/topics/t/0/0", "/topics/t/0/0/value", "/topics/t/send?partition=0&offset=0"] {
        let (code, _, shown) = page(&broker, path, &with("s:ü")).await;
        assert!(code != 401 && !shown.contains("secret"), "{path}: {code} {shown}");
    }
    assert_eq!(get(&broker, "/metrics", "*/*").await.0, 200, "Prometheus needs none");
    // A form of another site has the wrong token.
    let (host, body) = (broker.admin_address().unwrap(), "token=x&name=u&partitions=&settings=");
    let request = format!(
        "POST /topics HTTP/1.1\r\nHost: {host}\r\n{}Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        with("s:ü"),
        body.len()
    );
    assert_eq!(ask(&broker, &request).await.0, 403);
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn the_console_supports_tls_and_scram_users() {
    let data = tempfile::tempdir().unwrap();
    let made = Identity::make(vec!["localhost".into()]).unwrap();
    let users = data.path().join("users");
    std::fs::write(&users, "alice:s:ü\nbob:bob-secret\n").unwrap();
    let text = format!(
        "[admin]\nlisten = \"127.0.0.1:0\"\ntls = true\nusers = \"alice, carol\"\n[security]\nfirst_users = {users:?}\n\
         [kafka]\n\"ssl.keystore.type\" = \"PEM\"\n\"listener.name.admin.ssl.keystore.certificate.chain\" = '''{}'''\n\
         \"listener.name.admin.ssl.keystore.key\" = '''{}'''\n",
        made.certificate, made.key
    );
    let flags = config::Flags {
        listen: vec!["127.0.0.1:0".into()],
        data_dir: Some(data.path().join("data").display().to_string()),
        ..config::Flags::default()
    };
    let config = BrokerConfig::parse("klamm.toml", &text, &flags).unwrap();
    assert_eq!(config.warnings, [], "each setting has an effect");
    let broker = Broker::start(config).await.unwrap();
    let address = broker.admin_address().unwrap();
    // A connection without a TLS handshake must not block others.
    let _silent = TcpStream::connect(address).await.unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(made.authority.as_bytes()).unwrap()).unwrap();
    let client = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let client = client.with_safe_default_protocol_versions().unwrap();
    let connector = TlsConnector::from(Arc::new(client.with_root_certificates(roots).with_no_client_auth()));
    let ask = async |path: &str, user: &str| {
        let socket = TcpStream::connect(address).await.unwrap();
        let mut stream = connector.connect("localhost".try_into().unwrap(), socket).await.unwrap();
        let login = BASE64_STANDARD.encode(user);
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Basic {login}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer[9..12].parse::<u16>().unwrap()
    };
    assert_eq!(ask("/", "alice:s:ü").await, 200);
    for stranger in ["", ":", "alice", "alice:bob-secret", "bob:bob-secret", "carol:", "carol:carol"] {
        assert_eq!(ask("/", stranger).await, 401, "{stranger}");
    }
    assert_eq!(ask("/metrics", "").await, 200);
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn pages_of_records_are_complete_and_ordered_by_time() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    broker.create_topic("t", Some(3)).await.unwrap();
    // The third partition only gets records after the others are full.
    for number in 0..900_i64 {
        let mut batch = BatchBuilder::new(Offset(0));
        let (key, value) = (format!("key-{}", number % 10), number.to_string());
        batch.append(TimestampMs(1_000_000 + number), Some(key.as_bytes()), Some(value.as_bytes()), &[]);
        let index = if number < 700 { number % 2 } else { 2 };
        let index = PartitionIndex(index as i32);
        append_batch(&broker, "t", index, &batch).await;
    }
    let place = regex::Regex::new(r#"class="place">(\d):(\d+)<"#).unwrap();
    let on = regex::Regex::new(r#"href="([^"]+)">Show more records"#).unwrap();
    for (question, expected) in [
        ("limit=70", 900),
        ("limit=7&key=key-3", 90),
        ("from=oldest&limit=99", 900),
        ("from=time&at=1970-01-01+00:16:40.300", 600),
    ] {
        let mut address = format!("/topics/t/messages?{question}");
        let (mut seen, mut pages) = (Vec::new(), 0);
        loop {
            let (_, _, shown) = page(&broker, &address, "").await;
            seen.extend(
                place.captures_iter(&shown).map(|found| (found[1].to_owned(), found[2].parse::<i64>().unwrap())),
            );
            pages += 1;
            assert!(pages < 40, "{question} does not end: {address}");
            let Some(next) = on.captures(&shown) else { break };
            address = format!("/{}", next[1].replace("&amp;", "&"));
        }
        let times: Vec<i64> = seen
            .iter()
            .map(
                |(partition, offset)| {
                    if partition == "2" { 700 + offset } else { 2 * offset + partition.parse::<i64>().unwrap() }
                },
            )
            .collect();
        assert_eq!(times.iter().collect::<std::collections::HashSet<_>>().len(), expected, "{question}: {times:?}");
        assert_eq!(times.len(), expected, "{question}: some came twice: {times:?}");
        let is_forwards = question.starts_with("from");
        assert!(times.is_sorted_by(|a, b| if is_forwards { a < b } else { a > b }), "{question}: {times:?}");
    }
    broker.shutdown().await.unwrap();
}

#[cfg(not(feature = "console"))]
#[tokio::test(flavor = "multi_thread")]
async fn a_build_without_console_names_the_feature_for_its_pages_and_settings() {
    let data = tempfile::tempdir().unwrap();
    for (key, text) in [("mask", "t: key"), ("schema_registry", "http://127.0.0.1:1")] {
        let config = started_by(&data, &format!("listen = \"127.0.0.1:0\"\n{key} = \"{text}\"\n"));
        let message = Broker::start(config).await.err().unwrap().to_string();
        assert!(message.contains(&format!("[admin] {key} needs Klamm's feature `console`")), "{message}");
    }
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    let (code, _, shown) = page(&broker, "/topics", "").await;
    assert!(code == 404 && shown.contains("feature `console`"), "{code} {shown}");
    broker.shutdown().await.unwrap();
}
