//! Suppresses repeated log lines about the same problem with another node.

use std::collections::HashSet;

/// The errors that were logged since the last success.
#[derive(Debug, Default)]
pub struct RepeatedErrors(HashSet<String>);

impl RepeatedErrors {
    /// Whether an error was not logged since the last success.
    pub fn is_new(&mut self, what: &impl ToString) -> bool {
        self.0.insert(what.to_string())
    }

    /// Notes a success, after which all errors are new again.
    pub fn end(&mut self) {
        self.0.clear();
    }
}
