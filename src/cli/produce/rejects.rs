//! `klamm produce --rejects`: the file that takes the invalid parts of the input, each as a line of JSON.
//!
//! Invariant: a line is in the file before the import continues, so an interrupted import loses none.

use crate::{Failure, usage};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Where the text of a record is in its input. Numbers count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Line(u64),
    /// Among the rows of a table, without empty lines.
    Row(u64),
    /// Among the texts between delimiters.
    Record(u64),
    /// In a JSON array.
    Element {
        number: u64,
        line: u64,
    },
    WholeFile,
}

/// The open file.
pub(super) struct Rejects {
    path: PathBuf,
    file: File,
    count: u64,
}

#[derive(Default, Serialize)]
struct Reject<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    row: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element: Option<u64>,
    reason: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    text_base64: Option<String>,
}

impl Rejects {
    /// Creates or empties the file, unless it is one of the `inputs`, or standard input.
    pub(super) fn create(path: &Path, inputs: &[PathBuf]) -> Result<Rejects, Failure> {
        let existing = path.canonicalize().ok().filter(|found| found.is_file());
        let mut inputs = inputs.iter().map(PathBuf::as_path).chain([Path::new("/dev/stdin")]);
        if existing.is_some() && inputs.any(|input| input.canonicalize().ok() == existing) {
            return Err(usage(format!("--rejects would overwrite the input {}: choose another file", path.display())));
        }
        let file = File::create(path).map_err(|error| in_file(path, &error))?;
        Ok(Rejects { path: path.to_owned(), file, count: 0 })
    }

    pub(super) fn add(
        &mut self,
        input: Option<&Path>,
        location: Location,
        text: &[u8],
        reason: &str,
    ) -> io::Result<()> {
        let readable = std::str::from_utf8(text).ok();
        let mut reject = Reject {
            file: input.map(|path| path.display().to_string()),
            reason,
            text: readable,
            text_base64: readable.is_none().then(|| BASE64_STANDARD.encode(text)),
            ..Reject::default()
        };
        match location {
            Location::Line(number) => reject.line = Some(number),
            Location::Row(number) => reject.row = Some(number),
            Location::Record(number) => reject.record = Some(number),
            Location::Element { number, line } => (reject.element, reject.line) = (Some(number), Some(line)),
            Location::WholeFile => {}
        }
        let line = serde_json::to_string(&reject)? + "\n";
        // A closed pipe must not pass for the harmless one of `head`, after which a command exits with 0.
        self.file.write_all(line.as_bytes()).map_err(|error| io::Error::other(in_file(&self.path, &error)))?;
        self.count += 1;
        Ok(())
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

/// The start of a message about it, with a colon.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Line(number) => write!(f, "line {number}: "),
            Location::Row(number) => write!(f, "row {number}: "),
            Location::Record(number) => write!(f, "record {number}: "),
            Location::Element { number, line } => write!(f, "element {number} in line {line}: "),
            Location::WholeFile => Ok(()),
        }
    }
}

/// Adds the name of its file to an error.
pub(super) fn in_file(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
