//! Resource usage of this process, from `/proc`.

use procfs::process::{LimitValue, Process};
use procfs::{ProcResult, boot_time_secs, page_size, ticks_per_second};

/// The resources that a process uses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    pub(super) open_files: u64,
    pub(super) open_files_max: Option<u64>,
    pub(super) resident_bytes: u64,
    pub(super) processor_seconds: f64,
    /// Seconds since 1970.
    pub(super) started_at_seconds: f64,
    pub(super) disk_read_bytes: u64,
    pub(super) disk_written_bytes: u64,
}

impl Usage {
    /// The current usage of this process.
    pub(super) fn now() -> ProcResult<Usage> {
        let process = Process::myself()?;
        let (stat, io, ticks) = (process.stat()?, process.io()?, ticks_per_second() as f64);
        let open_files_max = match process.limits()?.max_open_files.soft_limit {
            LimitValue::Value(limit) => Some(limit),
            LimitValue::Unlimited => None,
        };
        Ok(Usage {
            open_files: process.fd_count()? as u64,
            open_files_max,
            resident_bytes: stat.rss * page_size(),
            processor_seconds: (stat.utime + stat.stime) as f64 / ticks,
            started_at_seconds: boot_time_secs()? as f64 + stat.starttime as f64 / ticks,
            disk_read_bytes: io.read_bytes,
            disk_written_bytes: io.write_bytes,
        })
    }
}
