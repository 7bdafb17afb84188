//! Verifies the directory of one partition: its segments in order, and its other files.

use super::context::PartitionContext;
use super::epochs::Epochs;
use super::findings::{Finding, Reporter, Severity, VerifierSummary, reason};
use super::segment::{self as one_segment, LogState, OffsetSequence};
use super::transactions::Transactions;
use crate::cleaner::swap;
use crate::directory_files::{boot, checkpoint_files};
use crate::layout::LastStop;
use crate::layout::partition_directory;
use crate::layout::partition_directory::TIERED;
use crate::producer::snapshot;
use crate::recovery::epochs::{end_by_epochs, missing_front};
use crate::segment::{self, DELETED, LOST};
use crate::types::Offset;
use std::path::PathBuf;

/// Verifies all files in the directory.
pub(super) fn verify(context: &PartitionContext<'_>, reporter: &mut Reporter<'_>) -> VerifierSummary {
    let names = match partition_directory::sorted_names(context.directory) {
        Ok(names) => names,
        Err(error) => {
            reporter.report(Finding::problem(context.directory, reason(&error)));
            return VerifierSummary { partitions: 1, ..VerifierSummary::default() };
        }
    };
    let mut bases = offsets_of(&names, segment::LOG);
    bases.sort_unstable();
    check_topic_id(context, reporter);
    check_stray_files(context, &names, &bases, reporter);
    let Some(first) = bases.first() else {
        let written_end =
            end_by_epochs(context.directory).map(|end| reporter.synced_end.map_or(end, |synced| synced.max(end)));
        let known_end = written_end.max(context.recovery_point).max(context.backup_end);
        reporter.report_unexplained(Finding::new(
            if known_end > context.log_start.or(Some(Offset::ZERO)) {
                Severity::Problem
            } else {
                Severity::after_stop(context.last_stop)
            },
            context.directory,
            "the partition has no segments",
        ));
        return VerifierSummary { partitions: 1, ..VerifierSummary::default() };
    };
    if context.epochs_show_start && !names.iter().any(|name| name == TIERED) {
        check_first_segment(context, *first, reporter);
    }
    let log_start = context.log_start.unwrap_or(*first).max(*first);
    let recovery_point = context.recovery_point.unwrap_or(Offset::ZERO);
    let (epochs, findings) = Epochs::read(context.directory, context.last_stop, recovery_point, log_start);
    findings.into_iter().for_each(|finding| reporter.report(finding));
    let tally = VerifierSummary { partitions: 1, ..VerifierSummary::default() };
    let mut state =
        LogState { sequence: OffsetSequence::new(*first), epochs, transactions: Transactions::default(), tally };
    for (place, base) in bases.iter().enumerate() {
        one_segment::verify(context, &mut state, *base, bases.get(place + 1).copied(), reporter);
    }
    let log_end = state.sequence.end();
    if let Some(finding) = state.epochs.end(log_end) {
        reporter.report(finding);
    }
    check_snapshots(context, &offsets_of(&names, segment::SNAPSHOT), &bases, log_end, reporter);
    check_checkpoints(context, log_end, reporter);
    state.tally
}

fn offsets_of(names: &[String], ending: &str) -> Vec<Offset> {
    names.iter().filter_map(|name| segment::parse_file_name(name, ending)).collect()
}

fn check_first_segment(context: &PartitionContext<'_>, first: Offset, reporter: &mut Reporter<'_>) {
    let start = missing_front(context.directory, context.log_start, first).start;
    if start < first {
        reporter.report(Finding::problem(context.directory, format!("offsets {start} to {} are missing", first.0 - 1)));
    }
}

fn check_topic_id(context: &PartitionContext<'_>, reporter: &mut Reporter<'_>) {
    let path = context.directory.join(partition_directory::METADATA);
    match partition_directory::read_topic_id(context.directory) {
        Ok(Some(_)) => {}
        Ok(None) => {
            reporter.report(Finding::new(Severity::after_stop(context.last_stop), &path, "the topic id is missing"))
        }
        Err(error) => reporter.report(Finding::problem(&path, reason(&error))),
    }
}

/// Reports files that do not belong to the log.
fn check_stray_files(context: &PartitionContext<'_>, names: &[String], bases: &[Offset], reporter: &mut Reporter<'_>) {
    for name in names.iter().filter(|name| name.ends_with(swap::SWAP)) {
        let what = "interrupted compaction, which the next start completes";
        reporter.report(Finding::new(Severity::Note, &context.directory.join(name), what));
    }
    let is_leftover = |name: &&String| [DELETED, swap::CLEANED, LOST, ".tmp"].iter().any(|end| name.ends_with(end));
    let leftovers = names.iter().filter(is_leftover).count();
    if let Some(first) = names.iter().find(is_leftover) {
        let what = format!("{leftovers} leftover files that do not belong to the log, such as {first}");
        reporter.report(Finding::new(Severity::Note, context.directory, what));
    }
    for name in names {
        let path = context.directory.join(name);
        let base = segment::INDEX_ENDINGS.iter().find_map(|ending| segment::parse_file_name(name, ending));
        if base.is_some_and(|base| bases.binary_search(&base).is_err()) {
            let what = "the log file of this segment is missing";
            reporter.report(Finding::new(Severity::after_stop(context.last_stop), &path, what));
        }
    }
}

/// Checks that the producer snapshots are readable and match the log.
fn check_snapshots(
    context: &PartitionContext<'_>,
    snapshots: &[Offset],
    bases: &[Offset],
    log_end: Offset,
    reporter: &mut Reporter<'_>,
) {
    let newest = snapshots.iter().copied().filter(|offset| Some(*offset) <= context.recovery_point).max();
    for offset in snapshots.iter().copied() {
        let path = segment::file_path(context.directory, offset, segment::SNAPSHOT);
        // Such a snapshot is never read, and may be left from a failed sync.
        let is_obsolete = Some(offset) < newest && bases.binary_search(&offset).is_err();
        let severity = if is_obsolete { Severity::Note } else { context.severity_at(offset) };
        let mut report = |what: String| reporter.report(Finding::new(severity, &path, what).offset(offset));
        if offset > log_end {
            report(format!("the snapshot is above the log end, {log_end}"));
        }
        match snapshot::read(&path) {
            Err(error) => report(reason(&error)),
            Ok(producers) => {
                for (id, entry) in &producers.entries {
                    if let Some(last) = entry.batches.last().filter(|last| last.last_offset >= offset) {
                        report(format!("producer {id} has a later batch, up to offset {}", last.last_offset));
                    }
                }
            }
        }
    }
}

fn check_checkpoints(context: &PartitionContext<'_>, log_end: Offset, reporter: &mut Reporter<'_>) {
    let above_end = |what: &str, offset: Offset| {
        format!("{}: the {what}, {offset}, is above the log end, {log_end}", context.topic_partition)
    };
    let synced_end = reporter.synced_end;
    let mut report = |severity: Severity, name: &str, what: String| {
        reporter.report(Finding::new(severity, &PathBuf::from(name), what));
    };
    if let Some(offset) = context.recovery_point.filter(|offset| *offset > log_end) {
        report(Severity::Problem, checkpoint_files::RECOVERY_POINTS, above_end("recovery point", offset));
    }
    if let Some(offset) = context.backup_end.filter(|offset| *offset > log_end) {
        report(Severity::Problem, boot::BACKUP_ENDS, above_end("end of the backup", offset));
    }
    if let Some(offset) = synced_end.filter(|offset| *offset > log_end) {
        report(Severity::Problem, checkpoint_files::SYNCED_ENDS, above_end("end of the synced records", offset));
    }
    // A machine failure may have lost these records. Otherwise they existed.
    let severity = match context.last_stop {
        LastStop::Lost => context.severity_at(log_end),
        LastStop::Clean | LastStop::Killed => Severity::Problem,
    };
    if let Some(offset) = context.log_start.filter(|offset| *offset > log_end) {
        report(severity, checkpoint_files::LOG_STARTS, above_end("log start offset", offset));
    }
    if let Some(offset) = context.high_watermark.filter(|offset| *offset > log_end) {
        report(severity, checkpoint_files::HIGH_WATERMARKS, above_end("high watermark", offset));
    }
}
