//! Errors and warnings about a configuration, with their locations.

use std::fmt;
use std::io;

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// In a file. Line and column are counted from 1.
    File {
        /// The file's name, as the user gave it.
        file: String,
        /// The line.
        line: usize,
        /// The column, in characters.
        column: usize,
        /// The key.
        key: String,
    },
    /// In an environment variable.
    Variable(
        /// The variable with its value, which is hidden if it is a secret.
        String,
    ),
    /// On the command line.
    Flag(
        /// The flag with its value, which is hidden if it is a secret.
        String,
    ),
    /// In one of Klamm's own keys, from any source.
    Key(
        /// Its section and name.
        String,
    ),
    /// By AlterConfigs or IncrementalAlterConfigs.
    RunTime,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::File { file, line, column, key } if key.is_empty() => write!(f, "{file}:{line}:{column}"),
            Place::File { file, line, column, key } => write!(f, "{file}:{line}:{column}: {key}"),
            Place::Variable(text) | Place::Flag(text) | Place::Key(text) => f.write_str(text),
            Place::RunTime => f.write_str("at run time"),
        }
    }
}

/// A value of one of Kafka's settings, and where it was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Given {
    /// Where.
    pub place: Place,
    /// Kafka's name.
    pub name: &'static str,
    /// The value in the format of Kafka's setting.
    pub value: String,
}

impl fmt::Display for Given {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} = {})", self.place, self.name, self.value)
    }
}

/// A problem that does not keep the broker from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Where the value was set.
    pub place: Place,
    /// What the author may not expect, and how to change it.
    pub message: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

/// Why a configuration is invalid. The message is for its author.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file could not be read.
    #[error("{file}: {error}")]
    Read {
        /// The file's name as it was given.
        file: String,
        /// The cause.
        error: io::Error,
    },
    /// A syntax error, an unknown name or an invalid value.
    #[error("{place}: {message}")]
    At {
        /// Where.
        place: Place,
        /// What is wrong, and what is allowed.
        message: String,
    },
    /// Two names for the same thing have different values.
    #[error("{first} and {second} set the same thing to different values")]
    Conflict {
        /// The first value.
        first: Box<Given>,
        /// The second value.
        second: Box<Given>,
    },
    /// Valid values contradict each other.
    #[error("{0}")]
    Together(String),
}

impl Error {
    /// The message without the location.
    pub(super) fn into_message(self) -> String {
        match self {
            Error::At { message, .. } | Error::Together(message) => message,
            Error::Read { .. } | Error::Conflict { .. } => self.to_string(),
        }
    }

    /// The line and column in the file, or 0 if there is none.
    pub(super) fn line_and_column(&self) -> (usize, usize) {
        match self {
            Error::At { place: Place::File { line, column, .. }, .. } => (*line, *column),
            Error::At { .. } | Error::Read { .. } | Error::Conflict { .. } | Error::Together(_) => (0, 0),
        }
    }
}
