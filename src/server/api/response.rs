//! The responses of all APIs except Produce and Fetch, as one type.
//!
//! Invariants: only this file sets the throttle time of a response; versions without one leave it out.

use super::{Call, RequestError};
use crate::runtime::Outgoing;
use crate::wire::api::each_api;
use crate::wire::{self, ApiKey, ErrorCode, NONE, Response, offset_commit};
use bytes::Bytes;
use kafka_protocol::messages;
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Decodable, Message, Request};
use std::time::Duration;

/// Keeps the decoders of other responses out of the program.
macro_rules! if_forwarded {
    (controller, $decoded:expr) => {
        $decoded
    };
    ($handled_by:ident, $decoded:expr) => {
        None
    };
}

// OffsetCommit has its own codec, which borrows from the request.
macro_rules! responses {
    ($($name:ident = $code:literal, $request:ident: $min:literal..=$max:literal $(advertised from $advertised:literal)?,
        $handled_by:ident, $kind:ident $($path:ident)::+;)*) => {
        /// A response that is not encoded yet.
        #[derive(Debug)]
        #[expect(dead_code, reason = "the server responds to some APIs itself")]
        pub(crate) enum AnyResponse<'a> {
            CommittedOffsets(offset_commit::Response<'a>),
            $($name(<messages::$request as Request>::Response),)*
        }

        impl AnyResponse<'_> {
            /// Decodes the controller's response to a forwarded request, with its header.
            pub(super) fn decode_forwarded(call: &Call<'_>, mut frame: Bytes) -> Option<Self> {
                ResponseHeader::decode(&mut frame, call.api.api().response_header_version(call.version)).ok()?;
                match call.api {
                    $(ApiKey::$name => if_forwarded!($handled_by, decode_body(frame, call.version).map(AnyResponse::$name)),)*
                }
            }

            /// The throttle time; `None` if the API has none.
            fn throttle_ms(&mut self) -> Option<&mut i32> {
                match self {
                    AnyResponse::CommittedOffsets(answer) => Some(&mut answer.throttle_ms),
                    $(AnyResponse::$name(answer) => answer.throttle_time_ms(),)*
                }
            }

            /// Visits every error code, including 0 for success. Changes to those of OffsetCommit have no effect.
            pub(super) fn each_code(&mut self, mut visit: impl FnMut(&mut i16)) {
                match self {
                    AnyResponse::CommittedOffsets(answer) => answer.codes().for_each(|mut code| visit(&mut code)),
                    $(AnyResponse::$name(answer) => answer.each_error_code(visit),)*
                }
            }

            /// Appends the response to `out` as a whole frame.
            pub(crate) fn encode(&self, out: &mut Outgoing, call: &Call<'_>) -> Result<(), RequestError> {
                let (out, id, version) = (&mut out.bytes, call.correlation_id, call.version);
                Ok(match self {
                    AnyResponse::CommittedOffsets(answer) => answer.encode(out, id, version),
                    $(AnyResponse::$name(answer) => wire::encode_response(out, id, version, answer)?,)*
                })
            }
        }
    };
}

each_api!(responses);

impl AnyResponse<'_> {
    /// Replaces every error code in the response. If there is none, sets the first error code.
    pub(super) fn refuse(&mut self, error: ErrorCode) {
        let mut is_set = false;
        self.each_code(|code| {
            if *code != NONE {
                (*code, is_set) = (error.code(), true);
            }
        });
        self.each_code(|code| {
            if !std::mem::replace(&mut is_set, true) {
                *code = error.code();
            }
        });
    }

    /// The throttle time, or zero.
    pub(super) fn throttle_time(&mut self) -> Duration {
        self.throttle_ms().map_or(Duration::ZERO, |throttle_ms| milliseconds(*throttle_ms))
    }

    /// Sets the throttle time, if the API has one.
    pub(super) fn set_throttle_time(&mut self, time: Duration) {
        if let Some(field) = self.throttle_ms() {
            *field = throttle_ms(time);
        }
    }
}

fn decode_body<T: Decodable + Message>(mut body: Bytes, version: i16) -> Option<T> {
    T::decode(&mut body, version).ok()
}

/// Converts a time from the wire format. Negative values become zero.
pub(super) fn milliseconds(count: i32) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

/// Converts a pause to the wire format.
pub(super) fn throttle_ms(pause: Duration) -> i32 {
    i32::try_from(pause.as_millis()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Failures;
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
    use kafka_protocol::messages::{HeartbeatResponse, MetadataResponse};
    use std::collections::BTreeMap;

    #[test]
    fn each_part_of_a_response_counts_separately() {
        let partitions = [0, 5, 5].map(|code| MetadataResponsePartition::default().with_error_code(code));
        let topic = MetadataResponseTopic::default().with_error_code(3).with_partitions(partitions.to_vec());
        let failures = Failures::default();
        AnyResponse::Metadata(MetadataResponse::default().with_topics(vec![topic]))
            .each_code(|code| failures.record(ApiKey::Metadata, *code));
        AnyResponse::Heartbeat(HeartbeatResponse::default())
            .each_code(|code| failures.record(ApiKey::Heartbeat, *code));
        assert_eq!(failures.read(), BTreeMap::from([((ApiKey::Metadata, 3), 1), ((ApiKey::Metadata, 5), 2)]));
    }
}
