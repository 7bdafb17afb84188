//! Detects anomalies in a history of transactions. The names are those of Jepsen's anomalies that apply to a log.
//!
//! Each transaction locks its partitions until it ends. Transactions must therefore have the same order in all partitions that they share.

use std::collections::{BTreeMap, BTreeSet};

/// The result of a transaction, as its producer received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Committed,
    Aborted,
    /// The broker was killed before it responded.
    Unknown,
}

/// Values written to each partition, and the result.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub writes: BTreeMap<usize, Vec<i64>>,
    pub end: End,
}

/// The committed records of each partition: the transaction and the value.
pub type View = Vec<Vec<(usize, i64)>>;

/// An anomaly, with the transaction that it affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// Consumers receive records of an aborted transaction.
    AbortedRead(usize),
    /// Records of a committed transaction are missing.
    LostWrite(usize),
    /// Only part of the transaction is visible.
    Torn(usize),
    /// Records are duplicated or out of order.
    Disordered(usize),
    /// The records are mixed with those of another transaction.
    Interleaved(usize),
    /// The order of transactions differs between partitions.
    Cycle(usize),
}

pub fn anomalies(history: &[Transaction], view: &View) -> BTreeSet<Anomaly> {
    let mut found = BTreeSet::new();
    let mut followers: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
    let mut read = vec![BTreeMap::<usize, Vec<i64>>::new(); history.len()];
    for (partition, records) in view.iter().enumerate() {
        let runs: Vec<&[(usize, i64)]> = records.chunk_by(|a, b| a.0 == b.0).collect();
        let mut seen = BTreeSet::new();
        for run in &runs {
            let id = run[0].0;
            read[id].entry(partition).or_default().extend(run.iter().map(|(_, value)| value));
            if !seen.insert(id) {
                found.insert(Anomaly::Interleaved(id));
            }
        }
        for pair in runs.windows(2) {
            followers.entry(pair[0][0].0).or_default().insert(pair[1][0].0);
        }
    }
    for (id, (transaction, read)) in history.iter().zip(&read).enumerate() {
        let is_there = |(partition, values): (&usize, &Vec<i64>)| read.get(partition) == Some(values);
        let is_whole = transaction.writes.iter().all(is_there);
        let count = |writes: &BTreeMap<usize, Vec<i64>>| writes.values().map(Vec::len).sum::<usize>();
        found.extend(match transaction.end {
            _ if count(read) > count(&transaction.writes) => Some(Anomaly::Disordered(id)),
            End::Aborted if !read.is_empty() => Some(Anomaly::AbortedRead(id)),
            End::Committed | End::Unknown if !is_whole && count(read) == count(&transaction.writes) => {
                Some(Anomaly::Disordered(id))
            }
            End::Committed if !is_whole => Some(Anomaly::LostWrite(id)),
            End::Unknown if !is_whole && !read.is_empty() => Some(Anomaly::Torn(id)),
            _ => None,
        });
    }
    found.extend(in_a_cycle(followers).map(Anomaly::Cycle));
    found
}

/// Returns one transaction of a cycle, if there is any: repeatedly removes transactions without successors; those in a cycle remain.
fn in_a_cycle(mut followers: BTreeMap<usize, BTreeSet<usize>>) -> impl Iterator<Item = usize> {
    loop {
        let before = followers.len();
        let left: BTreeSet<usize> = followers.keys().copied().collect();
        followers.values_mut().for_each(|each| each.retain(|follower| left.contains(follower)));
        followers.retain(|_, each| !each.is_empty());
        if followers.len() == before {
            return followers.into_keys().take(1);
        }
    }
}

#[test]
fn anomalies_are_detected_and_a_correct_history_has_none() {
    let transaction = |end| Transaction { writes: BTreeMap::from([(0, vec![1, 2]), (1, vec![3])]), end };
    let history = [End::Committed, End::Aborted, End::Unknown, End::Committed].map(transaction);
    let whole = |ids: &[usize]| -> View {
        vec![ids.iter().flat_map(|id| [(*id, 1), (*id, 2)]).collect(), ids.iter().map(|id| (*id, 3)).collect()]
    };
    let found = |view: &View| anomalies(&history, view).into_iter().collect::<Vec<_>>();
    assert_eq!(found(&whole(&[0, 3])), []);
    assert_eq!(found(&whole(&[3, 2, 0])), [], "a transaction without a response may be committed");
    assert_eq!(found(&whole(&[0, 1, 3])), [Anomaly::AbortedRead(1)]);
    assert_eq!(found(&whole(&[0])), [Anomaly::LostWrite(3)]);
    let mut torn = whole(&[0, 2, 3]);
    torn[1].remove(1);
    assert_eq!(found(&torn), [Anomaly::Torn(2)]);
    let mut lost = whole(&[0, 3]);
    lost[0].remove(1);
    assert_eq!(found(&lost), [Anomaly::LostWrite(0)]);
    let mut twice = whole(&[0, 3]);
    twice[1].push((3, 3));
    assert_eq!(found(&twice), [Anomaly::Disordered(3)]);
    let mut turned = whole(&[0, 3]);
    turned[0].swap(0, 1);
    assert_eq!(found(&turned), [Anomaly::Disordered(0)]);
    let mut interleaved = whole(&[0, 3]);
    interleaved[0].swap(1, 2);
    assert_eq!(found(&interleaved)[..2], [Anomaly::Interleaved(0), Anomaly::Interleaved(3)]);
    let mut cycle = whole(&[0, 3]);
    cycle[1].reverse();
    assert_eq!(found(&cycle), [Anomaly::Cycle(0)]);
}
