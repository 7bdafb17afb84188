use super::*;
use crate::metadata::records::{ClientQuotaRecord, MetadataRecord};
use crate::metadata::{EntityName, QuotaEntity, QuotaValue};
use crate::types::ClusterId;

const T0: i64 = 1_000_000;

fn named(name: &str) -> Option<EntityName> {
    Some(EntityName::Named(name.into()))
}

fn quotas(of: &[(Option<EntityName>, Option<EntityName>, &str, f64)]) -> ClientQuotas {
    let mut image = ClusterImage::new(ClusterId("cluster".into()));
    let records: Vec<MetadataRecord> = of
        .iter()
        .map(|(user, client_id, key, value)| {
            let entity = QuotaEntity { user: user.clone(), client_id: client_id.clone(), ip: None }.into_parts();
            ClientQuotaRecord { entity, key: (*key).into(), value: Some(QuotaValue(*value)) }.into()
        })
        .collect();
    image.apply(TimestampMs(0), &records).unwrap();
    let quotas = ClientQuotas::new(Windows::default(), Windows::default());
    quotas.apply(&image, |_| None);
    quotas
}

fn identity<'a>(user: &'a str, client_id: &'a str) -> ClientIdentity<'a> {
    ClientIdentity { user, client_id }
}

#[test]
fn a_burst_pauses_for_as_long_as_kafka_computes() {
    let quotas = quotas(&[(None, Some(EntityName::Default), "producer_byte_rate", 500.0)]);
    let record = |amount, at| quotas.record(QuotaKind::Produce, identity("u", "c"), amount, TimestampMs(T0 + at));
    // From Kafka's ClientQuotaManagerTest: ten seconds at 400, then 2300 half a second later:
    // (4000 + 2300) / 10.5 s = 600 per second, which exceeds the limit by 20 %: 0.2 × 10.5 s.
    for second in 0..10 {
        assert_eq!(record(400, second * 1000), None);
    }
    assert_eq!(record(2300, 10_500), Some(Duration::from_millis(2100)));
    // Also from Kafka's test: ten seconds later, only the burst still counts.
    for second in 0..10 {
        assert_eq!(record(400, 20_600 + second * 1000), None, "{second}");
    }
}

#[test]
fn setting_the_clock_back_does_not_block_clients_until_it_catches_up() {
    let quotas = quotas(&[
        (None, Some(EntityName::Default), "producer_byte_rate", 100.0),
        (None, Some(EntityName::Default), "controller_mutation_rate", 1.0),
    ]);
    let record = |amount, at| quotas.record(QuotaKind::Produce, identity("u", "c"), amount, TimestampMs(T0 + at));
    let take = |partitions, at| {
        let mut quota = quotas.mutations(identity("u", "c"), QuotaStrictness::Strict, TimestampMs(T0 + at));
        quota.take(partitions)
    };
    assert!(record(2000, 0).is_some());
    assert_eq!(take(30, 0), Ok(()));
    assert_eq!(take(1, 0), Err(Exceeded), "19 seconds of debt");
    let back = -3_600_000;
    // Earlier usage now has timestamps in the future. It is dropped, and later usage counts as usual.
    for second in 0..60 {
        assert_eq!(record(50, back + second * 1000), None, "{second}");
    }
    assert!(record(2000, back + 60_000).is_some());
    assert_eq!(take(1, back), Err(Exceeded), "the debt remains");
    assert_eq!(take(1, back + 20_000), Ok(()), "and is paid over time");
}

#[test]
fn the_first_window_counts_as_ten_complete_ones() {
    let quotas = quotas(&[(None, Some(EntityName::Default), "producer_byte_rate", 100.0)]);
    let record = |amount, at| quotas.record(QuotaKind::Produce, identity("u", "c"), amount, TimestampMs(T0 + at));
    assert_eq!(record(1000, 0), None, "1000 in ten windows of a second is the limit");
    assert_eq!(record(1000, 0), Some(Duration::from_secs(10)));
}

#[test]
fn the_most_specific_quota_applies_and_determines_who_shares_it() {
    let default = || Some(EntityName::Default);
    let all = [
        (named("u"), named("c"), 1.0),
        (named("u"), default(), 2.0),
        (named("u"), None, 3.0),
        (default(), named("c"), 4.0),
        (default(), default(), 5.0),
        (default(), None, 6.0),
        (None, named("c"), 7.0),
        (None, default(), 8.0),
    ];
    for from in 0..all.len() {
        let left: Vec<_> =
            all[from..].iter().map(|(u, c, v)| (u.clone(), c.clone(), "producer_byte_rate", *v)).collect();
        let quotas = quotas(&left);
        assert_eq!(quotas.limit(QuotaKind::Produce, identity("u", "c")).unwrap().1, all[from].2);
        assert!(quotas.limit(QuotaKind::Fetch, identity("u", "c")).is_none(), "only the other kind has quotas");
    }
    let quotas = quotas(&[(named("u"), None, "producer_byte_rate", 10.0)]);
    let record = |user, client| quotas.record(QuotaKind::Produce, identity(user, client), 100, TimestampMs(T0));
    assert_eq!(record("u", "one"), None);
    assert!(record("u", "two").is_some(), "the clients of a user share its quota");
    assert_eq!(record("other", "one"), None);
}

#[test]
fn a_response_that_is_not_sent_does_not_count() {
    let quotas = quotas(&[(None, named("c"), "consumer_byte_rate", 10.0)]);
    let now = TimestampMs(T0);
    assert!(quotas.record(QuotaKind::Fetch, identity("u", "c"), 200, now).is_some());
    quotas.unrecord(QuotaKind::Fetch, identity("u", "c"), 200, now);
    assert_eq!(quotas.record(QuotaKind::Fetch, identity("u", "c"), 100, now), None);
    assert_eq!(quotas.most_in_windows(QuotaKind::Fetch, identity("u", "c")), Some(100));
}

#[test]
fn counters_are_bounded_however_many_clients_connect() {
    let quotas = quotas(&[(None, Some(EntityName::Default), "producer_byte_rate", 10.0)]);
    for client in 0..3 * COUNTERS_MAX {
        quotas.record(QuotaKind::Produce, identity("u", &client.to_string()), 1, TimestampMs(T0));
    }
    assert!(quotas.counters.lock().len() <= COUNTERS_MAX);
    let long = "é".repeat(10_000);
    quotas.record(QuotaKind::Produce, identity("u", &long), 1, TimestampMs(T0));
}

#[test]
fn connections_from_an_address_are_limited_to_its_rate() {
    let mut image = ClusterImage::new(ClusterId("cluster".into()));
    let of = |ip, rate| {
        let entity = QuotaEntity { ip: Some(ip), ..QuotaEntity::default() }.into_parts();
        ClientQuotaRecord { entity, key: "connection_creation_rate".into(), value: Some(QuotaValue(rate)) }.into()
    };
    image.apply(TimestampMs(0), &[of(EntityName::Named("host".into()), 2.0), of(EntityName::Default, 1.0)]).unwrap();
    let quotas = ClientQuotas::new(Windows::default(), Windows::default());
    quotas.apply(&image, |host| (host == "host").then(|| "10.0.0.1".parse().unwrap()));
    let admitted = |address: &str, at: i64| {
        let connect = || quotas.record_connection(address.parse().unwrap(), TimestampMs(T0 + at));
        (0..100).filter(|_| connect().is_none()).count()
    };
    assert_eq!(admitted("10.0.0.1", 0), 20, "ten windows of a second");
    assert_eq!(admitted("10.0.0.2", 0), 10);
    assert_eq!(admitted("10.0.0.1", 11_000), 20, "rejected connections do not count");
    let refused = quotas.record_connection("10.0.0.1".parse().unwrap(), TimestampMs(T0 + 11_000));
    assert!(refused.is_some_and(|pause| pause <= Duration::from_secs(1)));
}

#[test]
fn a_client_that_sends_at_full_speed_gets_its_quota_within_ten_percent() {
    let limit = 50_000.0;
    let quotas = quotas(&[(None, Some(EntityName::Default), "producer_byte_rate", limit)]);
    for bytes in [1_000, 20_000, 300_000] {
        let client = format!("c{bytes}");
        let (mut now, mut sent) = (0, 0);
        let (from, until) = (33_000, 333_000);
        while now < until {
            let pause = quotas.record(QuotaKind::Produce, identity("u", &client), bytes, TimestampMs(T0 + now));
            sent += if now >= from { bytes } else { 0 };
            now += 1 + pause.map_or(0, |pause| i64::try_from(pause.as_millis()).unwrap());
        }
        let rate = sent as f64 / ((until - from) as f64 / 1000.0);
        assert!((rate / limit - 1.0).abs() < 0.1, "{bytes}: {rate} bytes a second");
    }
}

const OF_KAFKA: &str = include_str!("../../../tests/golden/kafka-4.3-quotas.tsv");

#[test]
fn throttle_times_match_kafka_to_the_millisecond() {
    let (mut rate, mut bucket, mut walk) = (None, None, "");
    let mut pauses = 0;
    for line in OF_KAFKA.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split('\t').collect();
        let number = |at: usize| fields[at].parse::<i64>().unwrap();
        let begin = &line[..line.match_indices('\t').nth(2).unwrap().0];
        if begin != walk {
            (rate, bucket, walk) = (None, None, begin);
        }
        let windows = Windows {
            count: number(1).try_into().unwrap(),
            length: Duration::from_secs(number(2).try_into().unwrap()),
        };
        let (limit, now, amount) = (number(3) as f64, TimestampMs(number(4)), number(5) as f64);
        let rate = rate.get_or_insert_with(|| Rate::new(windows, now));
        let bucket = bucket.get_or_insert_with(|| Bucket::new(windows, limit, now));
        let (taken, pause) = match fields[0] {
            "rate" => {
                rate.record(amount, now);
                (true, rate.throttle_time(limit, now))
            }
            "strict" => {
                let pause = bucket.throttle_time(limit, now);
                if pause.is_none() {
                    bucket.take(amount, limit, now);
                }
                (pause.is_none(), pause)
            }
            "permissive" => {
                bucket.take(amount, limit, now);
                (true, bucket.throttle_time(limit, now))
            }
            other => panic!("{other}"),
        };
        let pause = i64::try_from(pause.unwrap_or_default().as_millis()).unwrap();
        assert_eq!((taken.to_string().as_str(), pause), (fields[6], number(7)), "{line}");
        pauses += i64::from(pause > 0);
    }
    assert!(pauses > 200, "{pauses}");
}

fn mutations() -> ClientQuotas {
    quotas(&[(None, named("c"), "controller_mutation_rate", 2.0)])
}

#[test]
fn kip_599_a_strict_quota_rejects_changes_while_there_is_debt() {
    let quotas = mutations();
    let at = |ms| TimestampMs(T0 + ms);
    let mut quota = quotas.mutations(identity("u", "c"), QuotaStrictness::Strict, at(0));
    assert_eq!(quota.take(100), Ok(()), "a full bucket admits a change of any size");
    assert_eq!(quota.pause(at(0)), Duration::ZERO);
    assert_eq!(quota.take(1), Err(Exceeded));
    // The bucket held 22 tokens, so the debt is 78, at two per second.
    assert_eq!(quota.pause(at(0)), Duration::from_secs(39));
    assert_eq!(quota.pause(at(4_000)), Duration::from_secs(35), "elapsed time is subtracted");
    assert_eq!(quotas.mutations(identity("u", "c"), QuotaStrictness::Strict, at(38_999)).take(1), Err(Exceeded));
    assert_eq!(quotas.mutations(identity("u", "c"), QuotaStrictness::Strict, at(39_000)).take(1), Ok(()));
    assert_eq!(quotas.mutations(identity("u", "other"), QuotaStrictness::Strict, at(0)).take(1000), Ok(()));
}

#[test]
fn kip_599_a_permissive_quota_admits_all_changes_and_reports_the_throttle_time() {
    let quotas = mutations();
    let mut quota = quotas.mutations(identity("u", "c"), QuotaStrictness::Permissive, TimestampMs(T0));
    assert_eq!((quota.take(22), quota.pause(TimestampMs(T0))), (Ok(()), Duration::ZERO));
    assert_eq!((quota.take(4), quota.pause(TimestampMs(T0))), (Ok(()), Duration::from_secs(2)));
}

#[test]
fn a_retried_decision_returns_the_tokens_of_the_abandoned_attempt() {
    let quotas = mutations();
    let mut quota = quotas.mutations(identity("u", "c"), QuotaStrictness::Strict, TimestampMs(T0));
    for _ in 0..10 {
        quota.begin();
        assert_eq!(quota.take(30), Ok(()));
        assert_eq!(quota.take(1), Err(Exceeded));
    }
    assert_eq!(quota.pause(TimestampMs(T0)), Duration::from_secs(4));
}

#[test]
fn request_time_is_limited_and_throttled_for_one_window_at_most() {
    // A tenth of a thread is one second of processing time in ten windows.
    let quotas = quotas(&[(None, named("c"), "request_percentage", 10.0)]);
    let record = |ms| quotas.record_time(identity("u", "c"), Duration::from_millis(ms), TimestampMs(T0));
    assert_eq!(record(1000), None);
    assert_eq!(record(10), Some(Duration::from_millis(100)));
    assert_eq!(record(5000), Some(Duration::from_secs(1)));
    quotas.record_exempt(Duration::from_millis(7));
    assert_eq!(quotas.exempt_time(), Duration::from_millis(7));
}

#[test]
fn the_time_to_send_a_response_counts_towards_the_next_request() {
    let quotas = quotas(&[(None, named("c"), "request_percentage", 10.0)]);
    quotas.record_sending(identity("u", "c"), Duration::from_secs(1), TimestampMs(T0));
    assert!(quotas.record_time(identity("u", "c"), Duration::from_millis(1), TimestampMs(T0)).is_some());
}
