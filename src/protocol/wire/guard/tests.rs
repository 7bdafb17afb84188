//! Compares the shapes with the `kafka-protocol` crate.
//!
//! Requests are generated from the shapes. The crate must decode each of them to its last byte, and encode it to the same bytes. A field
//! that is missing, superfluous, misplaced or of another type makes the two differ. `KLAMM_TEST_SEED` sets the seed, which defaults to 1.

mod allocations;
mod generator;

use super::*;
use crate::types::Random;
use crate::wire::api::{APIS, Api, ForRequest, ServedRequest};
use crate::wire::definitions::struct_sizes;
use crate::wire::frame::decode;
use generator::{Size, generate, seeded};

/// Decodes a request after the guard has checked it, and encodes it with the crate.
fn recode(api: ApiKey, version: i16, body: &[u8]) -> Result<Vec<u8>, Malformed> {
    struct Recode<'a>(i16, &'a [u8]);
    impl ForRequest for Recode<'_> {
        type Output = Result<Vec<u8>, Malformed>;

        fn with<T: ServedRequest>(self) -> Self::Output {
            let Recode(version, body) = self;
            Ok(decode::<T>(version, body)?.encoded(version))
        }
    }
    api.for_request(Recode(version, body))
}

fn versions() -> impl Iterator<Item = (&'static Api, i16)> {
    APIS.iter().flat_map(|api| api.versions.clone().map(move |version| (api, version)))
}

#[test]
fn every_request_of_every_version_is_accepted_and_read_as_the_crate_reads_it() {
    let mut random = seeded();
    for (api, version) in versions() {
        for _ in 0..100 {
            let body = generate(&mut random, Size::Any, api, version);
            let again = recode(api.key, version, &body);
            assert_eq!(again.as_ref(), Ok(&body), "{} {version}: {body:02x?}", api.key);
        }
    }
}

#[test]
fn a_truncated_request_is_rejected_and_bytes_after_one_are_skipped() {
    let mut random = seeded();
    for (api, version) in versions() {
        let mut body = generate(&mut random, Size::Any, api, version);
        for length in 0..body.len() {
            assert!(
                check(api.key, version, &body[..length]).is_err(),
                "{} {version}: {length} of {body:02x?}",
                api.key
            );
        }
        let length = body.len();
        body.push(0);
        assert_eq!(check(api.key, version, &body), Ok(length), "{} {version}: {body:02x?}", api.key);
    }
}

#[test]
fn a_damaged_request_that_the_guard_accepts_fails_in_the_crate_only_because_of_its_text() {
    let mut random = seeded();
    for (api, version) in versions() {
        for round in 0..1500 {
            let mut body = if round % 50 == 0 { Vec::new() } else { generate(&mut random, Size::Any, api, version) };
            for _ in 0..1 + random.below(3) {
                damage(&mut random, &mut body);
            }
            if check(api.key, version, &body).is_err() {
                continue;
            }
            if let Err(malformed) = recode(api.key, version, &body) {
                let reason = malformed.to_string();
                assert!(
                    reason.contains("utf-8") || reason.contains("is not valid for version"),
                    "{} {version}: {reason}: {body:02x?}",
                    api.key
                );
            }
        }
    }
}

fn damage(random: &mut Random, body: &mut Vec<u8>) {
    let at = random.below(body.len() + 1);
    match random.below(5) {
        0 => body.truncate(at),
        1 => body.insert(at, random.next() as u8),
        2 => drop(body.splice(at..at, [0x7f, 0xff, 0xff, 0xff])),
        3 if at < body.len() => body[at] = [0xff, 0x7f, 0x80, 0x00][random.below(4)],
        _ if at < body.len() => body[at] ^= 1 << random.below(8),
        _ => {}
    }
}

#[test]
fn structs_are_charged_at_least_their_size() {
    fn charges(kind: &Kind, found: &mut Vec<usize>) {
        match kind {
            Kind::Array(element) => charges(element, found),
            Kind::Struct(shape) => {
                found.push(kind.decoded_bytes());
                shape.iter().for_each(|field| charges(&field.kind, found));
            }
            Kind::Fixed(_) | Kind::String | Kind::Bytes => {}
        }
    }
    for api in APIS {
        let mut charged = Vec::new();
        api.request().iter().for_each(|field| charges(&field.kind, &mut charged));
        let sizes = struct_sizes(api.key.code());
        assert_eq!(charged.len(), sizes.len(), "{}", api.key);
        let enough = charged.iter().zip(&sizes).all(|(charged, size)| charged >= size);
        assert!(enough, "{}: charged {charged:?}, sizes {sizes:?}", api.key);
    }
}

#[test]
fn a_count_that_the_frame_cannot_hold_is_rejected() {
    // The four and five bytes for which the crate tried to allocate 150 and 300 GB.
    assert!(check(ApiKey::Metadata, 1, &[0x7f, 0xff, 0xff, 0xff]).is_err());
    assert!(check(ApiKey::Metadata, 9, &[0xff, 0xff, 0xff, 0xff, 0x0f]).is_err());
    // Three topics need six bytes.
    assert!(check(ApiKey::Metadata, 1, &[0, 0, 0, 3, 0, 0, 0, 0]).is_err());
    assert_eq!(check(ApiKey::Metadata, 1, &[0, 0, 0, 3, 0, 0, 0, 0, 0, 0]), Ok(10));
}

#[test]
fn null_is_rejected_in_versions_without_it() {
    assert!(check(ApiKey::Metadata, 0, &[0xff; 4]).is_err());
    assert_eq!(check(ApiKey::Metadata, 1, &[0xff; 4]), Ok(4));
    assert!(check(ApiKey::Metadata, 1, &[0xff, 0xff, 0xff, 0xfe]).is_err());
}

#[test]
fn a_large_request_of_tiny_elements_is_rejected_but_a_small_one_is_not() {
    let topics = |count: usize| {
        let mut body = Vec::from(i32::try_from(count).unwrap().to_be_bytes());
        body.resize(4 + 2 * count, 0);
        body
    };
    assert!(check(ApiKey::Metadata, 1, &topics(14_000)).is_ok());
    assert!(check(ApiKey::Metadata, 1, &topics(1_000_000)).is_err());
}

#[test]
fn a_known_tagged_field_must_have_the_stated_size() {
    let fetch = |tagged: &[u8]| {
        let mut body = vec![0; 4 + 4 + 4 + 1 + 4 + 4]; // wait to session epoch
        body.extend([1, 1, 1]); // no topics, none forgotten, no rack
        body.extend(tagged);
        check(ApiKey::Fetch, 15, &body)
    };
    let state = [0; 4 + 8 + 1];
    assert!(fetch(&[&[1, 1, 13], &state[..]].concat()).is_ok());
    assert!(fetch(&[&[1, 1, 12], &state[..]].concat()).is_err());
    assert!(fetch(&[&[1, 1, 14], &state[..], &[0]].concat()).is_err());
}

#[test]
fn an_unsupported_version_is_rejected() {
    assert!(check(ApiKey::Produce, 2, &[]).is_err());
    assert!(check(ApiKey::InitProducerId, 6, &[]).is_err());
    assert!(check(ApiKey::Metadata, i16::MIN, &[]).is_err());
}
