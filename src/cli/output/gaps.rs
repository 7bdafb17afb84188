//! Tells the user what a scan waits for, and which records it has left out.

use crate::client::Partition;
use crate::connection::offline::Offline;
use crate::tools::scan::{Cause, Flow, Gap, Wait};
use crate::types::text::plural;
use crate::{Failure, printable, report_wait};

/// The gaps that a report names.
const NAMED_MAX: usize = 10;
const TRANSACTION_HINT: &str = "See `klamm txn list`";

pub(crate) fn report_waiting(wait: Wait<'_>) {
    match wait {
        Wait::NoLeader(partitions) => {
            partitions.iter().cloned().collect::<Offline>().report("waiting for the records there");
        }
        Wait::Retrying(error) => report_wait(error),
        Wait::OpenTransaction(partition, offset) => {
            eprintln!("klamm: waiting behind {}. {TRANSACTION_HINT}", transaction(partition, offset));
        }
    }
}

/// Fails at damaged records and at failed reads, whose errors have their own advice and exit codes.
pub(crate) fn stop_at_failure(gap: &Gap) -> Result<Flow, Failure> {
    match &gap.cause {
        Cause::Failed(error) => Err(error.clone().into()),
        Cause::Damage(damaged) => Err(Failure::Client(damaged.clone().into())),
        _ => Ok(Flow::Continue),
    }
}

/// The partitions that have a gap because they have no leader.
pub(crate) fn without_leader<'a>(gaps: impl IntoIterator<Item = &'a Gap>) -> Offline {
    gaps.into_iter().filter(|gap| gap.cause == Cause::NoLeader).map(|gap| gap.partition.clone()).collect()
}

/// Names gaps on standard error. `consequence` is what they mean for the command, such as `not copied`.
pub(crate) fn report<'a>(gaps: impl IntoIterator<Item = &'a Gap>, consequence: &str) {
    let mut gaps = gaps.into_iter();
    for gap in gaps.by_ref().take(NAMED_MAX) {
        let Cause::OpenTransaction { first_offset, producer_id, hides_others } = &gap.cause else {
            eprintln!("klamm: {consequence}: {}", printable(gap));
            continue;
        };
        let producer = producer_id.map(|id| format!(" (producer {id})")).unwrap_or_default();
        let others = if *hides_others { ", with records of other producers" } else { "" };
        eprintln!(
            "klamm: stopped at {}{producer}; {consequence}: {}{others}. {TRANSACTION_HINT}",
            transaction(&gap.partition, *first_offset),
            gap.place()
        );
    }
    let rest = gaps.count();
    if rest > 0 {
        eprintln!("klamm: {consequence}: records in {}", plural(rest, "other place"));
    }
}

fn transaction((topic, index): &Partition, offset: i64) -> String {
    format!("an open transaction in {topic}-{index} at offset {offset}")
}
