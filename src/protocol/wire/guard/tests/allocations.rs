//! Measures what decoding a request allocates: valid requests, damaged ones, and those with as many of the smallest elements as the guard
//! accepts.

use super::generator::{Size, generate, seeded};
use super::{damage, versions};
use crate::wire::api::{Api, ApiKey, ForRequest, ServedRequest};
use crate::wire::frame::decode;
use crate::wire::guard::{self, decoded_bytes_max};
use crate::wire::malformed::Malformed;

/// The memory for an error message, with a backtrace if they are turned on, and for the reference count of the body.
const BESIDES_BYTES: usize = 64 << 10;

/// The total of all allocations while `work` ran, including freed ones.
fn allocated_by<T>(work: impl FnOnce() -> T) -> (usize, T) {
    let mut result = None;
    let allocated = allocation_counter::measure(|| result = Some(work()));
    (usize::try_from(allocated.bytes_total).unwrap(), result.expect("it ran"))
}

/// Decodes `body` after the guard has checked it, and compares the allocations with the limit.
fn measure(api: ApiKey, version: i16, body: &[u8]) -> Result<(), Malformed> {
    struct Decode<'a>(i16, &'a [u8]);
    impl ForRequest for Decode<'_> {
        type Output = (usize, Result<(), Malformed>);

        fn with<T: ServedRequest>(self) -> Self::Output {
            let (bytes, result) = allocated_by(|| decode::<T>(self.0, self.1));
            (bytes, result.map(drop))
        }
    }
    let (guard_bytes, guarded) = allocated_by(|| guard::check(api, version, body));
    assert_eq!(guard_bytes, 0, "{api} {version}: the guard allocates");
    let (decode_bytes, decoded) = api.for_request(Decode(version, body));
    let limit = match guarded {
        Ok(_) => body.len() + decoded_bytes_max(body.len()) + BESIDES_BYTES,
        Err(_) => 0,
    };
    assert!(decode_bytes <= limit, "{api} {version}: {decode_bytes} bytes for a body of {}", body.len());
    decoded
}

fn request(api: &Api, version: i16, counts: [usize; 3], length: usize) -> Vec<u8> {
    generate(&mut seeded(), Size::Exact(counts, length), api, version)
}

#[test]
fn valid_requests_are_decoded_within_the_limit() {
    for (api, version) in versions() {
        for (counts, length) in [([0; 3], 0), ([1; 3], 1), ([2, 3, 3], 5), ([3, 2, 2], 200), ([40; 3], 40)] {
            let body = request(api, version, counts, length);
            assert_eq!(measure(api.key, version, &body), Ok(()), "{} {version}", api.key);
        }
    }
}

#[test]
fn damaged_requests_are_decoded_within_the_limit_or_rejected() {
    let mut random = seeded();
    for (api, version) in versions() {
        let whole = request(api, version, [2; 3], 3);
        for _ in 0..1_000 {
            let mut body = whole.clone();
            (0..=random.below(2)).for_each(|_| damage(&mut random, &mut body));
            let _verdict = measure(api.key, version, &body);
        }
    }
}

/// Approximately the largest number of elements that the guard accepts, up to a bound.
fn crowd(bound: usize, passes: impl Fn(usize) -> bool) -> usize {
    if passes(bound) {
        return bound;
    }
    let (mut passing, mut refused) = (0, bound);
    while refused - passing > bound / 100 {
        let middle = (passing + refused) / 2;
        if passes(middle) { passing = middle } else { refused = middle }
    }
    passing
}

#[test]
fn requests_with_the_most_elements_are_decoded_within_the_limit() {
    // Many elements at the first, second or third level.
    let places = [|count| [count, 0, 0], |count| [1, count, 0], |count| [1, 1, count]];
    let mut crowded = 0;
    for api in super::APIS {
        for version in [*api.versions.start(), *api.versions.end()] {
            for counts in places {
                let body = |count| request(api, version, counts(count), 0);
                if body(1) == body(0) {
                    continue;
                }
                let count = crowd(16_000, |count| guard::check(api.key, version, &body(count)).is_ok());
                assert!(count > 1_000, "{} {version}: {count}", api.key);
                assert_eq!(measure(api.key, version, &body(count)), Ok(()), "{} {version}", api.key);
                crowded += 1;
            }
        }
    }
    assert!(crowded > 100, "{crowded}");
}

#[test]
fn unknown_tagged_fields_are_decoded_within_the_limit() {
    // Each topic of Metadata version 12 has an id, a null name and one empty tagged field.
    let topics = |count: usize| {
        let mut body = vec![0x80 | (count + 1) as u8 & 0x7f, ((count + 1) >> 7) as u8];
        for _ in 0..count {
            body.extend([0; 17]);
            body.extend([1, 5, 0]);
        }
        body.extend([0; 3]);
        body
    };
    let count = crowd(16_000, |count| guard::check(ApiKey::Metadata, 12, &topics(count)).is_ok());
    assert!(count > 2_000, "{count}");
    assert_eq!(measure(ApiKey::Metadata, 12, &topics(count)), Ok(()));

    // A single struct with null topics, two Booleans and tags from 0 on.
    let tags = |count: usize| {
        let mut body = vec![0, 0, 0, 0x80 | (count as u8) & 0x7f, (count >> 7) as u8];
        body.extend((0..count).flat_map(|tag| [0x80 | (tag as u8) & 0x7f, (tag >> 7) as u8, 0]));
        body
    };
    let count = crowd(16_000, |count| guard::check(ApiKey::Metadata, 12, &tags(count)).is_ok());
    assert!(count > 12_000, "{count}");
    assert_eq!(measure(ApiKey::Metadata, 12, &tags(count)), Ok(()));
}

#[test]
fn the_largest_frame_takes_at_most_64_mib_once_it_is_decoded() {
    assert_eq!(decoded_bytes_max(100 << 20), 64 << 20);
    let body = request(ApiKey::DescribeTopicPartitions.api(), 0, [1_300_000, 0, 0], 20);
    assert!(body.len() > 20 << 20);
    assert!(measure(ApiKey::DescribeTopicPartitions, 0, &body).is_err());
}
