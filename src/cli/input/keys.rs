//! Reads the keys of a topic, and names the partitioners that place them.

use crate::client::{Cluster, Partition, Reader};
use crate::output::progress::Progress;
use crate::record::Partitioner;
use crate::{Failure, report_wait};
use std::collections::HashMap;
use std::ops::{ControlFlow, Range};

/// Parses the value of `--partitioner`.
pub(crate) fn parse_partitioner(name: &str) -> Result<Partitioner, &'static str> {
    Partitioner::from_name(name).ok_or("use the partitioner murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama)")
}

/// Calls `visit` with the key and the offset of each record in these ranges.
pub(crate) async fn each_key(
    cluster: &mut Cluster,
    mut ranges: HashMap<Partition, Range<i64>>,
    mut visit: impl FnMut(&Partition, Option<&[u8]>, i64),
) -> Result<(), Failure> {
    ranges.retain(|_, range| !range.is_empty());
    let progress = Progress::new(Some(ranges.values().map(|range| range.end.abs_diff(range.start)).sum()));
    let starts = ranges.iter().map(|(partition, range)| (partition.clone(), range.start)).collect();
    let mut reader = Reader::new(cluster, starts).await?.on_wait(report_wait);
    while !ranges.is_empty() {
        let chunk = reader.next().await?;
        let Some(end) = ranges.get(&chunk.partition).map(|range| range.end) else { continue };
        chunk.each(|offset, _, record| {
            if offset.0 >= end {
                return ControlFlow::Break(());
            }
            visit(&chunk.partition, record.key, offset.0);
            progress.add(1);
            ControlFlow::Continue(())
        })?;
        if chunk.next_offset >= end {
            ranges.remove(&chunk.partition);
        }
    }
    Ok(())
}
