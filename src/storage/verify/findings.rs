//! What the verification of a data directory reports.

use crate::Error;
use crate::layout::LastStop;
use crate::types::Offset;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;
use std::path::{Path, PathBuf};

/// The number of findings that are shown for one file. More are only counted.
const SHOWN_PER_FILE_MAX: u64 = 50;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Something is damaged or missing.
    Problem,
    /// No damage: for example, an unclean stop is the cause, and the next start repairs it.
    Note,
}

impl Severity {
    /// The severity of files and lines that an unclean stop may leave behind or lose.
    pub(super) fn after_stop(last_stop: LastStop) -> Severity {
        match last_stop {
            LastStop::Clean => Severity::Problem,
            LastStop::Killed | LastStop::Lost => Severity::Note,
        }
    }
}

/// Something that is not as expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The file, relative to the data directory.
    pub path: PathBuf,
    /// The position in the file, if the finding has one.
    pub position: Option<u64>,
    /// The offset in the log, if the finding has one.
    pub offset: Option<Offset>,
    /// What was found.
    pub what: String,
}

impl Finding {
    pub(super) fn new(severity: Severity, path: &Path, what: impl Into<String>) -> Finding {
        Finding { severity, path: path.to_owned(), position: None, offset: None, what: what.into() }
    }

    pub(super) fn problem(path: &Path, what: impl Into<String>) -> Finding {
        Finding::new(Severity::Problem, path, what)
    }

    pub(super) fn at(self, position: u64) -> Finding {
        Finding { position: Some(position), ..self }
    }

    pub(super) fn offset(self, offset: Offset) -> Finding {
        Finding { offset: Some(offset), ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.severity {
            Severity::Problem => {}
            Severity::Note => f.write_str("note: ")?,
        }
        write!(f, "{}: ", self.path.display())?;
        match (self.position, self.offset) {
            (Some(position), Some(offset)) => write!(f, "position {position}, offset {offset}: ")?,
            (Some(position), None) => write!(f, "position {position}: ")?,
            (None, Some(offset)) => write!(f, "offset {offset}: ")?,
            (None, None) => {}
        }
        f.write_str(&self.what)
    }
}

/// An event during the verification.
#[derive(Clone, Copy, Debug)]
pub enum VerifierEvent<'a> {
    /// Something is not as expected.
    Found(&'a Finding),
    /// A segment was verified.
    Segment {
        /// The length of its log file.
        bytes: u64,
    },
}

/// The number of things that were verified, and of problems.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VerifierSummary {
    /// Partitions.
    pub partitions: u64,
    /// Segments.
    pub segments: u64,
    /// Valid batches.
    pub batches: u64,
    /// Records, according to the headers of these batches.
    pub records: u64,
    /// The size of these batches.
    pub bytes: u64,
    /// Problems, including those that were not shown.
    pub problems: u64,
}

impl AddAssign for VerifierSummary {
    fn add_assign(&mut self, other: VerifierSummary) {
        self.partitions += other.partitions;
        self.segments += other.segments;
        self.batches += other.batches;
        self.records += other.records;
        self.bytes += other.bytes;
        self.problems += other.problems;
    }
}

/// The message of an error, without the path if a finding names it anyway.
pub(super) fn reason(error: &Error) -> String {
    if let Error::Corrupt { what, .. } = error { what.clone() } else { error.to_string() }
}

/// Counts findings and passes them on.
pub(super) struct Reporter<'a> {
    root: &'a Path,
    on_event: &'a mut dyn FnMut(VerifierEvent<'_>),
    /// From this offset on, a power failure explains most findings.
    pub(super) unsynced_from: Option<Offset>,
    /// But it explains no damaged batch below this one.
    pub(super) synced_end: Option<Offset>,
    /// Recovery will end the log before the current place.
    pub(super) is_cut: bool,
    problems: u64,
    /// The number of findings by file.
    found: BTreeMap<PathBuf, u64>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(root: &'a Path, on_event: &'a mut dyn FnMut(VerifierEvent<'_>)) -> Reporter<'a> {
        Reporter {
            root,
            on_event,
            unsynced_from: None,
            synced_end: None,
            is_cut: false,
            problems: 0,
            found: BTreeMap::new(),
        }
    }

    pub(super) fn is_unsynced(&self, offset: Offset) -> bool {
        self.unsynced_from.is_some_and(|unsynced| offset >= unsynced)
    }

    pub(super) fn report(&mut self, mut finding: Finding) {
        if finding.offset.is_some_and(|offset| self.is_unsynced(offset)) {
            finding.severity = Severity::Note;
        }
        self.report_as_it_is(finding);
    }

    /// For what no power failure explains.
    pub(super) fn report_unexplained(&mut self, finding: Finding) {
        if self.is_cut { self.report(finding) } else { self.report_as_it_is(finding) }
    }

    fn report_as_it_is(&mut self, mut finding: Finding) {
        if let Ok(inside) = finding.path.strip_prefix(self.root) {
            finding.path = inside.to_owned();
        }
        match finding.severity {
            Severity::Problem => self.problems += 1,
            Severity::Note => {}
        }
        let found = self.found.entry(finding.path.clone()).or_default();
        *found += 1;
        if *found <= SHOWN_PER_FILE_MAX {
            (self.on_event)(VerifierEvent::Found(&finding));
        }
    }

    pub(super) fn segment_done(&mut self, bytes: u64) {
        (self.on_event)(VerifierEvent::Segment { bytes });
    }

    /// Reports the findings that were not shown, and returns the number of problems.
    pub(super) fn finish(self) -> u64 {
        for (path, found) in self.found.iter().filter(|(_, found)| **found > SHOWN_PER_FILE_MAX) {
            let what = format!("{} more findings in this file are not shown", found - SHOWN_PER_FILE_MAX);
            (self.on_event)(VerifierEvent::Found(&Finding::new(Severity::Note, path, what)));
        }
        self.problems
    }
}
