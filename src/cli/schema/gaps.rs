//! What a copy of a registry lacks.
//!
//! Invariant: a failure that concerns one subject or version becomes a gap, and a registry that fails as a whole ends the copy.

use crate::tools::schema::{Error, Registry};

/// Each is a sentence for the user.
#[derive(Default)]
pub(super) struct Gaps(pub(super) Vec<String>);

impl Gaps {
    /// The result of a step with these registries, or `None` if its failure has become a gap.
    pub(super) fn tolerate<T>(
        &mut self,
        registries: &[&Registry],
        failure: &str,
        result: Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        // A registry can answer 500 for one schema that it cannot parse. Only another request shows whether it is down.
        let is_down =
            |registry: &&Registry| matches!(registry.call("GET", "/config", ""), Err(Error::Unavailable { .. }));
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error @ Error::Unavailable { .. }) if registries.iter().any(is_down) => Err(error),
            Err(error) => {
                self.0.push(format!("{failure}: {error}"));
                Ok(None)
            }
        }
    }
}
