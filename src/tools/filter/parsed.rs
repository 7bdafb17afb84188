//! A record's value as JSON, for all who need it.

use super::{Document, TooExpensive};
use std::cell::OnceCell;

/// A value that is parsed at most once, when a mask, a condition or a column first needs it.
#[derive(Debug)]
pub struct ParsedValue<'a> {
    bytes: &'a [u8],
    document: OnceCell<Result<Option<Document<'a>>, TooExpensive>>,
}

impl<'a> ParsedValue<'a> {
    /// Does not parse the bytes yet.
    pub fn new(bytes: &'a [u8]) -> ParsedValue<'a> {
        ParsedValue { bytes, document: OnceCell::new() }
    }

    /// `None` if the bytes are not JSON.
    ///
    /// # Errors
    /// The value is JSON, but too large.
    pub fn get(&self) -> Result<Option<&Document<'a>>, TooExpensive> {
        self.document.get_or_init(|| Document::parse(self.bytes)).as_ref().map(Option::as_ref).map_err(|error| *error)
    }

    pub(super) fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The result of an earlier [`get`](ParsedValue::get).
    pub(super) fn known(&self) -> Option<&Result<Option<Document<'a>>, TooExpensive>> {
        self.document.get()
    }
}
