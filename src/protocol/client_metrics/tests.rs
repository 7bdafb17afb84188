use super::otlp::{Metric, MetricsData, Point, Points, ResourceMetrics, ScopeMetrics};
use super::*;
use crate::types::ClusterId;
use prost::Message;

const SECOND: Duration = Duration::from_secs(1);
const BYTES_MAX: usize = 1000;

fn image(subscriptions: &[&[(&str, &str)]]) -> ClusterImage {
    let configs =
        |pairs: &[(&str, &str)]| pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let mut image = ClusterImage::new(ClusterId::random());
    image.client_metrics =
        Arc::new(subscriptions.iter().zip(0..).map(|(pairs, at)| (format!("{at}"), configs(pairs))).collect());
    image
}

fn sender(instance: u128, client_id: &str) -> Sender<'_> {
    let peer = SocketAddr::from(([10, 0, 0, 1], 5000));
    Sender { instance: Uuid::from_u128(instance), client_id, peer, user: None, software: Some(("java", "4.4.0")) }
}

fn encode(values: &[(&str, f64)]) -> Vec<u8> {
    let metric = |(name, value): &(&str, f64)| Metric {
        name: format!("org.apache.kafka.{name}"),
        gauge: Some(Points { points: vec![Point { fraction: Some(*value), integer: None }] }),
        sum: None,
    };
    let scopes = vec![ScopeMetrics { metrics: values.iter().map(metric).collect() }];
    MetricsData { resources: vec![ResourceMetrics { scopes }] }.encode_to_vec()
}

/// Subscribes a client, and pushes these bytes.
fn push(
    clients: &ClientMetrics,
    sender: &Sender<'_>,
    metrics: &[u8],
    codec: Compression,
    now: Instant,
) -> Result<(), Error> {
    let image = image(&[&[("metrics", "*"), ("interval.ms", "10000")]]);
    let subscription_id = clients.subscribe(sender, &image, now)?.id;
    clients.push(
        sender,
        &Push { subscription_id, is_last: false, compression: Some(codec), metrics },
        &image,
        BYTES_MAX,
        now,
    )
}

#[test]
fn a_client_gets_the_metrics_of_all_matching_subscriptions_at_the_shortest_interval() {
    let image = image(&[
        &[("metrics", "b, a"), ("interval.ms", "9000"), ("match", "client_software_name=java")],
        &[
            ("metrics", "c,a"),
            ("interval.ms", "2000"),
            ("match", "client_id = app-\\w{1}\\w?|\\w{64},client_source_address=10\\..*"),
        ],
        &[("metrics", "*"), ("match", "client_id=all")],
        &[("metrics", "never"), ("match", "client_id=(?!x).*")],
    ]);
    let asked = |client_id| {
        let found = ClientMetrics::default().subscribe(&sender(9, client_id), &image, Instant::now()).unwrap();
        (found.metrics.join(" "), found.interval.as_secs())
    };
    assert_eq!(
        [asked("app-1"), asked("my-app-1"), asked("all")],
        [("a b c".into(), 2), ("a b".into(), 9), ("*".into(), 9)]
    );
}

#[test]
fn known_metrics_become_figures_until_the_client_is_silent() {
    let clients = ClientMetrics::default();
    let now = Instant::now();
    let metrics = encode(&[
        ("producer.request.latency.avg", 250.0),
        ("producer.request.latency.avg", 125.0),
        ("producer.record.retry.total", 2.0),
        ("producer.record.retry.total", 3.0),
        ("producer.record.queue.time.avg", f64::NAN),
        ("consumer.last.poll.seconds.ago", -1.0),
        ("producer.other", 1.0),
    ]);
    push(&clients, &sender(9, &"é".repeat(500)), &metrics, Compression::None, now).unwrap();
    let [report] = &clients.reports(now + 59 * SECOND)[..] else { panic!("one client has pushed") };
    assert_eq!(serde_json::to_string(&report.figures).unwrap(), r#"{"produce_latency_seconds":0.25,"retries":5.0}"#);
    assert_eq!((report.client_id.len(), report.age_ms), (256, 59_000));
    assert_eq!(clients.reports(now + 60 * SECOND), []);
}

#[test]
fn metrics_that_are_damaged_or_expand_beyond_the_limit_are_refused() {
    let pushed =
        |metrics: &[u8], codec| push(&ClientMetrics::default(), &sender(9, "a"), metrics, codec, Instant::now());
    let zeros = vec![0; 100 * BYTES_MAX];
    assert_eq!(pushed(&zstd::encode_all(&*zeros, 3).unwrap(), Compression::Zstd), Err(Error::TooLarge));
    let block = snap::raw::Encoder::new().compress_vec(&zeros[..2 * BYTES_MAX]).unwrap();
    assert_eq!(pushed(&block, Compression::Snappy), Err(Error::TooLarge));
    for codec in [Compression::None, Compression::Gzip, Compression::Zstd] {
        assert!(matches!(pushed(&[0xff; 20], codec), Err(Error::Malformed(_))), "{codec:?}");
    }
}

#[test]
fn the_clients_that_were_silent_for_longest_make_room() {
    let clients = ClientMetrics::default();
    let image = image(&[]);
    let start = Instant::now();
    for number in 0..2 * CLIENTS_MAX as u64 {
        clients.subscribe(&sender(number.into(), "a"), &image, start + Duration::from_micros(number)).unwrap();
    }
    let state = clients.0.lock();
    assert!(state.clients.len() <= CLIENTS_MAX && state.clients.keys().all(|id| id.as_u128() >= CLIENTS_MAX as u128));
}
