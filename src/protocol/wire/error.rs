//! Kafka's error codes (`org.apache.kafka.common.protocol.Errors`).

/// One of Kafka's errors. `code()` is its number on the wire, and `is_retriable()` tells whether Kafka's clients retry on it.
pub use kafka_protocol::ResponseError as ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;

/// The error code for success.
pub const NONE: i16 = 0;

/// The error code of a result: [`NONE`] for `Ok`.
pub fn code_of<T>(outcome: &Result<T, ErrorCode>) -> i16 {
    outcome.as_ref().map_or_else(ErrorCode::code, |_| NONE)
}

/// The name of an error in Kafka's documentation, for example `NOT_LEADER_OR_FOLLOWER`.
pub fn name_of(code: i16) -> String {
    let Some(error) = code.err() else { return "NONE".into() };
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_kafkas_names() {
        let names =
            [(0, "NONE"), (-1, "UNKNOWN_SERVER_ERROR"), (6, "NOT_LEADER_OR_FOLLOWER"), (25, "UNKNOWN_MEMBER_ID")];
        names.into_iter().for_each(|(code, name)| assert_eq!(name_of(code), name));
        assert_eq!(name_of(9999), "UNKNOWN(9999)");
    }

    #[test]
    fn an_outcome_has_kafkas_code() {
        assert_eq!(code_of(&Ok(7)), 0);
        assert_eq!(code_of::<()>(&Err(ErrorCode::UnsupportedVersion)), 35);
        assert_eq!(code_of::<()>(&Err(ErrorCode::UnknownServerError)), -1);
    }
}
