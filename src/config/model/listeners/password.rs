//! A secret from the configuration.

use std::fmt;

/// A password or key. `Debug` hides it, so that no message or log line can contain it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}
