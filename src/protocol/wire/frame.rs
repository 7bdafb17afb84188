//! Decodes request bodies, and encodes responses as whole frames.
//!
//! Invariants: the guard checks a body before it is decoded, and the decoder reads exactly the bytes that the guard has checked. If a
//! response cannot be encoded, the buffer is unchanged.

use super::api::ServedRequest;
use super::guard;
use super::malformed::Malformed;
use bytes::Bytes;
use kafka_protocol::protocol::{Encodable, HeaderVersion, Message};

/// The size of the length field before each frame. The length does not include it.
const LENGTH_BYTES: usize = 4;

/// Decodes a request of type `T`. Its strings and bytes share one copy of `body`: copy them to keep them longer than the request.
///
/// # Errors
/// `body` does not match the schema of `version`, or claims to contain more than it can.
pub fn decode<T: ServedRequest>(version: i16, body: &[u8]) -> Result<T, Malformed> {
    let body = &body[..guard::check(T::API, version, body)?];
    let mut bytes = Bytes::copy_from_slice(body);
    // The guard does not check that strings are UTF-8; the crate does.
    let request =
        T::decode(&mut bytes, version).map_err(|error| Malformed::new(error.to_string(), body.len() - bytes.len()))?;
    if !bytes.is_empty() {
        return Err(Malformed::new("the guard and the decoder disagree", body.len() - bytes.len()));
    }
    Ok(request)
}

/// A response that cannot be encoded in its version: it has a field that the version lacks, or a string or array that is too long.
/// This is a bug of the handler.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("could not encode response in version {version}: {reason}")]
pub struct EncodeError {
    version: i16,
    reason: String,
}

/// Appends a response to `out` as a whole frame: length, header (with tagged fields in a flexible version) and body.
///
/// # Errors
/// `response` cannot be encoded in `version`. `out` is unchanged.
pub fn encode_response<T: Encodable + HeaderVersion + Message>(
    out: &mut Vec<u8>,
    correlation_id: i32,
    version: i16,
    response: &T,
) -> Result<(), EncodeError> {
    let start = out.len();
    out.extend_from_slice(&[0; LENGTH_BYTES]);
    out.extend_from_slice(&correlation_id.to_be_bytes());
    if T::header_version(version) >= 1 {
        out.push(0); // no tagged fields
    }
    let encoded = response.encode(out, version).map_err(|error| error.to_string());
    let length = encoded.and_then(|()| {
        let length = out.len() - start - LENGTH_BYTES;
        i32::try_from(length).map_err(|_| format!("{length} bytes do not fit in a frame"))
    });
    match length {
        Ok(length) => {
            out[start..start + LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
            Ok(())
        }
        Err(reason) => {
            out.truncate(start);
            Err(EncodeError { version, reason })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::{ApiVersionsResponse, DeleteTopicsRequest, MetadataRequest, MetadataResponse};

    #[test]
    fn a_response_is_a_length_a_header_of_its_version_and_a_body() {
        let mut out = b"before".to_vec();
        encode_response(&mut out, 7, 2, &MetadataResponse::default()).unwrap();
        let rigid = [0, 0, 0, 18, 0, 0, 0, 7, /* brokers */ 0, 0, 0, 0, /* cluster id */ 0xff, 0xff];
        assert_eq!(out[6..20], rigid);
        assert_eq!(out.len(), 6 + 4 + 18);

        out.clear();
        encode_response(&mut out, 7, 9, &MetadataResponse::default()).unwrap();
        let flexible = [
            0, 0, 0, 21, 0, 0, 0, 7, /* no tagged fields */ 0, /* throttle time */ 0, 0, 0, 0,
            /* brokers */ 1,
        ];
        assert_eq!(out[..14], flexible);
        assert_eq!(out.len(), 4 + 21);
    }

    #[test]
    fn the_header_of_an_api_versions_response_never_has_tagged_fields() {
        let mut out = Vec::new();
        encode_response(&mut out, 7, 3, &ApiVersionsResponse::default()).unwrap();
        assert_eq!(out, [0, 0, 0, 12, 0, 0, 0, 7, 0, 0, 1, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn a_response_that_cannot_be_encoded_leaves_the_buffer_unchanged() {
        let mut out = b"before".to_vec();
        let response = MetadataResponse::default().with_cluster_authorized_operations(1);
        assert!(encode_response(&mut out, 7, 13, &response).is_err());
        assert_eq!(out, b"before");
    }

    #[test]
    fn bytes_after_a_body_are_skipped() {
        let body = [0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 9];
        let request: DeleteTopicsRequest = decode(1, &body).unwrap();
        assert_eq!((request.topic_names[0].as_str(), request.timeout_ms), ("t", 9));
        assert!(decode::<DeleteTopicsRequest>(1, &[&body[..], &[0]].concat()).is_ok());
    }

    #[test]
    fn text_that_is_not_utf_8_is_malformed() {
        let malformed = decode::<MetadataRequest>(1, &[0, 0, 0, 1, 0, 1, 0xff]).unwrap_err();
        assert!(malformed.to_string().contains("utf-8"), "{malformed}");
    }
}
