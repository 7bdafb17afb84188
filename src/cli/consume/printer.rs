//! Prints the records of a scan, and turns its gaps into messages and an exit code.

use super::renderer::Renderer;
use crate::connection::offline::Offline;
use crate::output::format::PrintedRecord;
use crate::output::gaps;
use crate::output::progress::Progress;
use crate::tools::scan::{
    self, Cause, Cursor, Examined, Flow, Gap, Limits, Order, Record, Scan, Selection, Visitor, Wait,
};
use crate::{FAILED, Failure};
use std::io::{self, BufWriter, Stdout, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The interval at which a command without an end looks for reasons why it prints nothing.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
const LEFT_OUT: &str = "left out";

pub(super) struct Printer {
    renderer: Renderer,
    out: BufWriter<Stdout>,
    /// The number of records to print before the end.
    left: usize,
    /// With `--last`, the output of the records that were found, the newest first.
    newest: Option<Vec<Vec<u8>>>,
    is_live: bool,
    /// Whether records that were left out can change those that are printed.
    needs_all: bool,
    /// The partitions that were reported to have no leader.
    offline: Offline,
    notice_at: Instant,
    /// Present if there is an end.
    progress: Option<Progress>,
    /// The keys that `progress` has counted.
    keys: u64,
    /// Other output may reach the terminal, even through a pipe.
    writes_to_file: bool,
}

impl Printer {
    pub(super) fn new(renderer: Renderer, selection: &Selection, count: Option<usize>) -> Printer {
        let is_backward = selection.order == Order::NewestFirst;
        Printer {
            renderer,
            out: BufWriter::with_capacity(256 << 10, io::stdout()),
            left: count.unwrap_or(usize::MAX),
            newest: is_backward.then(Vec::new),
            is_live: selection.until.is_none(),
            needs_all: is_backward || selection.latest_per_key,
            offline: Offline::default(),
            notice_at: Instant::now() + NOTICE_INTERVAL,
            progress: None,
            keys: 0,
            writes_to_file: std::fs::metadata("/dev/stdout").is_ok_and(|output| output.is_file()),
        }
    }

    /// Prepares for a scan, and returns its limits.
    pub(super) fn begin(&mut self, scan: &Scan) -> Limits {
        if !self.is_live {
            self.offline = gaps::without_leader(scan.known_gaps());
            self.offline.report("the records there are left out");
            self.progress = Some(Progress::new((!self.needs_all).then(|| scan.cursor().offsets_left())));
        }
        Limits { records: self.left, ..Limits::default() }
    }

    pub(super) fn is_live(&self) -> bool {
        self.is_live
    }

    pub(super) fn has_printed_count(&self) -> bool {
        self.left == 0
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        if !self.out.buffer().is_empty() {
            self.make_way();
        }
        self.out.flush()
    }

    /// Prints what is still to print, names the gaps that were not named yet, and returns the exit code.
    pub(super) fn finish(&mut self, gaps: &[Gap]) -> Result<ExitCode, Failure> {
        self.progress = None;
        self.newest.take().into_iter().flatten().rev().try_for_each(|output| self.out.write_all(&output))?;
        self.flush()?;
        self.renderer.report_missing_fields();
        // The count can be reached without the rest of a partition. Records that were passed over would have come earlier, and
        // the printed ones may be those of a topic's successor.
        let has_enough = self.has_printed_count() && !self.needs_all;
        let matters = |gap: &&Gap| !has_enough || gap.cause.is_final() || gap.cause == Cause::TopicReplaced;
        let missed: Vec<&Gap> = gaps.iter().filter(matters).collect();
        let is_named = |gap: &Gap| self.is_named_at_once(gap) || self.offline.contains(&gap.partition);
        gaps::report(missed.iter().copied().filter(|gap| !is_named(gap)), LEFT_OUT);
        let is_harmless = |gap: &&Gap| matches!(gap.cause, Cause::OpenTransaction { hides_others: false, .. });
        Ok(if missed.iter().all(is_harmless) { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
    }

    /// A live scan may never end, so it cannot keep the gaps that it passes for later.
    fn is_named_at_once(&self, gap: &Gap) -> bool {
        self.is_live && gap.cause.is_final()
    }

    fn make_way(&self) {
        self.progress.iter().filter(|_| !self.writes_to_file).for_each(Progress::postpone);
    }
}

impl Visitor for Printer {
    /// The output of a record, unless it is written already.
    type Item = Vec<u8>;
    type Error = Failure;

    fn examine(&mut self, record: &Record<'_>) -> Result<Examined<Vec<u8>>, Failure> {
        self.progress.iter().for_each(|progress| progress.add(1));
        let Record { partition: (topic, partition), offset, timestamp, stored, .. } = *record;
        let shown = PrintedRecord { topic, partition: *partition, offset, timestamp, record: stored };
        let mut output = Vec::new();
        let examined = match self.newest {
            Some(_) => self.renderer.write(&mut output, &shown)?,
            None => self.renderer.write(&mut self.out, &shown)?,
        };
        Ok(match examined {
            Examined::Match(()) => Examined::Match(output),
            Examined::NoMatch => Examined::NoMatch,
            Examined::Gap(cause) => Examined::Gap(cause),
            Examined::Stop => Examined::Stop,
        })
    }

    fn take(&mut self, output: Vec<u8>) -> Result<(), Failure> {
        self.left -= 1;
        match &mut self.newest {
            Some(newest) => newest.push(output),
            None => self.make_way(),
        }
        Ok(())
    }

    async fn checkpoint(&mut self, read: scan::Progress, _: &Cursor) -> Result<Flow, Failure> {
        self.flush()?;
        if read.keys > self.keys {
            self.progress.iter().for_each(|progress| progress.add(read.keys - self.keys));
            self.keys = read.keys;
        }
        if self.is_live && Instant::now() >= self.notice_at {
            self.renderer.report_missing_fields();
            self.notice_at = Instant::now() + NOTICE_INTERVAL;
        }
        Ok(Flow::Continue)
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Failure> {
        let flow = gaps::stop_at_failure(gap)?;
        if self.is_named_at_once(gap) {
            gaps::report([gap], LEFT_OUT);
        }
        Ok(flow)
    }

    fn waits(&mut self, wait: Wait<'_>) {
        gaps::report_waiting(wait);
    }
}
