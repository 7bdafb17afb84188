//! The two numbers that make a broker fit its machine or container: `[storage] max_size` and `[node] max_memory`.
//!
//! Invariant: a memory limit only lowers defaults, and a value that the user has set wins.

use crate::tables::units;
use crate::types::text;

const MIB: u64 = 1 << 20;

/// The most that the data directory may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxSize {
    Bytes(u64),
    /// A part of the file system, from 1 to 100.
    Percent(u64),
}

impl MaxSize {
    /// The broker's own files must leave room for records.
    const BYTES_MIN: u64 = 32 * MIB;

    /// `None` for no limit.
    pub(crate) fn parse(text: &str) -> Result<Option<MaxSize>, String> {
        let size = match text.trim().strip_suffix('%') {
            _ if text.trim() == "-1" => return Ok(None),
            Some(number) => number.trim().parse().ok().filter(|part| (1..=100).contains(part)).map(MaxSize::Percent),
            None => at_least(text, MaxSize::BYTES_MIN).map(MaxSize::Bytes),
        };
        let hint = "write a size of at least 32MiB, a whole percentage such as \"80%\", or -1 for no limit";
        size.map(Some).ok_or_else(|| hint.into())
    }

    /// The limit on a file system of this size.
    pub fn bytes(self, file_system_bytes: u64) -> u64 {
        match self {
            MaxSize::Bytes(bytes) => bytes,
            // Some network file systems report no size.
            MaxSize::Percent(_) if file_system_bytes == 0 => u64::MAX,
            MaxSize::Percent(part) => (file_system_bytes / 100 * part).max(MaxSize::BYTES_MIN),
        }
    }
}

/// The value of `[node] max_memory`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MaxMemory {
    /// The limit of the cgroup, if it has one.
    #[default]
    Auto,
    Bytes(u64),
    Unlimited,
}

impl MaxMemory {
    pub(crate) fn parse(text: &str) -> Result<MaxMemory, String> {
        match text.trim() {
            "auto" => Ok(MaxMemory::Auto),
            "-1" => Ok(MaxMemory::Unlimited),
            _ => at_least(text, 32 * MIB).map(MaxMemory::Bytes).ok_or_else(|| {
                "write a size of at least 32MiB, \"auto\" for the cgroup's limit, or -1 for none".into()
            }),
        }
    }

    /// The limit that applies.
    pub fn bytes(self) -> Option<u64> {
        match self {
            MaxMemory::Auto => klamm_base::system::memory_limit(),
            MaxMemory::Bytes(bytes) => Some(bytes),
            MaxMemory::Unlimited => None,
        }
    }

    /// The default of `queued.max.request.bytes`, for clients and again for other nodes. A larger request is read alone.
    pub(crate) fn request_bytes(self, default: u64) -> u64 {
        self.part(4).min(default)
    }

    /// The default of `log.cleaner.dedupe.buffer.size`.
    pub(crate) fn cleaner_bytes(self, default: u64) -> u64 {
        self.part(8).min(default)
    }

    /// The memory for responses that their clients have not taken yet. Half of it is for consumers.
    pub fn response_bytes(self) -> u64 {
        self.part(4)
    }

    /// The requests for which the registry parses schemas at once, for reads and again for changes.
    pub fn registry_requests(self) -> usize {
        self.count(256 * MIB, 4)
    }

    /// The text of the schemas that one decoder keeps compiled. They take up to thirty times as much.
    pub fn schema_text_bytes(self) -> usize {
        (self.part(512) / self.searches() as u64).min(16 * MIB) as usize
    }

    /// The batches that are recompressed at once. One record of 64 MiB is in memory three times.
    pub fn recompressions(self) -> usize {
        self.count(256 * MIB, std::thread::available_parallelism().map_or(1, usize::from))
    }

    /// The searches that the console runs at once.
    pub fn searches(self) -> usize {
        self.count(128 * MIB, 8)
    }

    /// The memory for uploads to a bucket, and again for downloads.
    pub fn transfer_bytes(self) -> u64 {
        self.part(16).clamp(16 * MIB, 48 * MIB)
    }

    /// The memory for the delayed records of all queues.
    pub fn delayed_bytes(self) -> u64 {
        self.part(8).min(512 * MIB)
    }

    /// The warning for a request that may not fit beside everything else.
    pub fn warning(self, request_bytes_max: u32) -> Option<String> {
        let limit = self.bytes().filter(|limit| u64::from(request_bytes_max) > limit / 2)?;
        Some(format!(
            "one request of the allowed size can exhaust the memory limit of {}: set socket.request.max.bytes={}, or less",
            text::bytes(limit),
            limit / 2
        ))
    }

    fn part(self, divisor: u64) -> u64 {
        self.bytes().map_or(u64::MAX, |limit| limit / divisor)
    }

    fn count(self, bytes_each: u64, most: usize) -> usize {
        self.part(bytes_each).clamp(1, most as u64) as usize
    }
}

fn at_least(text: &str, bytes_min: u64) -> Option<u64> {
    u64::try_from(units::bytes(text.trim()).ok()?).ok().filter(|bytes| *bytes >= bytes_min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_bytes_or_a_part_of_the_file_system() {
        let bytes = |text| MaxSize::parse(text).map(|size| size.map(|size| size.bytes(1000 * MIB)));
        assert_eq!(["1GiB", " 80 % ", "1%"].map(bytes), [1024, 800, 32].map(|size| Ok(Some(size * MIB))));
        assert_eq!(bytes("-1"), Ok(None));
        assert!(["0", "80", "0%", "101%", "0.8", "1MiB", "much"].into_iter().all(|text| bytes(text).is_err()));
    }

    #[test]
    fn a_memory_limit_only_lowers_the_defaults() {
        let sizes = |memory: MaxMemory| {
            let (requests, cleaner) = (memory.request_bytes(256 * MIB), memory.cleaner_bytes(128 * MIB));
            (
                [requests, cleaner, memory.transfer_bytes(), memory.delayed_bytes()].map(|bytes| bytes / MIB),
                memory.searches(),
            )
        };
        assert_eq!(sizes(MaxMemory::Bytes(256 * MIB)), ([64, 32, 16, 32], 2));
        assert_eq!(sizes(MaxMemory::Unlimited), ([256, 128, 48, 512], 8));
        assert_eq!(sizes(MaxMemory::Bytes(64 << 30)), sizes(MaxMemory::Unlimited));
        assert!(MaxMemory::Bytes(128 * MIB).warning(100 << 20).is_some());
        assert!(MaxMemory::Bytes(256 * MIB).warning(100 << 20).is_none());
    }
}
