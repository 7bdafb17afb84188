//! The records of a partition in the bucket, for the repair of its log.

use super::Tier;
use crate::record::BatchView;
use crate::remote::{Error, Folder, Manifest, Part};
use crate::storage::{Excerpt, SourceKind};
use crate::types::{Offset, PartitionIndex, TopicId};
use bytes::Bytes;
use std::ops::Range;

/// One manifest of a partition.
pub(crate) struct BucketCopy {
    pub(crate) kind: SourceKind,
    pub(crate) manifest: Manifest,
    folder: Folder,
    /// The last part that was downloaded. It often has the next damage too.
    last: Option<(Range<Offset>, Bytes)>,
}

impl Tier {
    /// `None` if the bucket has no records of the partition.
    pub(crate) async fn copy_of(
        &self,
        topic_id: TopicId,
        partition: PartitionIndex,
    ) -> Result<Option<BucketCopy>, Error> {
        let folder = Folder { store: self.cx.store.clone(), topic_id, partition };
        let found = folder.manifest().await?.filter(|(manifest, _)| manifest.start < manifest.end);
        Ok(found.map(|(manifest, _)| {
            // Only within a generation do equal epochs prove equal records.
            let is_own = Some(manifest.generation) == self.cx.access().generation();
            let kind = if is_own { SourceKind::OwnBucket } else { SourceKind::ForeignBucket };
            BucketCopy { kind, manifest, folder, last: None }
        }))
    }
}

impl BucketCopy {
    /// The batches of the part with this offset.
    pub(crate) async fn read(&mut self, offset: Offset) -> Result<Excerpt<Bytes, Offset>, Error> {
        if offset < self.manifest.whole_start() {
            return Ok(Excerpt::MissingUntil(self.manifest.whole_start()));
        }
        self.last.take_if(|(offsets, _)| !offsets.contains(&offset));
        if self.last.is_none()
            && let Some(part) = self.folder.parts(&self.manifest, offset..offset.plus(1)).await?.pop()
        {
            match self.folder.download(&part).await {
                Err(error) if error.is_damage() && self.is_still_listed(&part).await? => {
                    let found = self.folder.store.get(&self.folder.key(&part.name)).await?;
                    return Ok(intact_batches(&part, &found.map(|(bytes, _)| bytes).unwrap_or_default(), offset));
                }
                other => self.last = Some((part.start..part.end, other?)),
            }
        }
        Ok(self.last.clone().map_or(Excerpt::End, |(offsets, batches)| Excerpt::Batches(batches, offsets.end)))
    }

    /// A part that cannot be found may have been replaced, or the bucket unmounted.
    async fn is_still_listed(&self, part: &Part) -> Result<bool, Error> {
        Ok(self.folder.parts(&self.folder.expect_manifest().await?, part.start..part.end).await?.contains(part))
    }
}

/// What a damaged part has from an offset on. No checksum covers the offset of a batch, so each must continue the previous one.
fn intact_batches(part: &Part, bytes: &[u8], from: Offset) -> Excerpt<Bytes, Offset> {
    let (mut expected, mut end, mut batches) = (part.start, from, Vec::new());
    for batch in BatchView::parse_all(bytes) {
        let info = batch.info();
        let continues = std::mem::replace(&mut expected, info.next_offset()) == info.base_offset;
        if !continues || !(end..part.end).contains(&info.last_offset()) || !batch.verify_crc() {
            continue;
        }
        if info.base_offset <= end {
            batches.extend_from_slice(batch.bytes());
            end = info.next_offset();
        } else if batches.is_empty() {
            return Excerpt::MissingUntil(info.base_offset);
        }
    }
    if batches.is_empty() { Excerpt::MissingUntil(part.end) } else { Excerpt::Batches(batches.into(), end) }
}
