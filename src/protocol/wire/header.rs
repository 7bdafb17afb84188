//! Parses request headers.
//!
//! Invariants:
//! * any frame yields a header or an error, without a panic or an allocation. The crate's reader panics on frames below four bytes,
//!   and loses the correlation id of an unknown API;
//! * a header is returned only for a supported API and version.
//!
//! Version 1 has the API key, API version, correlation id and client id; version 2 adds tagged fields. In both, the client id is a
//! string with a two-byte length, so that older brokers can read it. Source: `RequestHeader.json`, `RequestHeader.parse` and
//! `SocketServer.parseRequestHeader` of Kafka.

use super::api::ApiKey;
use super::codec::{Format, Reader};
use super::malformed::Malformed;

/// The size of the API key, API version and correlation id, which every header has.
const FIXED_BYTES: usize = 8;

/// The header of a request with a supported API and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHeader<'a> {
    /// The API.
    pub api_key: ApiKey,
    /// The version of the API.
    pub api_version: i16,
    /// A number that the response repeats.
    pub correlation_id: i32,
    /// The client id. Kafka treats `None` like an empty one.
    pub client_id: Option<&'a str>,
}

/// Why a request header is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The frame has no valid header. Kafka closes the connection.
    #[error("malformed request header: {0}")]
    Malformed(#[from] Malformed),
    /// The API is not supported. Kafka closes the connection and logs the error.
    #[error("unsupported API key {api_key} (version {api_version})")]
    UnknownApi {
        /// The API key.
        api_key: i16,
        /// The version of the API.
        api_version: i16,
        /// The correlation id.
        correlation_id: i32,
    },
    /// The version is not supported, for example Produce 0 to 2. Kafka closes the connection and logs the error.
    #[error("unsupported version {api_version} of {api_key}")]
    UnsupportedVersion {
        /// The API; never ApiVersions.
        api_key: ApiKey,
        /// The unsupported version.
        api_version: i16,
        /// The correlation id.
        correlation_id: i32,
    },
    /// A newer version of ApiVersions: clients try their highest version first. The response comes from
    /// [`api_versions::encode_unsupported`](super::api_versions::encode_unsupported), and the connection stays open.
    #[error("unsupported version {api_version} of ApiVersions")]
    UnsupportedApiVersions {
        /// The unsupported version.
        api_version: i16,
        /// The correlation id.
        correlation_id: i32,
    },
}

/// Splits a frame, without its length field, into header and body.
///
/// # Errors
/// The header is malformed, or the API or version is not supported. The variant determines how to respond.
#[inline(always)]
pub fn parse_header(frame: &[u8]) -> Result<(RequestHeader<'_>, &[u8]), HeaderError> {
    if frame.len() < FIXED_BYTES {
        return Err(Malformed::new("the frame ends", frame.len()).into());
    }
    let mut reader = Reader::new(frame, Format::CLASSIC);
    let code = reader.int16("the API key")?;
    let api_version = reader.int16("the version")?;
    let correlation_id = reader.int32("the correlation id")?;
    let Some(api_key) = ApiKey::from_code(code) else {
        return Err(HeaderError::UnknownApi { api_key: code, api_version, correlation_id });
    };
    let api = api_key.api();
    if !api.serves(api_version) {
        return Err(match api_key {
            ApiKey::ApiVersions => HeaderError::UnsupportedApiVersions { api_version, correlation_id },
            _ => HeaderError::UnsupportedVersion { api_key, api_version, correlation_id },
        });
    }
    let client_id = reader.nullable_string("the client id")?;
    if api.request_header_version(api_version) >= 2 {
        // Kafka defines no tagged fields for the header so far.
        reader.set_format(Format::FLEXIBLE);
        reader.skip_tagged_fields("the header")?;
    }
    Ok((RequestHeader { api_key, api_version, correlation_id, client_id }, reader.rest()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::api::APIS;
    use kafka_protocol::messages::RequestHeader as CrateHeader;
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    fn frame(api_key: i16, api_version: i16, client_id: &[u8], rest: &[u8]) -> Vec<u8> {
        let mut frame = Vec::new();
        frame.extend(api_key.to_be_bytes());
        frame.extend(api_version.to_be_bytes());
        frame.extend(7_i32.to_be_bytes());
        frame.extend(i16::try_from(client_id.len()).unwrap().to_be_bytes());
        frame.extend(client_id);
        frame.extend(rest);
        frame
    }

    #[test]
    fn every_version_served_is_read_as_the_crate_writes_it() {
        for (api, version) in APIS.iter().flat_map(|api| api.versions.clone().map(move |version| (api, version))) {
            for client_id in [None, Some(""), Some("rdkafka")] {
                let mut frame = Vec::new();
                CrateHeader::default()
                    .with_request_api_key(api.key.code())
                    .with_request_api_version(version)
                    .with_correlation_id(-7)
                    .with_client_id(client_id.map(StrBytes::from_static_str))
                    .encode(&mut frame, api.request_header_version(version))
                    .unwrap();
                frame.extend(b"body");
                let header = RequestHeader { api_key: api.key, api_version: version, correlation_id: -7, client_id };
                assert_eq!(parse_header(&frame), Ok((header, &b"body"[..])));
            }
        }
    }

    #[test]
    fn tagged_fields_are_skipped_where_the_version_is_flexible() {
        let tagged = [2, 0, 1, 0xaa, 9, 2, 0xbb, 0xcc];
        let flexible = frame(3, 9, b"c", &[&tagged[..], b"body"].concat());
        assert_eq!(parse_header(&flexible).unwrap().1, b"body");
        let rigid = frame(3, 8, b"c", &tagged);
        assert_eq!(parse_header(&rigid).unwrap().1, tagged);
    }

    #[test]
    fn a_frame_that_ends_within_its_header_is_malformed() {
        let whole = frame(3, 9, b"client", &[1, 0, 2, 0xaa, 0xbb]);
        assert_eq!(parse_header(&whole).unwrap().1, b"");
        for length in 0..whole.len() {
            assert!(matches!(parse_header(&whole[..length]), Err(HeaderError::Malformed(_))), "{length}");
        }
    }

    #[test]
    fn a_client_id_is_text_or_null() {
        let malformed = |frame: &[u8]| matches!(parse_header(frame), Err(HeaderError::Malformed(_)));
        assert!(malformed(&frame(3, 1, &[0xff, 0xfe], &[])));
        let mut negative = frame(3, 1, b"", &[]);
        negative[8..10].copy_from_slice(&(-2_i16).to_be_bytes());
        assert!(malformed(&negative));
        negative[8..10].copy_from_slice(&(-1_i16).to_be_bytes());
        assert_eq!(parse_header(&negative).unwrap().0.client_id, None);
    }

    #[test]
    fn unsupported_apis_and_versions_have_different_errors() {
        let unknown = HeaderError::UnknownApi { api_key: i16::MAX, api_version: 0, correlation_id: 7 };
        assert_eq!(parse_header(&frame(i16::MAX, 0, b"", &[])), Err(unknown));
        for (api_key, api_version) in
            [(ApiKey::Produce, 0), (ApiKey::Produce, 2), (ApiKey::Metadata, 14), (ApiKey::InitProducerId, 6)]
        {
            let unsupported = HeaderError::UnsupportedVersion { api_key, api_version, correlation_id: 7 };
            assert_eq!(parse_header(&frame(api_key.code(), api_version, b"", &[])), Err(unsupported));
        }
    }

    #[test]
    fn an_unsupported_version_of_api_versions_needs_only_eight_bytes() {
        for api_version in [6, i16::MAX, -1] {
            let unsupported = HeaderError::UnsupportedApiVersions { api_version, correlation_id: 7 };
            assert_eq!(parse_header(&frame(18, api_version, b"", &[])[..8]), Err(unsupported));
        }
    }

    proptest! {
        #[test]
        fn any_bytes_get_a_result(key in -1_i16..80, version in -1_i16..20, rest in prop::collection::vec(any::<u8>(), 0..64)) {
            let mut frame = [key.to_be_bytes(), version.to_be_bytes()].concat();
            frame.extend(&rest);
            if let Ok((header, body)) = parse_header(&frame) {
                prop_assert!(header.api_key.api().serves(header.api_version));
                prop_assert!(frame.ends_with(body));
            }
            let _result = parse_header(&rest);
        }
    }
}
