//! Tests of the console: reported problems, links and hidden records.

use super::admin::{append_batch, ask, commit, config_with_admin, get, page, started_by, value};
use super::*;
use crate::types::{OFFSETS_TOPIC, Offset, PartitionIndex, TimestampMs};

/// Resolves a relative link on a page.
fn resolve(page: &str, link: &str) -> String {
    let directory = &page[..=page.split('?').next().unwrap().rfind('/').unwrap()];
    let mut segments: Vec<&str> = directory.trim_end_matches('/').split('/').collect();
    let (path, rest) = link.split_at(link.find(['?', '#']).unwrap_or(link.len()));
    let (way, last) = path.rsplit_once('/').unwrap_or(("", path));
    for segment in way.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    format!("{}/{last}{rest}", segments.join("/"))
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn all_links_and_forms_stay_below_the_path_of_a_proxy() {
    const PREFIX: &str = "/a/klamm";
    let data = tempfile::tempdir().unwrap();
    let config = started_by(&data, "listen = \"127.0.0.1:0\"\nwrite = true\n");
    let broker = Broker::start(config).await.unwrap();
    for topic in ["t", OFFSETS_TOPIC] {
        create(&broker, topic, &[]).await;
    }
    append(&broker, "t", "v").await;
    commit(&broker, "g", "t", 0).await;
    let links = regex::Regex::new(r#"(?:href|src|action)="([^"]*)""#).unwrap();
    let base = regex::Regex::new(r#"<base href="([^"]*)">"#).unwrap();
    let mut found = std::collections::BTreeSet::from([format!("{PREFIX}/")]);
    let mut open: Vec<String> = found.iter().cloned().collect();
    while let Some(address) = open.pop() {
        let asked = address.strip_prefix(PREFIX).unwrap_or_else(|| panic!("{address} is not below the proxy's path"));
        let (code, _, shown) = page(&broker, asked.split('#').next().unwrap(), "").await;
        // Requests without the fields of the form are rejected.
        assert!(matches!(code, 200 | 400 | 405), "{address}: {code} {shown}");
        let Some(found_base) = base.captures(&shown) else { continue };
        let (base, rest) = (resolve(&address, &found_base[1]), &shown[found_base.get(0).unwrap().end()..]);
        for link in links.captures_iter(rest).map(|link| resolve(&base, &link[1].replace("&amp;", "&"))) {
            // Values are downloads, not pages.
            if found.insert(link.clone()) && !link.ends_with("/value") {
                open.push(link);
            }
        }
    }
    for known in ["/topics/t/0/0/value", "/topics/t/change", "/group?id=g", "/group/delete", "/style.css", "/metrics"] {
        let is_known = |link: &String| link.split("?v=").next() == Some(&format!("{PREFIX}{known}"));
        assert!(found.iter().any(is_known), "{known} is not in {found:?}");
    }
    let sent = post(&broker, "/topics/t/send", "partition=&coding=text&key=k&value=v&headers=").await;
    assert!(sent.0 == 303 && sent.1.contains("location: ../../topics/t/0/1\r\n"), "{}", sent.1);
    let created = post(&broker, "/topics", "name=u&partitions=&settings=").await;
    assert!(created.0 == 303 && created.1.contains("location: ./topics/u\r\n"), "{}", created.1);
    broker.shutdown().await.unwrap();
}

async fn append(broker: &Broker, topic: &str, value: &str) {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(TimestampMs(1_000_000_000_000), None, Some(value.as_bytes()), &[]);
    append_batch(broker, topic, PartitionIndex(0), &batch).await;
}

/// The log file of a topic with one partition.
fn log_file(data: &tempfile::TempDir, topic: &str) -> std::path::PathBuf {
    data.path().join(format!("{topic}-0/00000000000000000000.log"))
}

/// Submits a form of the console with its token.
async fn post(broker: &Broker, path: &str, fields: &str) -> (u16, String, String) {
    let (_, _, shown) = page(broker, "/topics", "").await;
    let token = regex::Regex::new(r#"name="token" value="([^"]+)""#).unwrap();
    let body = format!("token={}&{fields}", &token.captures(&shown).unwrap()[1]);
    let (host, length) = (broker.admin_address().unwrap(), body.len());
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
         Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    ask(broker, &request).await
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn hidden_records_cannot_be_searched() {
    let data = tempfile::tempdir().unwrap();
    let config = started_by(&data, "listen = \"127.0.0.1:0\"\nrecords = false\nwrite = true\n");
    let broker = Broker::start(config).await.unwrap();
    create(&broker, "t", &[]).await;
    append(&broker, "t", r#"{"name": "secret"}"#).await;
    let (code, _, shown) = page(&broker, "/topics/t/messages", "").await;
    assert!(code == 200 && shown.contains(">0:0<") && !shown.contains("name=\"value\""), "{shown}");
    for question in ["value=secret", "value=other", "key=secret", "header=secret", "path=%24.name", "from=now&key=a"] {
        let (code, _, shown) = page(&broker, &format!("/topics/t/messages?{question}"), "").await;
        assert!(code == 403 && shown.contains("records = false"), "{question}: {code} {shown}");
        let copied = format!("to=t&most=9&question={}", question.replace('=', "%3D").replace('&', "%26"));
        assert_eq!(post(&broker, "/topics/t/copy", &copied).await.0, 403, "{question}");
    }
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_whose_log_failed_counts_as_offline() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    create(&broker, "t", &[]).await;
    append(&broker, "t", "v").await;
    let offline = "kafka_controller_kafkacontroller_offlinepartitionscount";
    assert_eq!(value(&get(&broker, "/metrics", "*/*").await.2, offline), Some(0));
    broker.shutdown().await.unwrap();
    std::fs::write(log_file(&data, "t"), "").unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    assert_eq!(value(&get(&broker, "/metrics", "*/*").await.2, offline), Some(1));
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_without_partitions_have_sums_and_include_unused_listeners() {
    let data = tempfile::tempdir().unwrap();
    let config = started_by(&data, "listen = \"127.0.0.1:0\"\npartition_metrics = \"never\"\n");
    let broker = Broker::start(config).await.unwrap();
    for topic in ["t", OFFSETS_TOPIC] {
        create(&broker, topic, &[]).await;
    }
    for _ in 0..3 {
        append(&broker, "t", "v").await;
    }
    commit(&broker, "g", "t", 1).await;
    let (_, _, page) = get(&broker, "/metrics", "*/*").await;
    assert_eq!(value(&page, "klamm_partition_metrics"), Some(0));
    assert_eq!(value(&page, "kafka_consumergroup_lag{consumergroup=\"g\",topic=\"t\"}"), Some(2), "{page}");
    assert_eq!(value(&page, "klamm_consumergroup_unknown_partitions{consumergroup=\"g\"}"), Some(0));
    assert!(page.contains("\nkafka_log_log_size{topic=\"t\"} ") && !page.contains("partition=\""), "{page}");
    let connections = "kafka_server_socket_server_metrics_connection_count{listener=\"PLAINTEXT\"}";
    assert_eq!(value(&page, connections), Some(0));
    let mut client = connect(&broker).await;
    client.write_all(&fetch(1, "t", 0)).await.unwrap();
    answer(&mut client).await;
    let (_, _, page) = get(&broker, "/metrics", "*/*").await;
    let series = |name: &str| value(&page, &format!("klamm_request_seconds_{name}"));
    assert_eq!(series("bucket{le=\"+Inf\",request=\"Fetch\"}"), Some(1), "{page}");
    assert_eq!(series("count{request=\"Fetch\"}"), Some(1));
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_batch_is_reported_and_skipped() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    create(&broker, "t", &[]).await;
    for value in ["first", "second", "third"] {
        append(&broker, "t", value).await;
    }
    let file = log_file(&data, "t");
    let mut bytes = std::fs::read(&file).unwrap();
    let at = bytes.windows(6).position(|window| window == b"second").unwrap();
    bytes[at..at + 6].copy_from_slice(b"forged");
    std::os::unix::fs::FileExt::write_all_at(&std::fs::File::options().write(true).open(&file).unwrap(), &bytes, 0)
        .unwrap();
    let damage = "Partition 0 is damaged at offset 1: ";
    for question in ["", "from=oldest", "from=offset&at=1", "value=forged"] {
        let (_, _, shown) = page(&broker, &format!("/topics/t/messages?{question}"), "").await;
        assert_eq!(shown.matches(damage).count(), 1, "{question}: {shown}");
        let records = shown.matches("class=\"record\"").count();
        let expected = match question {
            "from=offset&at=1" => 1,
            "value=forged" => 0,
            _ => 2,
        };
        assert_eq!(records, expected, "{question}: {shown}");
    }
    for path in ["/topics/t/0/1", "/topics/t/0/1/value"] {
        let (code, _, shown) = page(&broker, path, "").await;
        assert!(code == 500 && shown.contains(damage), "{path}: {code} {shown}");
    }
    assert_eq!(page(&broker, "/topics/t/0/2", "").await.0, 200);
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn a_search_reports_a_partition_in_which_it_cannot_look_up_the_time() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    create(&broker, "t", &[]).await;
    append(&broker, "t", "first").await;
    let search = "/topics/t/messages?from=time&at=1970-01-01+00:00:00";
    assert!(page(&broker, search, "").await.2.contains("class=\"record\""));
    let file = std::fs::File::options().write(true).open(log_file(&data, "t")).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[0xff; 8], crate::record::HEADER_BYTES as u64).unwrap();
    let (_, _, shown) = page(&broker, search, "").await;
    assert!(shown.contains("Partition 0 is damaged: "), "{shown}");
    broker.shutdown().await.unwrap();
}

#[cfg(feature = "console")]
#[tokio::test(flavor = "multi_thread")]
async fn failed_logins_are_reported() {
    let secured = Broker::builder().ephemeral().user("alice", "secret");
    let broker = secured.setting("connection.failed.authentication.delay.ms", 0).start().await.unwrap();
    assert!(!page(&broker, "/", "").await.2.contains("failed login"));
    let mut client = connect(&broker).await;
    client.write_all(&fetch(1, "t", 0)).await.unwrap();
    assert_eq!(client.read(&mut [0; 1]).await.unwrap(), 0, "no request is answered before login");
    let until = Instant::now() + Duration::from_secs(10);
    while !page(&broker, "/", "").await.2.contains("1 failed login on listener SASL_PLAINTEXT in the last hour") {
        assert!(Instant::now() < until, "{}", page(&broker, "/", "").await.2);
    }
    broker.shutdown().await.unwrap();
}
