//! Requests and responses as bytes, and the interface that carries them to a broker.
//!
//! Invariant: only encoding and decoding are generic. Everything between them is compiled once, not for each type of request.

use super::Error;
use crate::wire::ApiKey;
use crate::wire::guard::check_response;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, StrBytes, VersionRange};
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The last versions that identify topics by name instead of by ID.
const BY_NAME: [(ApiKey, i16); 4] =
    [(ApiKey::Produce, 12), (ApiKey::Fetch, 12), (ApiKey::OffsetCommit, 9), (ApiKey::OffsetFetch, 9)];

/// Carries requests to brokers.
pub trait Transport: fmt::Debug + Send + Sync {
    /// Sends a request to a broker once, and waits at most `timeout` for its response.
    ///
    /// # Errors
    /// The broker is unknown, does not support the API, or does not respond. It may have handled the request nevertheless.
    fn send<'a>(
        &'a self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>>;
}

/// The fields of a request header that depend on the connection.
#[derive(Clone, Debug)]
pub struct Header {
    /// The version of the API.
    pub version: i16,
    /// The number that the response repeats.
    pub correlation_id: i32,
    /// The ID of the client.
    pub client_id: StrBytes,
}

/// A request of any type. It is encoded once the broker's versions are known.
pub struct RawRequest<'a> {
    /// The key of its API.
    pub api_key: i16,
    /// The versions in which it can be encoded.
    pub versions: VersionRange,
    encoder: Encoder<'a>,
}

type Encoder<'a> = Box<dyn FnOnce(Header) -> Result<BytesMut, Error> + Send + 'a>;

/// A response of any type.
#[derive(Debug)]
pub struct RawResponse {
    /// The broker, for messages.
    pub address: StrBytes,
    /// The version of the request.
    pub version: i16,
    /// The correlation ID of the request.
    pub correlation_id: i32,
    /// The header and the body, without the length field.
    pub frame: Bytes,
}

impl<'a> RawRequest<'a> {
    /// The request that `make` builds for the negotiated version.
    pub(super) fn new<R: Request>(make: impl FnOnce(i16) -> R + Send + 'a) -> RawRequest<'a> {
        let encoder = Box::new(move |header: Header| encode(&make(header.version), header));
        RawRequest { api_key: R::KEY, versions: <R as Message>::VERSIONS, encoder }
    }

    /// The same request, which reports its size when it is encoded.
    #[must_use]
    pub fn measured(self, report: impl FnOnce(usize) + Send + 'a) -> RawRequest<'a> {
        let encode = self.encoder;
        RawRequest { encoder: Box::new(move |header| encode(header).inspect(|frame| report(frame.len()))), ..self }
    }

    /// The frame of the request. It begins with room for its length.
    ///
    /// # Errors
    /// The request has a field that this version lacks.
    pub fn encode(self, header: Header) -> Result<BytesMut, Error> {
        (self.encoder)(header)
    }
}

impl RawResponse {
    /// Decodes the response to a request of type `R`.
    pub(super) fn decode<R: Request>(mut self) -> Result<R::Response, Error> {
        self.skip_header(R::Response::header_version(self.version))?;
        check_response(R::KEY, self.version, &self.frame).map_err(|error| self.unreadable(&error))?;
        R::Response::decode(&mut self.frame, self.version).map_err(|error| self.unreadable(&error))
    }

    fn skip_header(&mut self, header_version: i16) -> Result<(), Error> {
        if self.frame.try_get_i32().map_err(|error| self.unreadable(&error))? != self.correlation_id {
            return Err(self.unreadable(&"it belongs to another request"));
        }
        if header_version > 0 && self.frame.try_get_u8() != Ok(0) {
            return Err(self.unreadable(&"its header has unknown fields"));
        }
        Ok(())
    }

    fn unreadable(&self, reason: &dyn fmt::Display) -> Error {
        Error::Unreadable { address: self.address.to_string(), reason: reason.to_string() }
    }
}

/// The highest version of an API that both this client and the broker at `address` support.
///
/// # Errors
/// There is none.
pub fn common_version(
    api_key: i16,
    ours: VersionRange,
    theirs: Option<&RangeInclusive<i16>>,
    address: &str,
) -> Result<i16, Error> {
    let highest = theirs.map(|theirs| (ours.max.min(*theirs.end()), *theirs.start()));
    match highest {
        Some((version, their_min)) if version >= their_min && version >= ours.min => Ok(version),
        _ => Err(Error::Unsupported { address: address.to_owned(), api: api_name(api_key) }),
    }
}

/// Those of an API's versions that identify topics by name.
pub(super) fn versions_with_topic_names(api_key: i16, versions: VersionRange) -> VersionRange {
    let last = BY_NAME.iter().find(|(api, _)| api.code() == api_key).map_or(i16::MAX, |(_, version)| *version);
    VersionRange { min: versions.min, max: versions.max.min(last) }
}

/// The frame of a request. It begins with room for its length.
pub(super) fn encode<R: Request>(request: &R, header: Header) -> Result<BytesMut, Error> {
    let version = header.version;
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(header.correlation_id)
        .with_client_id(Some(header.client_id));
    // A frame that grows would copy its batches once more.
    let has_batches = R::KEY == kafka_protocol::messages::ApiKey::Produce as i16;
    let size = has_batches
        .then(|| header.compute_size(R::header_version(version)).ok().zip(request.compute_size(version).ok()));
    let mut frame =
        BytesMut::with_capacity(size.flatten().map_or(0, |(header, body)| size_of::<i32>() + header + body));
    frame.put_i32(0);
    let encoded =
        header.encode(&mut frame, R::header_version(version)).and_then(|()| request.encode(&mut frame, version));
    encoded.map_err(|error| Error::Usage(format!("could not encode the request in version {version}: {error}")))?;
    Ok(frame)
}

fn api_name(key: i16) -> String {
    kafka_protocol::messages::ApiKey::try_from(key).map_or_else(|()| key.to_string(), |api| format!("{api:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::ApiVersionsRequest;

    #[test]
    fn a_response_that_claims_billions_of_elements_is_an_error() {
        let frame = [0, 0, 0, 7, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x07][..].into();
        let response = RawResponse { address: "source".into(), version: 3, correlation_id: 7, frame };
        let error = response.decode::<ApiVersionsRequest>().unwrap_err().to_string();
        assert!(error.contains("an array"), "{error}");
    }
}
