//! Turns the positions of a selection into offsets.
//!
//! Invariant: a leader that fails hides only the offsets of its own partitions.

use super::cursor::Span;
use super::{Cause, Cursor, Gap, Position, Selection};
use crate::client::admin::{Admin, ask_each};
use crate::client::{Error, Isolation, OffsetSpec, Partition, Router};
use std::collections::BTreeMap;

/// The cursor at which a scan begins, and a gap for each partition whose offsets stay unknown.
pub(super) async fn find(
    router: &Router,
    selection: &Selection,
    earlier: Option<Cursor>,
) -> Result<(Cursor, Vec<Gap>), Error> {
    let found = selection.source.look_up(router).await?;
    let is_new = earlier.is_none();
    let mut cursor = earlier.unwrap_or_default();
    if let Some(gap) = replaced_topic(&cursor, &found.topic_ids) {
        return Ok((cursor, vec![gap]));
    }
    selection.source.check_exists(&found)?;
    cursor.topic_ids = found.topic_ids;
    // A cursor can come from a URL, so it must not widen the selection, or make it endless.
    cursor.spans.retain(|partition, _| found.partitions.contains(partition));
    for span in cursor.spans.values_mut() {
        span.take_if(|span| span.end == i64::MAX && !selection.is_live());
        if let Some(span) = span.as_mut().filter(|_| selection.is_live()) {
            *span = Span::new(span.left.start..i64::MAX);
        }
    }
    if is_new || selection.is_live() {
        let span = (!is_new).then(|| Span::new(0..i64::MAX));
        for partition in found.partitions {
            cursor.spans.entry(partition).or_insert_with(|| span.clone());
        }
    }
    let unknown = unknown(&cursor);
    if !unknown.is_empty() {
        // Waits for an election that is under way.
        Admin::new(router.clone()).offline(&unknown).await?;
    }
    let gaps = resolve(router, selection, &mut cursor).await?;
    Ok((cursor, gaps))
}

/// Looks up the offsets that the cursor lacks. Returns a gap for each partition in which that fails.
pub(super) async fn resolve(router: &Router, selection: &Selection, cursor: &mut Cursor) -> Result<Vec<Gap>, Error> {
    let admin = Admin::new(router.clone());
    let (found, gaps) =
        at_each_leader(&admin, unknown(cursor), async |led| spans(&admin, selection, led).await).await?;
    cursor.spans.extend(found.into_iter().map(|(partition, span)| (partition, Some(span))));
    Ok(gaps)
}

/// Runs a lookup for the partitions of each leader. Returns a gap for each partition whose leader is missing or fails.
pub(super) async fn at_each_leader<T>(
    admin: &Admin,
    partitions: Vec<Partition>,
    look_up: impl AsyncFn(&[Partition]) -> Result<Vec<(Partition, T)>, Error>,
) -> Result<(Vec<(Partition, T)>, Vec<Gap>), Error> {
    if partitions.is_empty() {
        return Ok((Vec::new(), Vec::new()));
    }
    let leaders = admin.leaders(partitions.iter()).await?;
    let mut by_leader: BTreeMap<i32, Vec<Partition>> = BTreeMap::new();
    for partition in partitions {
        by_leader.entry(leaders.get(&partition).copied().unwrap_or(-1)).or_default().push(partition);
    }
    let brokers = by_leader.keys().copied().filter(|leader| *leader >= 0).collect();
    let results = ask_each(brokers, |leader| look_up(&by_leader[&leader])).await;
    let mut gaps = Vec::new();
    for (leader, partitions) in &by_leader {
        let cause = match results.errors.get(leader) {
            Some(error) => error.clone().into(),
            None if *leader < 0 => Cause::NoLeader,
            None => continue,
        };
        let gap =
            |partition: &Partition| Gap { partition: partition.clone(), offsets: 0..i64::MAX, cause: cause.clone() };
        gaps.extend(partitions.iter().map(gap));
    }
    Ok((results.found, gaps))
}

fn replaced_topic(cursor: &Cursor, topic_ids: &BTreeMap<String, uuid::Uuid>) -> Option<Gap> {
    let (topic, _) = cursor.topic_ids.iter().find(|(topic, id)| topic_ids.get(*topic) != Some(*id))?;
    Some(Gap { partition: (topic.clone(), 0), offsets: 0..i64::MAX, cause: Cause::TopicReplaced })
}

fn unknown(cursor: &Cursor) -> Vec<Partition> {
    cursor.spans.iter().filter(|(_, span)| span.is_none()).map(|(partition, _)| partition.clone()).collect()
}

async fn spans(
    admin: &Admin,
    selection: &Selection,
    partitions: &[Partition],
) -> Result<Vec<(Partition, Span)>, Error> {
    let no_commits = BTreeMap::new();
    let offsets = |position| {
        // A committed reader counts from the end that it can see. Other positions must not move back to an open transaction.
        let is_relative = matches!(position, Position::BeforeEnd(_));
        let isolation = if is_relative { selection.isolation() } else { Isolation::ReadUncommitted };
        admin.offsets_at(partitions, position, &no_commits, isolation)
    };
    let starts = match selection.from {
        // The records of a transaction that is open now are new for a committed reader.
        end @ Position::Spec(OffsetSpec::End) => {
            admin.offsets_at(partitions, end, &no_commits, selection.isolation()).await?
        }
        from => offsets(from).await?,
    };
    let ends = match selection.until {
        Some(until) => offsets(until).await?,
        None => partitions.iter().map(|partition| (partition.clone(), i64::MAX)).collect(),
    };
    let span = |partition: &Partition| {
        let start = *selection.starts.get(partition).or(starts.get(partition))?;
        let end = *ends.get(partition)?.min(selection.ends.get(partition).unwrap_or(&i64::MAX));
        Some(Span::new(start..end))
    };
    let found = partitions.iter().map(|partition| {
        Ok((partition.clone(), span(partition).ok_or_else(|| Error::no_leader(&partition.0, partition.1))?))
    });
    found.collect()
}
