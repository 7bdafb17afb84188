//! Reads the dead letters of a redrive, and ends each partition at the first one that must wait for a leader or a transaction.

use super::select::GONE;
use super::transactions::{Candidate, Uncommitted, offsets_of};
use super::{Letter, Redrive};
use crate::cli::{Failure, report_wait};
use crate::client::admin::Admin;
use crate::client::{Chunk, Cluster, Error, Isolation, Partition, Reader};
use crate::tools::redrive::ABORTED;
use crate::wire::ErrorCode;

impl Redrive<'_> {
    /// Calls `handle` with the selected dead letters of each response, their partition, and the offset up to which it was read.
    pub(super) async fn scan(
        &mut self,
        cluster: &mut Cluster,
        mut handle: impl AsyncFnMut(&mut Cluster, Vec<Letter>, &Partition, i64) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let first = |partition: &Partition| {
            if self.arguments.again {
                self.starts.get(partition).copied().unwrap_or(0)
            } else {
                self.earlier[partition].next_offset()
            }
        };
        let mut ends = self.ends.clone();
        ends.retain(|partition, end| first(partition) < *end);
        let mut reader = Reader::new(cluster, ends.keys().map(|key| (key.clone(), first(key))).collect())
            .await?
            .on_wait(report_wait);
        while !ends.is_empty() {
            let chunk = reader.next().await?;
            let Some(mut end) = ends.get(&chunk.partition).copied() else { continue };
            let mut blocked = None;
            self.find_limits(cluster, &chunk).await?;
            let mut from = 0;
            let mut letters = Vec::new();
            // Reading stops at each dead letter whose origin must be fetched first.
            while let Some((offset, origin)) = self.select(&chunk, from..end, &mut letters)? {
                let partition = (origin.topic, origin.partition);
                let fetched = self.fetch_origin(&cluster.admin(), &partition, origin.offset).await;
                match fetched {
                    Err(error) if error.is_no_leader() => {
                        blocked = Some((offset, partition));
                        break;
                    }
                    Err(error) => return Err(error.into()),
                    Ok(Some(found)) => {
                        self.origins = Some(found);
                        from = offset;
                    }
                    Ok(None) => {
                        self.skip(&chunk, offset, GONE);
                        from = offset + 1;
                    }
                }
            }
            if let Some((offset, (topic, index))) = self.first_offline_target(cluster, &letters).await?.or(blocked) {
                let (source, source_index) = &chunk.partition;
                eprintln!(
                    "klamm: no leader for {topic}-{index} (see `klamm cluster health`): the dead letters of \
                     {source}-{source_index} from offset {offset} on are left for a later run"
                );
                letters.retain(|letter| letter.offset < offset);
                end = offset;
                self.ends.insert(chunk.partition.clone(), end);
                self.is_incomplete = true;
            }
            end = self.remove_uncommitted(cluster, &chunk, &mut letters).await?.unwrap_or(end);
            handle(cluster, letters, &chunk.partition, chunk.next_offset.min(end)).await?;
            if chunk.next_offset >= end {
                ends.remove(&chunk.partition);
            }
        }
        Ok(())
    }

    /// The records from an offset on; `None` if they are gone. An empty response does not prove that, because a new leader hides
    /// committed records until enough replicas follow it. It refuses to name its end in that time, and this function fails.
    async fn fetch_origin(
        &mut self,
        admin: &Admin,
        partition: &Partition,
        offset: i64,
    ) -> Result<Option<Chunk>, Error> {
        if self.is_known_to_be_gone(partition, offset) {
            return Ok(None);
        }
        let found = admin
            .fetch_and_keep_leaders(&mut self.origin_leaders, partition, offset, Isolation::ReadUncommitted)
            .await?;
        if found.is_some() {
            return Ok(found);
        }
        if !self.origin_offsets.contains_key(partition) {
            // One lookup serves all partitions of the topic on this leader. If it fails for this one, the next lookup tells why.
            let mut leaders = admin.leaders([partition].into_iter()).await.unwrap_or_default();
            // Another leader may hang, and may have no origins.
            let leader = leaders.get(partition).copied();
            leaders.retain(|_, other| Some(*other) == leader);
            self.origin_offsets.extend(admin.offset_ranges(&leaders).await.found);
            if self.is_known_to_be_gone(partition, offset) {
                return Ok(None);
            }
        }
        let offsets = match offsets_of(admin, partition).await {
            Err(error) if error.error_code() == Some(ErrorCode::UnknownTopicOrPartition) => 0..0,
            // The topic has no such partition.
            Err(Error::Usage(_)) => 0..0,
            known => known?,
        };
        let is_readable_now = offsets.contains(&offset);
        self.origin_offsets.insert(partition.clone(), offsets);
        if is_readable_now { admin.fetch_at(partition, offset, Isolation::ReadUncommitted).await } else { Ok(None) }
    }

    fn is_known_to_be_gone(&self, partition: &Partition, offset: i64) -> bool {
        self.origin_offsets.get(partition).is_some_and(|known| !known.contains(&offset))
    }

    /// Skips the dead letters of aborted records. Returns the offset of the first one that must wait for a transaction, and ends there.
    async fn remove_uncommitted(
        &mut self,
        cluster: &mut Cluster,
        chunk: &Chunk,
        letters: &mut Vec<Letter>,
    ) -> Result<Option<i64>, Failure> {
        let candidates = letters.iter().filter_map(|Letter { offset, origin, key, value, .. }| {
            Some(Candidate { offset: *offset, origin: origin.as_ref()?, key: key.as_deref(), value: value.as_deref() })
        });
        let Uncommitted { aborted, pending } =
            Uncommitted::among(cluster, &mut self.origin_leaders, candidates.collect()).await?;
        let end = pending.first().copied();
        let is_before_end = |offset: i64| end.is_none_or(|end| offset < end);
        // An origin that the preview has read may be offline or deleted during the run.
        let all_aborted = self.aborted.entry(chunk.partition.clone()).or_default();
        all_aborted.extend(&aborted);
        letters.retain(|letter| is_before_end(letter.offset) && !all_aborted.contains(&letter.offset));
        aborted
            .into_iter()
            .filter(|offset| is_before_end(*offset))
            .for_each(|offset| self.skip(chunk, offset, ABORTED));
        if let Some(end) = end {
            let (source, index) = &chunk.partition;
            eprintln!(
                "klamm: a transaction is open where a record has failed (see `klamm txn list`): the dead letters of \
                 {source}-{index} from offset {end} on are left for a later run"
            );
            self.ends.insert(chunk.partition.clone(), end);
            self.is_incomplete = true;
        }
        Ok(end)
    }

    /// The offset of the first dead letter that would go to a partition without a leader, and that partition.
    async fn first_offline_target(
        &mut self,
        cluster: &mut Cluster,
        letters: &[Letter],
    ) -> Result<Option<(i64, Partition)>, Failure> {
        for Letter { offset, topic, partition, key, .. } in letters {
            if let Some(target) = self.targets.offline(cluster, topic, *partition, key.as_deref()).await? {
                return Ok(Some((*offset, target)));
            }
        }
        Ok(None)
    }
}
