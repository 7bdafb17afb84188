//! Derives manifests from the objects of a partition: one that ends earlier, and one that was lost. Writes nothing.

use super::parts::{Appending, UPLOADS_AT_ONCE, whole_batches};
use crate::record::BatchInfo;
use crate::remote::{Error, Folder, Manifest, Part, Run, offsets_of};
use crate::storage::ProducerReplay;
use crate::types::{Offset, TimestampMs};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

/// Drops the records from an offset on, which lies above the start. Returns the bytes of the last part if that is new.
pub(super) async fn shorten(folder: &Folder, manifest: &mut Manifest, end: Offset) -> Result<Option<Bytes>, Error> {
    let whole_runs = manifest.runs.partition_point(|run| run.end < end);
    let start = manifest.runs[..whole_runs].last().map_or(manifest.start, |run| run.end);
    let mut parts = folder.parts(manifest, start..end).await?;
    let last = parts.pop().expect("the manifest has records below the offset");
    let bytes = folder.download(&last).await?;
    let bytes = bytes.slice(..whole_batches(&bytes, end));
    manifest.runs.truncate(whole_runs);
    manifest.tail = parts;
    manifest.end = last.start;
    manifest.epochs.retain(|(_, first)| *first < last.start);
    manifest.set_last_batch(None);
    manifest.set_producers(&ProducerReplay::from_open(&last.open));
    if bytes.is_empty() {
        return Ok(None);
    }
    let added = append(folder, manifest, (&last.name, &bytes), last.uploaded.1)?;
    if added.end < last.end {
        return Ok(Some(bytes));
    }
    *added = last;
    Ok(None)
}

/// Fills an empty manifest with the longest chain of objects; `None` if there are none. Records that were deleted but not swept return.
/// A part that is missing or damaged is listed too, so that it hides no others. The lost manifest had `reached` this offset.
pub(super) async fn rebuild(
    folder: &Folder,
    mut manifest: Manifest,
    reached: Offset,
) -> Result<Option<Manifest>, Error> {
    let listed = folder.list().await?;
    let chain = longest_chain(&listed, &former_parts(folder, &listed).await?, reached);
    let Some((start, first)) = chain.first_key_value() else { return Ok(None) };
    let now = manifest.sweep.at;
    manifest.restart_at(*start);
    manifest.compacted_to = None;
    let header = BatchInfo::parse_header(&read(folder, first).await?);
    manifest.epochs.extend(header.map(|batch| (batch.leader_epoch, *start)));
    // Indexes save the download of their parts.
    for name in listed.keys().filter(|name| name.ends_with(".index.json")) {
        let Some(offsets) = offsets_of(name).filter(|offsets| offsets.contains(&manifest.end)) else { continue };
        match folder.read_index(name, manifest.end..offsets.end).await {
            Ok(parts) if parts.iter().all(|part| chain.get(&part.start) == Some(&&*part.name)) => {
                manifest.runs.push(Run::new(name.clone(), &parts));
                manifest.end = offsets.end;
            }
            Err(error) if !error.is_damage() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    let indexed_end = manifest.end;
    if indexed_end > *start {
        // This finds the open transactions.
        shorten(folder, &mut manifest, indexed_end).await?;
    }
    for (start, name) in chain.range(indexed_end..) {
        if manifest.end < *start {
            let missing = format!("{:020}-{:020}-0.log", manifest.end.0, start.0);
            append_lost(&mut manifest, missing, *start);
        }
        let (count, end) = (manifest.tail.len(), offsets_of(name).map_or(*start, |offsets| offsets.end));
        match append(folder, &mut manifest, (name, &read(folder, name).await?), now) {
            Ok(added) if added.end == end => added.name = (*name).to_owned(),
            Ok(_) | Err(_) => {
                manifest.tail.truncate(count);
                manifest.end = *start;
                append_lost(&mut manifest, (*name).to_owned(), end);
            }
        }
    }
    Ok(Some(manifest))
}

/// Adds a part that nobody can read. The transactions that may have ended in it count as aborted.
fn append_lost(manifest: &mut Manifest, name: String, end: Offset) {
    let (start, open) = (std::mem::replace(&mut manifest.end, end), manifest.producers().open());
    let aborted = open.iter().map(|(producer, _, first)| (*producer, *first, start)).collect();
    let uploaded = (TimestampMs(0), TimestampMs(0));
    manifest.tail.push(Part {
        name,
        start,
        end,
        bytes: Part::LOST_BYTES,
        crc32c: 1,
        max_timestamp: TimestampMs::NONE,
        is_dated: true,
        is_bridge: false,
        has_undecided: false,
        uploaded,
        open,
        aborted,
    });
    manifest.epochs.retain(|(_, first)| *first <= start);
    manifest.set_producers(&ProducerReplay::default());
}

/// The parts that may belong to a history that was set aside.
async fn former_parts(folder: &Folder, listed: &BTreeMap<String, u64>) -> Result<HashSet<String>, Error> {
    let mut names = HashSet::from_iter(folder.read_kept(listed).await?);
    let first = listed.keys().filter(|name| name.ends_with(".log")).find_map(|name| offsets_of(name));
    for (_, other) in folder.read_set_aside(listed).await? {
        let start = first.as_ref().map_or(other.end, |first| first.start);
        names.extend(folder.parts(&other, start..other.end).await?.into_iter().map(|part| part.name));
    }
    Ok(names)
}

/// Parts by their starts, back from the highest end. Those of a `former` history count only where no others do.
fn longest_chain<'a>(
    listed: &'a BTreeMap<String, u64>,
    former: &HashSet<String>,
    reached: Offset,
) -> BTreeMap<Offset, &'a str> {
    let mut best = BTreeMap::<Offset, Link<'_>>::new();
    for name in listed.keys().filter(|name| name.ends_with(".log")) {
        let Some(Range { start, end }) = offsets_of(name).filter(|offsets| !offsets.is_empty()) else { continue };
        let reach = best.get(&start).map_or(start, |before| before.reach);
        let link =
            Link { is_former: former.contains(name), reach, time: Reverse(Folder::part_time(name)), start, name };
        best.entry(end).and_modify(|known| *known = link.min(*known)).or_insert(link);
    }
    let last = best.iter().rfind(|(_, link)| !link.is_former).or(best.iter().next_back());
    let mut chain = Vec::from_iter(std::iter::successors(last, |(_, link)| best.range(..=link.start).next_back()));
    // The last uploads may have overtaken one that never arrived.
    let overtaken =
        chain.windows(2).take(UPLOADS_AT_ONCE - 1).rposition(|pair| (reached..pair[0].1.start).contains(pair[1].0));
    chain.drain(..overtaken.map_or(0, |at| at + 1));
    chain.into_iter().map(|(_, link)| (link.start, link.name)).collect()
}

/// A part. Of those with one end, the lowest is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Link<'a> {
    is_former: bool,
    /// The start of its chain.
    reach: Offset,
    time: Reverse<Option<TimestampMs>>,
    start: Offset,
    name: &'a str,
}

async fn read(folder: &Folder, name: &str) -> Result<Bytes, Error> {
    folder.store.expect(&folder.key(name)).await
}

/// Adds the batches of an object as a part with a new name.
fn append<'a>(
    folder: &Folder,
    manifest: &'a mut Manifest,
    (name, bytes): (&str, &[u8]),
    now: TimestampMs,
) -> Result<&'a mut Part, Error> {
    let mut appending = Appending { producers: manifest.producers(), manifest: &mut *manifest };
    appending.add(bytes, now).map_err(|_| Error::damaged(&folder.key(name), "it has an invalid batch"))?;
    appending.finish();
    Ok(manifest.tail.last_mut().expect("a part was added"))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_chain_has_the_newest_edition_whatever_part_is_lost(old_step in 1..7_i64, lost in 0..30_i64) {
            let name = |start, end, at| Folder::new_part_name(Offset(start)..Offset(end), TimestampMs(at));
            let edition = |step: i64, at| (0..60 / step).map(move |n| name(n * step, (n + 1) * step, at));
            let mut new = Vec::from_iter(edition(3, 2));
            let old = edition(old_step, 1).filter(|_| lost >= 20);
            new.retain(|name| offsets_of(name).unwrap().start != Offset(3 * lost));
            let listed = new.iter().cloned().chain(old).map(|name| (name, 1)).collect();
            new.truncate(if lost >= 17 { lost as usize } else { 20 });
            assert_eq!(Vec::from_iter(longest_chain(&listed, &HashSet::new(), Offset(3 * 17)).into_values()), new);
        }
    }

    #[test]
    fn a_chain_takes_merged_parts_and_avoids_dead_ends_and_former_histories() {
        let name = |(start, end)| Folder::new_name(Offset(start)..Offset(end), ".log");
        let former = HashSet::from([(0, 5), (5, 12), (12, 40), (40, 50)].map(name));
        let current = [(5, 10), (10, 20), (10, 15), (15, 30), (30, 35), (35, 40), (30, 40)].map(name);
        let listed = former.iter().cloned().chain(current).map(|name| (name, 1)).collect();
        assert_eq!(
            Vec::from_iter(longest_chain(&listed, &former, Offset::ZERO).keys().map(|start| start.0)),
            [0, 5, 10, 15, 30]
        );
    }
}
