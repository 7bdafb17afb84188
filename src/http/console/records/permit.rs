//! The right of a running search to keep reading. A live view or a download can outlast the ACL or the credential that began it.

use crate::console::request::PageRequest;
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Tokens and certificates expire without a change of the metadata, so a check is repeated after this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A viewer's right to read one topic.
pub(super) struct Permit {
    request: PageRequest,
    topic: String,
    /// The metadata and the time of the last check.
    checked: Option<(Arc<ClusterImage>, Instant)>,
}

impl Permit {
    pub(super) fn new(request: &PageRequest, topic: &str) -> Permit {
        Permit { request: request.clone(), topic: topic.into(), checked: None }
    }

    /// Cheap enough for each record.
    ///
    /// # Errors
    /// Why the viewer may no longer read the topic.
    pub(super) fn check(&mut self) -> Result<(), String> {
        let image = self.request.services().image();
        if self.checked.as_ref().is_some_and(|(known, at)| Arc::ptr_eq(known, &image) && at.elapsed() < CHECK_INTERVAL)
        {
            return Ok(());
        }
        if !self.request.viewer.credential.is_valid(&image) {
            return Err("Your login is no longer valid. Reload the page, and log in again.".into());
        }
        self.request.authorize(Operation::Read, Resource::Topic(&self.topic)).map_err(|error| error.message)?;
        self.checked = Some((image, Instant::now()));
        Ok(())
    }
}
