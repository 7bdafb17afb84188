//! The name of a subject within its context. It is written `:.CONTEXT:NAME`, or `NAME` in the default context.

use crate::Error;
use std::fmt;

/// Its versions keep the highest id of a context after a permanent deletion, and the causes of its last skip. No response has it.
pub const RESERVED_SUBJECT: &str = "_klamm_highest_id";
const BYTES_MAX: usize = 1000;

/// With an empty name, it stands for its context.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Subject {
    /// Without its dot; empty for the default context.
    pub(crate) context: String,
    pub(crate) name: String,
}

impl Subject {
    /// `context` applies if the text names none.
    pub(crate) fn parse(text: &str, context: &str) -> Subject {
        let (context, name) = match text.strip_prefix(":.") {
            Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
            None => (context, text),
        };
        Subject { context: context.into(), name: name.into() }
    }

    pub(crate) fn whole_context(&self) -> Subject {
        Subject { context: self.context.clone(), name: String::new() }
    }

    pub(crate) fn reserved(&self) -> Subject {
        Subject { context: self.context.clone(), name: RESERVED_SUBJECT.into() }
    }

    pub(crate) fn is_reserved(&self) -> bool {
        self.name == RESERVED_SUBJECT
    }

    /// The topic whose keys or values it describes, by its name.
    pub(crate) fn topic(&self) -> Option<&str> {
        self.name.strip_suffix("-value").or_else(|| self.name.strip_suffix("-key"))
    }

    /// Checks that a record can have it.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let text = self.to_string();
        let is_valid = text.len() <= BYTES_MAX && !text.contains(char::is_control) && !text.starts_with(":*:");
        if is_valid && !self.is_reserved() && Subject::parse(&text, "") == *self {
            Ok(())
        } else {
            Err(Error::InvalidSubject)
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.context.is_empty() { f.write_str(&self.name) } else { write!(f, ":.{}:{}", self.context, self.name) }
    }
}
