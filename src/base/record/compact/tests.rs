use super::*;
use crate::record::BatchBuilder;
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence};

const HORIZON: TimestampMs = TimestampMs(1_900_000_000_000);
const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

/// Five records at offsets 40 to 44; the one at 42 is a tombstone.
fn batch(codec: Compression) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset(40)).compression(codec).leader_epoch(LeaderEpoch(3)).producer(
        ProducerId(7),
        ProducerEpoch(1),
        Sequence(10),
    );
    for i in 0..5_i64 {
        let value = format!("value {i}");
        let value = (i != 2).then_some(value.as_bytes());
        let headers = [("h", Some(&b"1"[..])), ("h", None)];
        builder.append(TimestampMs(1000 + 100 * i), Some(format!("k{i}").as_bytes()), value, &headers);
    }
    builder.build().to_vec()
}

type Found = (i64, i64, Vec<u8>, Option<Vec<u8>>, usize);

fn records(bytes: &[u8]) -> Vec<Found> {
    let view = BatchView::parse(bytes).unwrap();
    assert!(view.verify_crc());
    assert_eq!(view.bytes().len(), bytes.len());
    let (info, mut all) = (view.info(), Vec::new());
    let mut records = view.records(1 << 20).unwrap();
    while let Some(record) = records.next_record() {
        let record = record.unwrap();
        let offset = info.base_offset.0 + i64::from(record.offset_delta);
        let (key, value) = (record.key.unwrap().to_vec(), record.value.map(<[u8]>::to_vec));
        all.push((offset, record.timestamp(info).0, key, value, record.headers.count()));
    }
    all
}

fn compact_with_horizon(horizon: TimestampMs, bytes: &[u8], keeps: impl Fn(i64) -> bool) -> Compacted {
    let action = |(offset, _, _, value, _): Found| match keeps(offset) {
        false => RecordAction::Remove,
        true if value.is_none() => RecordAction::RetainTombstone,
        true => RecordAction::Retain,
    };
    let actions: Vec<RecordAction> = records(bytes).into_iter().map(action).collect();
    compact(&BatchView::parse(bytes).unwrap(), Some(horizon), &actions).unwrap()
}

fn kept(bytes: &[u8], keeps: impl Fn(i64) -> bool) -> Compacted {
    compact_with_horizon(HORIZON, bytes, keeps)
}

fn part(compacted: Compacted) -> (Vec<u8>, BatchInfo) {
    let Compacted::Part(bytes, info) = compacted else { panic!("{compacted:?}") };
    assert_eq!(BatchInfo::parse_header(&bytes).unwrap(), info);
    (bytes, info)
}

#[test]
fn retained_records_do_not_change_with_any_codec() {
    for codec in CODECS {
        let whole = batch(codec);
        let before = BatchInfo::parse_header(&whole).unwrap();
        let (bytes, after) = part(kept(&whole, |offset| offset == 41 || offset == 43));
        let all = records(&whole);
        assert_eq!(records(&bytes), [all[1].clone(), all[3].clone()]);
        let expected = BatchInfo {
            size_bytes: after.size_bytes,
            crc: after.crc,
            base_timestamp: TimestampMs(1100),
            max_timestamp: TimestampMs(1300),
            record_count: 2,
            ..before
        };
        assert_eq!(after, expected);
    }
}

#[test]
fn tombstones_get_their_delete_horizon_once() {
    for codec in CODECS {
        let whole = batch(codec);
        let (bytes, info) = part(kept(&whole, |_| true));
        assert_eq!(records(&bytes), records(&whole));
        assert!(info.attributes.has_delete_horizon());
        assert_eq!(info.base_timestamp, HORIZON);
        let again = compact_with_horizon(TimestampMs(5), &bytes, |_| true);
        assert_eq!(again, Compacted::Whole);
        let (bytes, info) = part(compact_with_horizon(TimestampMs(5), &bytes, |offset| offset > 41));
        assert_eq!(records(&bytes), records(&whole)[2..]);
        assert_eq!(info.base_timestamp, HORIZON);
    }
}

#[test]
fn a_batch_without_removed_records_does_not_change_and_one_without_records_is_removed() {
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(TimestampMs(1), Some(b"k"), Some(b"v"), &[]);
    let whole = builder.build();
    assert_eq!(kept(&whole, |_| true), Compacted::Whole);
    assert_eq!(kept(&whole, |_| false), Compacted::Nothing);
}

#[test]
fn an_emptied_batch_keeps_its_last_offset_and_producer_state() {
    let before = BatchInfo::parse_header(&batch(Compression::Gzip)).unwrap();
    let (bytes, after) = emptied(&before);
    assert!(records(&bytes).is_empty());
    assert_eq!(BatchInfo::parse_header(&bytes).unwrap(), after);
    assert_eq!((after.base_offset, after.last_offset()), (Offset(40), Offset(44)));
    assert_eq!(after.last_sequence(), Sequence(14));
    assert_eq!((after.max_timestamp, after.leader_epoch), (before.max_timestamp, before.leader_epoch));
}

#[test]
fn a_batch_with_a_wrong_crc_is_not_rewritten() {
    let mut bytes = batch(Compression::None);
    *bytes.last_mut().unwrap() ^= 1;
    let found = compact(
        &BatchView::parse(&bytes).unwrap(),
        Some(HORIZON),
        &[RecordAction::Retain, RecordAction::Remove, RecordAction::Remove, RecordAction::Remove, RecordAction::Remove],
    );
    assert_eq!(found, Err(Malformed::Checksum));
}
