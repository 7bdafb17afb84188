//! The file descriptors of this process, and the reserve that connections and caches leave to logs.

use crate::system::{Descriptor, descriptor_limit, descriptors_before, open_descriptors_min};

/// The share of the limit that is reserved: one eighth.
const RESERVED_PART: usize = 8;
const RESERVED_MAX: usize = 256;

/// Whether only the reserve is left. `newest` has just been opened, so all lower numbers are in use. Unless the system reports the
/// count, closed descriptors with low numbers can hide that.
pub fn are_descriptors_scarce(newest: &impl Descriptor) -> bool {
    let limit = descriptor_limit();
    others_open(newest) >= limit - reserve(limit)
}

/// Whether only half of the reserve is left. Connections from other nodes may use the first half, so that clients cannot lock them out.
pub fn are_descriptors_scarce_for_nodes(newest: &impl Descriptor) -> bool {
    let limit = descriptor_limit();
    others_open(newest) >= limit - reserve(limit) / 2
}

fn reserve(limit: usize) -> usize {
    (limit / RESERVED_PART).min(RESERVED_MAX)
}

fn others_open(newest: &impl Descriptor) -> usize {
    let counted = open_descriptors_min().saturating_sub(1);
    usize::try_from(counted.max(descriptors_before(newest))).unwrap_or(usize::MAX)
}
