//! Tests of the rules for produced batches, one by one.

use super::super::tests::RULES;
use super::super::{Attributes, BatchBuilder, HEADER_BYTES, corrected};
use super::*;
use crate::types::{ProducerEpoch, ProducerId, Sequence};

const NOW: TimestampMs = RULES.now;

fn three(codec: Compression) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset::ZERO).compression(codec);
    for age in [30, 10, 20] {
        builder.append(TimestampMs(NOW.0 - age), Some(b"k"), Some(b"v"), &[("h", None)]);
    }
    builder.build().to_vec()
}

/// The batch with a changed header and a correct CRC.
fn changed(bytes: &[u8], change: impl FnOnce(&mut BatchInfo)) -> Vec<u8> {
    let mut info = BatchInfo::parse_header(bytes).unwrap();
    change(&mut info);
    let payload = &bytes[HEADER_BYTES..];
    info.crc = crc_of(&info.to_header(), payload);
    [&info.to_header()[..], payload].concat()
}

/// The batch with other records, and the correct size and CRC.
fn with_payload(bytes: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut batch = [&bytes[..HEADER_BYTES], payload].concat();
    let length = (batch.len() - 12) as i32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    changed(&batch, |_| {})
}

fn refused(bytes: &[u8]) -> InvalidBatch {
    validate_produced(bytes, &RULES).unwrap_err()
}

fn is_invalid_record(invalid: &InvalidBatch, text: &str) -> bool {
    matches!(invalid, InvalidBatch::InvalidRecord { message, .. } if message.contains(text))
}

#[track_caller]
fn assert_invalid_record(bytes: &[u8], text: &str) {
    let invalid = refused(bytes);
    assert!(is_invalid_record(&invalid, text), "{invalid:?}");
}

#[test]
fn exactly_one_batch_is_accepted() {
    let one = three(Compression::None);
    assert!(validate_produced(&one, &RULES).is_ok());
    assert_invalid_record(&[], "at least one record batch");
    assert_invalid_record(&one[..60], "at least one record batch");
    assert_invalid_record(&one[..one.len() - 1], "at least one record batch");
    assert_invalid_record(&[&one[..], &one[..]].concat(), "exactly one record batch");
    assert_invalid_record(&[&one[..], &[0]].concat(), "exactly one record batch");
}

#[test]
fn an_impossible_length_is_corrupt() {
    for length in [-1, 0, 48, i32::MIN] {
        let mut bytes = three(Compression::None);
        bytes[8..12].copy_from_slice(&i32::to_be_bytes(length));
        assert!(matches!(refused(&bytes), InvalidBatch::CorruptMessage(_)), "{length}");
    }
}

#[test]
fn old_formats_are_invalid_and_unknown_ones_corrupt() {
    for (magic, old) in [(0, true), (1, true), (3, false), (0xff, false)] {
        let mut bytes = three(Compression::None);
        bytes[16] = magic;
        let invalid = refused(&bytes);
        assert_eq!(is_invalid_record(&invalid, "magic version 2"), old);
        assert_eq!(matches!(invalid, InvalidBatch::CorruptMessage(_)), !old);
    }
}

#[test]
fn a_flipped_bit_is_corrupt() {
    let good = three(Compression::None);
    for at in 21..good.len() {
        let mut bytes = good.clone();
        bytes[at] ^= 1;
        assert!(matches!(refused(&bytes), InvalidBatch::CorruptMessage(_)), "byte {at}");
    }
}

#[test]
fn a_batch_larger_than_the_topic_allows_is_too_large() {
    let bytes = three(Compression::None);
    let size_bytes = bytes.len() as u32;
    assert!(validate_produced(&bytes, &Rules { message_bytes_max: size_bytes, ..RULES }).is_ok());
    let rules = Rules { message_bytes_max: size_bytes - 1, ..RULES };
    let expected = InvalidBatch::MessageTooLarge { size_bytes, bytes_max: size_bytes - 1 };
    assert_eq!(validate_produced(&bytes, &rules), Err(expected));
}

#[test]
fn a_header_that_contradicts_itself_is_invalid() {
    type Change = fn(&mut BatchInfo);
    let cases: [(Change, &str); 12] = [
        (|info| info.base_offset = Offset(1), "baseOffset"),
        (|info| info.last_offset_delta = -1, "offset range"),
        (|info| info.last_offset_delta = 3, "Inconsistent batch offset range"),
        (|info| info.record_count = 0, "reported count"),
        (|info| info.record_count = i32::MIN, "reported count"),
        (|info| info.record_count = i32::MAX, "Inconsistent batch offset range"),
        (|info| info.attributes.0 |= Attributes::CONTROL, "control"),
        (|info| info.attributes.0 |= Attributes::DELETE_HORIZON, "delete horizon"),
        (|info| info.attributes.0 |= Attributes::TRANSACTIONAL, "without a producerId"),
        (|info| info.producer_id = ProducerId(0), "Invalid sequence number -1"),
        (
            |info| {
                info.producer_id = ProducerId(0);
                info.base_sequence = Sequence(0);
            },
            "Invalid epoch -1",
        ),
        (
            |info| {
                info.record_count = i32::MAX;
                info.last_offset_delta = i32::MAX - 1;
            },
            "record 3: its length exceeds the remaining bytes",
        ),
    ];
    for (change, text) in cases {
        assert_invalid_record(&changed(&three(Compression::None), change), text);
    }
}

#[test]
fn idempotent_and_transactional_batches_are_accepted() {
    let bytes = changed(&three(Compression::Zstd), |info| {
        info.producer_id = ProducerId(4);
        info.producer_epoch = ProducerEpoch(0);
        info.base_sequence = Sequence(0);
        info.attributes.0 |= Attributes::TRANSACTIONAL;
    });
    let info = validate_produced(&bytes, &RULES).unwrap();
    assert!(info.is_idempotent() && info.attributes.is_transactional());
}

#[test]
fn sequence_and_epoch_without_a_producer_id_are_ignored() {
    // kafkajs sends such batches.
    let bytes = changed(&three(Compression::None), |info| {
        info.producer_epoch = ProducerEpoch(0);
        info.base_sequence = Sequence(0);
    });
    assert!(validate_produced(&bytes, &RULES).is_ok_and(|info| !info.is_idempotent()));
}

#[test]
fn an_unknown_codec_is_unsupported_and_unused_attribute_bits_are_accepted() {
    for codec in 5..8 {
        let bytes = changed(&three(Compression::None), |info| info.attributes.0 |= codec);
        assert_eq!(refused(&bytes), InvalidBatch::UnsupportedCompressionType(codec as u8));
    }
    let bytes = changed(&three(Compression::None), |info| info.attributes.0 |= 1 << 9);
    assert!(validate_produced(&bytes, &RULES).is_ok());
}

#[test]
fn a_produced_batch_with_log_append_time_is_rejected() {
    let bytes = changed(&three(Compression::None), |info| info.attributes.0 |= Attributes::LOG_APPEND_TIME);
    for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
        let invalid = validate_produced(&bytes, &Rules { timestamp_type, ..RULES });
        assert!(matches!(invalid, Err(InvalidBatch::InvalidTimestamp { .. })));
    }
}

#[test]
fn the_error_contains_the_index_of_a_malformed_record() {
    let good = three(Compression::None);
    let payload = &good[HEADER_BYTES..];
    let record_bytes = 1 + payload[0] as usize / 2;
    // From the second record's length on: length, attributes, timestamp delta, offset delta, key length, key, value
    // length, value, number of headers, header key length, header key, header value length.
    let cases = [
        (0, 0x7e, "its length exceeds the remaining bytes"),
        (0, 0x01, "its length exceeds the remaining bytes"),
        (3, 0x04, "its offset delta does not match its position in the batch"),
        (4, 0x40, "the key is longer than the record"),
        (6, 0x40, "the value is longer than the record"),
        (8, 0x01, "more headers than the record has bytes"),
        (8, 0x00, "bytes remain after the headers"),
        (8, 0x40, "more headers than the record has bytes"),
        (9, 0x01, "a header is longer than the record"),
        (11, 0x40, "a header is longer than the record"),
    ];
    for (at, byte, text) in cases {
        let mut payload = payload.to_vec();
        payload[record_bytes + at] = byte;
        for codec in [Compression::None, Compression::Zstd] {
            let stored = codec.compress(&payload);
            let base = changed(&good, |info| info.attributes.0 |= codec.id());
            let invalid = refused(&with_payload(&base, &stored));
            let InvalidBatch::InvalidRecord { records, .. } = &invalid else { panic!("{invalid:?}") };
            assert!(is_invalid_record(&invalid, text), "{at} {invalid:?}");
            assert_eq!(records[0].index, 1);
        }
    }
}

#[test]
fn bytes_after_the_last_record_and_missing_records_are_invalid() {
    let good = three(Compression::None);
    let payload = &good[HEADER_BYTES..];
    assert_invalid_record(&with_payload(&good, &[payload, &[0]].concat()), "bytes remain after the last");
    assert_invalid_record(&with_payload(&good, &payload[..payload.len() / 3]), "record 1");
    assert_invalid_record(&with_payload(&good, &[]), "premature EOF");
}

#[test]
fn a_compressed_batch_is_decompressed_only_with_full_strictness() {
    let good = three(Compression::Zstd);
    let bytes = with_payload(&good, b"nothing that zstd knows");
    assert!(validate_produced(&bytes, &Rules { strictness: Strictness::Header, ..RULES }).is_ok());
    assert_invalid_record(&bytes, "could not decompress the record batch as Zstd");
}

#[test]
fn kip_467_records_with_timestamps_out_of_range_are_listed() {
    let hour = Duration::from_secs(3600);
    let rules = Rules { timestamp_before_max: hour, ..RULES };
    let mut builder = BatchBuilder::new(Offset::ZERO);
    for distance in [0, -3_600_000, -3_600_001, 3_600_000, 3_600_001] {
        builder.append(TimestampMs(NOW.0 + distance), None, None, &[]);
    }
    builder.append(TimestampMs::NONE, None, None, &[]);
    for codec in [Compression::None, Compression::Gzip] {
        let bytes = builder.clone().compression(codec).build();
        let Err(invalid @ InvalidBatch::InvalidTimestamp { .. }) = validate_produced(&bytes, &rules) else { panic!() };
        let indexes: Vec<_> = invalid.records().iter().map(|record| record.index).collect();
        assert_eq!(indexes, [2, 4]);
        assert!(invalid.records()[0].message.contains("should be within"));
        let header = validate_produced(&bytes, &Rules { strictness: Strictness::Header, ..rules });
        assert_eq!(header, Err(invalid));
    }
}

#[test]
fn an_old_timestamp_is_found_although_the_header_hides_it() {
    let rules = Rules { timestamp_before_max: Duration::from_secs(3600), strictness: Strictness::Header, ..RULES };
    let mut builder = BatchBuilder::new(Offset::ZERO).compression(Compression::Gzip);
    let bytes = builder.append(NOW, None, None, &[]).append(TimestampMs(1), None, None, &[]).build();
    assert_eq!(validate_produced(&bytes, &rules).unwrap_err().records()[0].index, 1);
}

#[test]
fn at_most_a_hundred_records_are_listed() {
    let mut builder = BatchBuilder::new(Offset::ZERO);
    for _ in 0..1000 {
        builder.append(TimestampMs(i64::MAX), None, None, &[]);
    }
    assert_eq!(refused(&builder.build()).records().len(), RECORD_ERRORS_MAX);
}

#[test]
fn timestamps_at_the_ends_of_the_range_do_not_overflow() {
    let limits = [Duration::ZERO, Duration::from_millis(i64::MAX as u64), Duration::MAX];
    for timestamp in [i64::MIN, i64::MIN + 1, -2, 0, i64::MAX - 1, i64::MAX] {
        let mut builder = BatchBuilder::new(Offset::ZERO);
        builder.append(TimestampMs(timestamp), None, None, &[]);
        let bytes = builder.append(TimestampMs(timestamp.wrapping_neg()), None, None, &[]).build();
        for before in limits {
            for after in limits {
                let rules = Rules { timestamp_before_max: before, timestamp_after_max: after, ..RULES };
                let _ = validate_produced(&bytes, &rules);
            }
        }
    }
    // Without a limit, the timestamp from Go's zero time is accepted, as in Kafka.
    let mut builder = BatchBuilder::new(Offset::ZERO);
    let bytes = builder.append(TimestampMs(-62_135_596_800_000), None, None, &[]).build();
    assert!(validate_produced(&bytes, &RULES).is_ok());
}

#[test]
fn with_log_append_time_any_producer_timestamp_is_accepted() {
    let mut builder = BatchBuilder::new(Offset::ZERO);
    let bytes = builder.append(TimestampMs(i64::MAX), None, None, &[]).build();
    assert!(validate_produced(&bytes, &RULES).is_err());
    let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..RULES };
    assert!(validate_produced(&bytes, &rules).is_ok());
}

#[test]
fn a_wrong_max_timestamp_is_corrected_as_kafka_does() {
    for codec in [Compression::None, Compression::Snappy] {
        let good = three(codec);
        let bytes = changed(&good, |info| info.max_timestamp = TimestampMs::NONE);
        let info = validate_produced(&bytes, &RULES).unwrap();
        assert_eq!(info.max_timestamp, TimestampMs(NOW.0 - 10));
        assert_eq!(corrected(&bytes, &info), good);
        let batch = corrected(&bytes, &info);
        let batch = BatchView::parse(&batch).unwrap();
        assert!(batch.verify_crc());
        assert_eq!(*batch.info(), info);
    }
}

#[test]
fn an_implausible_max_timestamp_is_corrected_with_any_strictness() {
    let rules = Rules { strictness: Strictness::Header, ..RULES };
    let single = BatchBuilder::new(Offset::ZERO).compression(Compression::Gzip).append(NOW, None, None, &[]).build();
    let several = three(Compression::Gzip);
    for (good, sent) in [(&several[..], -1), (&several, 0), (&several, NOW.0 - 31), (&single, NOW.0 + 1)] {
        let bytes = changed(good, |info| info.max_timestamp = TimestampMs(sent));
        assert_eq!(corrected(&bytes, &validate_produced(&bytes, &rules).unwrap()), good, "{sent}");
    }
}

#[test]
fn a_recent_record_between_old_ones_is_found_with_any_strictness() {
    let old = TimestampMs(NOW.0 - 61_000);
    let mut builder = BatchBuilder::new(Offset::ZERO).compression(Compression::Gzip);
    for time in [old, NOW, old] {
        builder.append(time, None, None, &[]);
    }
    let bytes = changed(&builder.build(), |info| info.max_timestamp = old);
    let stored = validate_produced(&bytes, &Rules { strictness: Strictness::Header, ..RULES }).unwrap();
    assert_eq!(stored.max_timestamp, NOW);
}

#[test]
fn an_lz4_frame_that_java_cannot_read_is_invalid_with_any_strictness() {
    use std::io::Write;
    let good = three(Compression::Lz4);
    let frame = |builder: &mut lz4::EncoderBuilder| {
        let mut encoder = builder.build(Vec::new()).unwrap();
        encoder.write_all(&three(Compression::None)[HEADER_BYTES..]).unwrap();
        encoder.finish().0
    };
    let mut builder = lz4::EncoderBuilder::new();
    builder
        .block_mode(lz4::BlockMode::Independent)
        .content_size((three(Compression::None).len() - HEADER_BYTES) as u64);
    let with_all_fields = frame(&mut builder);
    let linked = frame(lz4::EncoderBuilder::new().block_mode(lz4::BlockMode::Linked));
    let mut with_dictionary = with_all_fields.clone();
    with_dictionary[4] |= 1;
    for strictness in [Strictness::Header, Strictness::Full] {
        let check = |payload: &[u8]| validate_produced(&with_payload(&good, payload), &Rules { strictness, ..RULES });
        check(&with_all_fields).unwrap();
        assert!(is_invalid_record(&check(&linked).unwrap_err(), "linked blocks"));
        assert!(is_invalid_record(&check(&with_dictionary).unwrap_err(), "dictionary"));
        // The descriptor has 15 bytes.
        let (descriptor, blocks) = with_all_fields.split_at(15);
        let old_checksum = [&descriptor[..14], &[!descriptor[14]], blocks].concat();
        assert!(is_invalid_record(&check(&old_checksum).unwrap_err(), "wrong checksum"));
        for empty_block in [&[1, 0, 0, 0, 0][..], &[0, 0, 0, 0x80]] {
            assert!(is_invalid_record(&check(&[descriptor, empty_block, blocks].concat()).unwrap_err(), "empty block"));
        }
        let too_large = [descriptor, &0x8001_0001_u32.to_le_bytes(), &[0; 0x1_0001 + 8]].concat();
        assert!(is_invalid_record(&check(&too_large).unwrap_err(), "block size"));
        assert!(is_invalid_record(&check(&with_all_fields.repeat(2)).unwrap_err(), "more data"));
        assert!((1..with_all_fields.len()).all(|length| check(&with_all_fields[..length]).is_err()));
    }
}
