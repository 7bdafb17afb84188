//! The file descriptors of this process, and the reserve that connections and caches leave to logs.
//!
//! Active segments, and closed ones until they are synced, take at most half of the limit. Closed segments that
//! consumers read take two descriptors each, up to a quarter of the limit or 2,048. Unsent Fetch responses take at most
//! a 32nd, a cleaner's merge a 64th, and the requests to each other broker a 64th or 1,024. Connections get the rest.
//!
//! When only the reserve is left, the broker stops accepting clients, and closes the files of one segment whenever it
//! opens those of another. Linux before 6.2 does not report how many descriptors are open, so the broker may react late
//! there.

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
