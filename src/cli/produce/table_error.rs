//! Why `klamm produce --csv` cannot read a table or one of its rows.

use crate::types::encoding::NotText;
use crate::{Failure, usage};
use std::io;

/// Why a table could not be read. Rows count from 1, without empty lines.
#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    NotText(NotText),
    #[error("row {0}: {1}")]
    Encoding(u64, NotText),
    #[error(
        "row {0} has a quote that does not end with its cell: close it, and write each quote inside the cell twice"
    )]
    OpenQuote(u64),
    #[error("the first row has no clear separator: remove any title above the header, or add --separator")]
    Separator,
    #[error("the first row may be a title or the header: remove a title, or the blanks after a header's separators")]
    AmbiguousHeader,
    #[error("the header has the column '{0}' twice: rename one")]
    Duplicate(String),
    #[error("there is no column '{0}': the first row must be the header, and has '{1}'")]
    UnknownColumn(String, String),
    #[error("row {0} has only {1} of {2} cells")]
    MissingCells(u64, usize, usize),
    #[error(
        "row {0}: column {1} has no name: the first row must be the header, and a cell with a separator needs quotes"
    )]
    Unnamed(u64, usize),
    #[error("the first column has no name: name it in the header, or save the table without its index")]
    UnnamedFirst,
    #[error("row {0}: '{2}' in column '{1}' is not a number: write it like 1234.5")]
    NotNumber(u64, String, String),
    #[error(
        "row {0}: the point in '{1}' may separate thousands: remove it, or add --separator ';' if it is a decimal point"
    )]
    Ambiguous(u64, String),
}

impl From<TableError> for Failure {
    fn from(error: TableError) -> Failure {
        if let TableError::Read(error) = error { error.into() } else { usage(error.to_string()) }
    }
}

/// The cause of an error of a [`TextReader`](crate::types::encoding::TextReader), if the text is malformed.
pub(super) fn not_text(error: &io::Error) -> Option<NotText> {
    error.get_ref()?.downcast_ref().copied()
}
