//! Why a JSONPath or a regular expression is refused, or could not be applied to a record.

/// A text that is invalid or exceeds a limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    /// The text is not a JSONPath.
    #[error("expected {wanted} at position {position}")]
    Expected {
        /// What would be valid there.
        wanted: &'static str,
        /// In bytes, from 0.
        position: usize,
    },
    /// The text is not a regular expression.
    #[error("{0}")]
    Regex(String),
    /// The standard allows a path as the second argument of `match` and `search`.
    #[error("the regular expression must be a text in quotes")]
    VariablePattern,
    /// The text has more bytes than this.
    #[error("it is longer than {0} bytes")]
    TooLong(usize),
    /// The text has more levels than this.
    #[error("it is nested deeper than {0} levels")]
    TooDeep(usize),
    /// The regular expressions would take too much memory or time.
    #[error("it is too large when compiled: use fewer Unicode classes, or fewer or lower repetition counts")]
    TooLarge,
}

/// A JSONPath or a regular expression has exceeded its limit of work on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a JSONPath or regular expression takes too much work on this record; use fewer wildcards or repetitions, or search for a text"
)]
pub struct TooExpensive;
