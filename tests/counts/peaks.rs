//! Input from the network must not make the broker allocate more than a small multiple of its size, whatever its length fields
//! claim.

use klamm::internal::metadata::ClientQuotaRecord;
use klamm::internal::metadata::{ClusterImage, EntityName, QuotaEntity, QuotaValue};
use klamm::internal::quota::{ClientIdentity, ClientQuotas, QuotaKind, QuotaStrictness, Windows};
use klamm::internal::record::{
    BatchBuilder, BatchView, Compression, InvalidBatch, Rules, Strictness, recompress, validate_produced,
};
use klamm::internal::types::{ClusterId, Offset, TimestampMs};
use klamm::internal::types::{TargetCompression, TimestampType};
use klamm::internal::wire::{fetch, produce};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use std::time::Duration;

use crate::allocations::peak_bytes;

const NONE: &[u8] = include_bytes!("../data/batches/none.log");
const GZIP: &[u8] = include_bytes!("../data/batches/gzip.log");
const SNAPPY: &[u8] = include_bytes!("../data/batches/snappy.log");
const LZ4: &[u8] = include_bytes!("../data/batches/lz4.log");
const ZSTD: &[u8] = include_bytes!("../data/batches/zstd.log");

const RULES: Rules = Rules {
    message_bytes_max: 1 << 20,
    record_bytes_max: None,
    timestamp_type: TimestampType::CreateTime,
    timestamp_before_max: Duration::from_millis(i64::MAX as u64),
    timestamp_after_max: Duration::from_secs(3600),
    now: TimestampMs(1_795_514_600_000),
    strictness: Strictness::Full,
    compacted: None,
    observer: None,
};

#[test]
fn a_parsed_fetch_request_uses_at_most_ten_times_its_size() {
    // Many topics with short names and one or no partition each, and forgotten topics: the worst case for each version.
    for version in [4, 7, 12, 13, 18] {
        for partitions in [0, 1] {
            let body = fetch_body(version, 10_000, partitions);
            let bytes = peak_bytes(|| {
                fetch::Request::parse(version, &body).unwrap();
            });
            assert!(bytes <= 10 * body.len(), "version {version}: {bytes} of {}", body.len());
        }
    }
}

fn fetch_body(version: i16, topics: u32, partitions: u8) -> Vec<u8> {
    let mut body = Vec::new();
    body.extend_from_slice(&vec![0; if version < 15 { 17 } else { 13 } + if version >= 7 { 8 } else { 0 }]);
    if version >= 12 {
        let count = topics + 1;
        body.extend_from_slice(&[count as u8 | 0x80, (count >> 7) as u8 | 0x80, (count >> 14) as u8]);
    } else {
        body.extend_from_slice(&topics.to_be_bytes());
    }
    let partition_bytes = match version {
        4 => 16,
        7 => 24,
        _ => 33,
    };
    for _ in 0..topics {
        match version {
            ..12 => body.extend_from_slice(&[0, 0, 0, 0, 0, partitions]),
            12 => body.extend_from_slice(&[1, 1 + partitions]),
            13.. => body.extend_from_slice(&[&[0; 16][..], &[1 + partitions]].concat()),
        }
        body.extend_from_slice(&vec![0; partition_bytes * usize::from(partitions)]);
        if version >= 12 {
            body.push(0);
        }
    }
    match version {
        ..7 => {}
        7..12 => body.extend_from_slice(&[0; 4]),
        12.. => body.extend_from_slice(&[1, 1, 0]),
    }
    body
}

#[test]
fn random_and_damaged_requests_allocate_in_proportion_to_their_size() {
    let strategy = (3..=18_i16, proptest::collection::vec(prop_oneof![Just(0_u8), Just(0xff), any::<u8>()], 0..400));
    let mut runner = TestRunner::new(Config { cases: 4000, failure_persistence: None, ..Config::default() });
    let result = runner.run(&strategy, |(version, body)| {
        let bytes = peak_bytes(|| {
            let _ = produce::Request::parse(version, &body, &mut Vec::new());
        });
        // In a Produce, each partition takes at least six bytes. The limit is below the bound that the codec assumes.
        prop_assert!(bytes <= 512 * (body.len() / 6 + 1), "{bytes} of {}", body.len());
        let bytes = peak_bytes(|| {
            let _ = fetch::Request::parse(version, &body);
        });
        // A vector initially has room for four topics.
        prop_assert!(bytes <= 10 * body.len() + 512, "{bytes} of {}", body.len());
        Ok(())
    });
    result.unwrap();
}

#[test]
fn a_damaged_batch_does_not_allocate_beyond_the_cap() {
    const CAP: usize = 64 << 10;
    /// The window and tables of a decompressor, and one chunk.
    const DECODER: usize = 160 << 10;
    let change = (any::<prop::sample::Index>(), any::<u8>());
    let strategy = (0..5_usize, proptest::collection::vec(change, 1..6));
    let mut runner = TestRunner::new(Config { cases: 4000, failure_persistence: None, ..Config::default() });
    let result = runner.run(&strategy, |(which, changes)| {
        let mut batch = [NONE, GZIP, SNAPPY, LZ4, ZSTD][which].to_vec();
        for (at, byte) in changes {
            let at = 57 + at.index(batch.len() - 57);
            batch[at] = byte;
        }
        let crc = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        let bytes = peak_bytes(|| {
            let mut records = match BatchView::parse(&batch).unwrap().records(CAP) {
                Ok(records) => records,
                Err(_) => return,
            };
            while let Some(Ok(_)) = records.next_record() {}
        });
        prop_assert!(bytes <= 2 * CAP + DECODER, "{bytes}");
        // Uncompressed batches are never copied. An error has a message or, for many invalid records, a list of a hundred.
        if which == 0 {
            let bytes = peak_bytes(|| {
                let _ = validate_produced(&batch, &RULES);
            });
            prop_assert!(bytes <= 64 << 10, "{bytes}");
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn recompression_streams_and_holds_at_most_one_batch() {
    let mut builder = BatchBuilder::new(Offset::ZERO).compression(Compression::Zstd);
    for _ in 0..(64 << 10) {
        builder.append(RULES.now, None, Some(&[7; 1 << 10]), &[]);
    }
    let sent = builder.build();
    assert!(sent.len() < 1 << 20);
    let targets = [
        TargetCompression::None,
        TargetCompression::Gzip { level: 1 },
        TargetCompression::Snappy,
        TargetCompression::Lz4 { level: 9 },
    ];
    for target in targets {
        let mut result = None;
        let bytes = peak_bytes(|| result = Some(recompress(&sent, &RULES, target)));
        // The result, whose vector may have existed twice while it grew, and the state of the codecs.
        assert!(bytes <= 3 * RULES.message_bytes_max as usize + (1 << 20), "{target:?}: {bytes}");
        let too_large =
            matches!(result, Some(Err(InvalidBatch::RecompressedTooLarge { size_bytes, .. })) if size_bytes > 64 << 20);
        assert_eq!(too_large, target == TargetCompression::None, "{target:?}");
    }
}

#[test]
fn without_quotas_no_quota_state_is_allocated() {
    let now = TimestampMs(1_795_514_600_000);
    let who = ClientIdentity { user: "a-user-of-a-name", client_id: "a-client-of-a-name" };
    let record_usage = |quotas: &ClientQuotas| {
        peak_bytes(|| {
            for kind in [QuotaKind::Produce, QuotaKind::Fetch, QuotaKind::Request] {
                if quotas.has(kind) {
                    quotas.record(kind, who, 1000, now);
                }
            }
            let _ = quotas.mutations(who, QuotaStrictness::Strict, now).take(1000);
            assert_eq!(quotas.record_connection([127, 0, 0, 1].into(), now), None);
        })
    };
    let quotas = ClientQuotas::new(Windows::default(), Windows::default());
    assert_eq!(record_usage(&quotas), 0);
    // With a quota, the same calls do allocate, so the test counts correctly.
    let mut image = ClusterImage::new(ClusterId("cluster".into()));
    let entity = QuotaEntity { client_id: Some(EntityName::Default), ..QuotaEntity::default() };
    let (key, value) = ("producer_byte_rate".into(), Some(QuotaValue(1e9)));
    let record = ClientQuotaRecord { entity: entity.into_parts(), key, value };
    image.apply(TimestampMs(0), &[record.into()]).unwrap();
    quotas.apply(&image, |_| None);
    assert!(record_usage(&quotas) > 0);
}
