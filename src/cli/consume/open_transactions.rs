//! Reports on a terminal that open transactions hold records back from `klamm consume`.
//!
//! Invariant: a check that fails is skipped, and delays the command by at most [`TIMEOUT`].

use crate::client::{Cluster, Isolation, OffsetSpec, Partition};
use crate::types::text::plural;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(1);

/// Partitions, each with the first offset of its oldest open transaction.
type Blocked = BTreeSet<(Partition, i64)>;

/// The open transactions of the last check.
#[derive(Default)]
pub(super) struct OpenTransactions {
    found: Blocked,
    reported: Blocked,
}

impl OpenTransactions {
    /// Reports each transaction once, if the check before has found it too. Shorter ones are normal.
    pub(super) fn report_waits(&mut self, blocked: Blocked) {
        let lasting = &blocked & &self.found;
        report("waiting behind", &(&lasting - &self.reported));
        *self = OpenTransactions { found: blocked, reported: lasting };
    }
}

/// The open transactions that the reader has reached. `None` if the check fails or is of no use.
pub(super) async fn find(
    cluster: &Cluster,
    partitions: &[Partition],
    positions: &BTreeMap<Partition, i64>,
) -> Option<Blocked> {
    if cluster.settings().isolation != Isolation::ReadCommitted || !io::stderr().is_terminal() {
        return None;
    }
    let ends =
        |isolation| cluster.offsets(partitions.iter().map(|partition| (partition.clone(), OffsetSpec::End)), isolation);
    // In this order, a record that arrives between the requests does not look like an open transaction.
    let both =
        async { Some((ends(Isolation::ReadUncommitted).await.ok()?, ends(Isolation::ReadCommitted).await.ok()?)) };
    let (high_watermarks, stable) = timeout(TIMEOUT, both).await.ok()??;
    let blocked = stable.into_iter().filter(|(partition, stable)| {
        high_watermarks.get(partition) > Some(stable) && positions.get(partition).is_none_or(|at| at >= stable)
    });
    Some(blocked.collect())
}

pub(super) fn report(action: &str, blocked: &Blocked) {
    let Some(((topic, index), offset)) = blocked.first() else { return };
    let others = match blocked.len() - 1 {
        0 => String::new(),
        count => format!(", and in {}", plural(count, "other partition")),
    };
    eprintln!(
        "klamm: {action} an open transaction in {topic}-{index} at offset {offset}{others}. See `klamm txn list`, or add -X isolation.level=read_uncommitted"
    );
}
