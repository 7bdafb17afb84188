//! Reads a `server.properties` as broker settings.
//!
//! Invariants:
//! * as in Kafka, unknown names are ignored, with a warning;
//! * the reader reports all errors, not only the first.

use super::assignment::Assignment;
use super::file::File;
use super::properties::{self, Line, Property};
use super::references::check_unresolved;
use super::text;
use crate::error::{Error, Place, Warning};
use crate::tables::names::{self, unknown_kafka_name};
use std::path::Path;

/// Whether a file is named like a `server.properties`.
pub(super) fn has_its_name(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().to_lowercase().contains(".properties"))
}

/// Reads the text of a `server.properties`; `file` is the file's name in messages.
///
/// # Errors
/// All errors, each with its location.
pub(super) fn parse_properties(file: &str, text: &str) -> Result<File, Vec<Error>> {
    let mut taken = File::default();
    for pair in read(file, &properties::parse(text))? {
        match pair {
            Ok(given) => taken.layer.verbatim.push(given),
            Err(warning) => taken.warnings.push(warning),
        }
    }
    Ok(taken)
}

/// Returns each line as a validated setting, or as a warning if the name is unknown.
pub(crate) fn read(file: &str, lines: &[Line<'_>]) -> Result<Vec<Result<Assignment, Warning>>, Vec<Error>> {
    let mut pairs = Vec::new();
    let mut wrong = Vec::new();
    for line in lines {
        let Line::Pair(Property { name, value, line, column }) = line else { continue };
        let place = |key: &str| Place::File { file: file.into(), line: *line, column: *column, key: key.into() };
        match names::find(name) {
            None => pairs.push(Err(Warning { place: place(""), message: unknown_kafka_name(name) })),
            Some((scope, setting)) => {
                let given = Assignment { setting, scope, text: text::trimmed(value).to_owned(), place: place(name) };
                match check_unresolved(&given) {
                    Err(error) => wrong.push(error),
                    Ok(()) => pairs.push(Ok(given)),
                }
            }
        }
    }
    if wrong.is_empty() { Ok(pairs) } else { Err(wrong) }
}
