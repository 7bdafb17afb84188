//! Reads one topic from a bucket, so that a running cluster can take it as a new one.
//!
//! Invariants: only committed records are passed on, and the offsets of groups are those of the same cut.

use super::PLANS_AT_ONCE;
use super::catalog::Catalog;
use super::error::{Error, Losses};
use super::groups::Groups;
use super::plan::{Plan, Planner, State};
use super::source::describe;
use crate::metadata::ClusterImage;
use crate::record::{BatchInfo, fillers};
use crate::remote::{Cut, Description, Ends, Folder, Manifest, Part, batches, intact};
use crate::tier::history::{History, read_metadata};
use crate::tier::manifests::shorten;
use crate::tier::portable::is_portable;
use crate::types::{LeaderEpoch, Offset, PartitionIndex, ProducerId, TimestampMs, TopicId, TopicName, TopicPartition};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::ops::Range;

/// Settings with their values in an empty configuration, which a backup does not list.
const INHERITED: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "604800000"), ("retention.bytes", "-1")];

#[derive(Clone, Copy)]
pub struct Selection<'a> {
    /// Any manifest of the topic.
    pub topic: &'a Manifest,
    pub at: Option<TimestampMs>,
    /// Whether the cluster still has it. Without a time, it then gets its deleted records back.
    pub exists: bool,
    pub state: State,
    pub is_partial: bool,
}

pub struct StoredTopic {
    pub description: Description,
    pub partitions: Vec<StoredPartition>,
    pub groups: Groups,
    pub notes: Vec<String>,
    /// It has all records that were committed before this time.
    pub complete_at: Option<TimestampMs>,
    /// The defaults that decided what it kept.
    pub inherited: BTreeMap<String, String>,
    losses: Losses,
}

pub struct StoredPartition {
    pub offsets: Range<Offset>,
    pub bytes: u64,
    /// The oldest timestamp of the first part.
    pub oldest: Option<TimestampMs>,
    plan: Plan,
}

/// The offsets of a partition that get no records.
#[derive(Default)]
struct Skipped {
    /// The last offset of each transaction that is not committed, by producer and first offset.
    transactions: BTreeMap<(ProducerId, Offset), Offset>,
    /// How many the bucket never had.
    unsaved: i64,
    /// The end of deleted records whose transaction may have been committed.
    undecided_end: Option<Offset>,
}

impl Catalog {
    pub async fn plan(
        &self,
        Selection { topic, at, exists, state, is_partial }: Selection<'_>,
    ) -> Result<StoredTopic, Error> {
        let id = topic.topic_id;
        let (image, cut) = self.find_backup(id, at).await?;
        let mut description = describe(&self.store, topic).await?;
        if let Some(saved) = image.as_ref().and_then(|image| image.topic_by_id(id)) {
            description.settings = saved.configs.clone().into_iter().filter(|(name, _)| is_portable(name)).collect();
            description.partitions = saved.partition_count().max(if at.is_some() { 0 } else { description.partitions });
        }
        let losses = Losses { are_allowed: is_partial, may_retry: false, found: Default::default() };
        let planner = Planner {
            losses: &losses,
            state,
            generation: 0,
            cut: cut.as_ref().filter(|_| state == State::Current),
            cuts_all: at.is_some(),
        };
        let mut partitions = Vec::new();
        for plan in self.plan_all(planner, (&topic.topic, id), description.partitions).await? {
            let start = match at {
                Some(time) if cut.is_none() => plan.manifest.log_start_at(time),
                None if exists => Offset::ZERO,
                Some(_) | None => plan.manifest.log_start,
            };
            partitions.push(StoredPartition::new(start.clamp(plan.oldest(), plan.manifest.end), plan));
        }
        let partitions: Vec<_> = stream::iter(partitions).buffered(PLANS_AT_ONCE).try_collect().await?;
        let mut notes = Vec::new();
        let hidden: i64 = partitions.iter().map(|one| one.offsets.start.0 - one.plan.oldest().0).sum();
        notes
            .extend((hidden > 0).then(|| {
                format!("{hidden} offsets had been deleted before; an earlier time in --at brings them back")
            }));
        let cut_off: i64 = partitions.iter().map(|one| one.plan.cut_off).sum();
        notes.extend((cut_off > 0).then(|| format!("{cut_off} later offsets are left out; --newest has them")));
        notes.extend(
            partitions
                .iter()
                .any(|one| one.plan.has_set_aside)
                .then(|| "it has lost records before; see --set-aside".into()),
        );
        notes.extend(planner.cut.is_none().then(|| {
            "this is no consistent cut: it has all uploaded records, whatever their time, and no offsets of groups"
                .into()
        }));
        let is_compacted = description.settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
            || partitions.iter().any(|one| one.plan.manifest.compacted_to > Some(Offset::ZERO));
        notes.extend(
            is_compacted.then(|| "it is compacted. If that is a mistake, choose a time before it with --at".into()),
        );
        let groups = self.read_groups(planner, image.as_ref(), id).await?;
        let complete_at = partitions.iter().map(|one| one.plan.manifest.complete_at).min().flatten();
        let inherited = image.iter().flat_map(|image| {
            INHERITED.map(|(name, built_in)| {
                (
                    name.into(),
                    image.default_broker_configs.get(&format!("log.{name}")).map_or(built_in, |value| value).into(),
                )
            })
        });
        Ok(StoredTopic { description, partitions, groups, notes, complete_at, inherited: inherited.collect(), losses })
    }

    /// The last metadata and the last cut with a topic, up to a time.
    async fn find_backup(
        &self,
        id: TopicId,
        at: Option<TimestampMs>,
    ) -> Result<(Option<ClusterImage>, Option<(TimestampMs, Ends)>), Error> {
        if self
            .record
            .as_ref()
            .is_some_and(|record| record.backup.as_ref().is_none_or(|backup| record.has_outdated(backup)))
        {
            return Ok((None, None));
        }
        let History { snapshots, cuts } = History::list(&self.store).await?;
        let until = at.or(self.deleted_at(id)).unwrap_or(TimestampMs(i64::MAX));
        let (mut image, mut cut) = (None, None);
        let mut earlier = snapshots.iter().rev().filter(|entry| entry.at <= until);
        while let Some(entry) = earlier.next().filter(|_| image.is_none()) {
            image = intact(read_metadata(&self.store, &entry.to_backup()).await)?
                .filter(|image| image.topic_by_id(id).is_some());
        }
        let mut earlier = cuts.iter().rev().filter(|entry| entry.at <= until);
        while let Some(entry) = earlier.next().filter(|_| cut.is_none()) {
            cut = intact(Cut::read(&self.store, &entry.key).await)?
                .filter(|ends| ends.contains_key(&id))
                .map(|ends| (entry.at, ends));
        }
        if at.is_some() && cut.is_none() && !cuts.is_empty() {
            return Err(Error::Selection(
                "the bucket has no backup of the topic from that time. Choose a later one, or none".into(),
            ));
        }
        Ok((image, cut))
    }

    pub(super) async fn plan_all(
        &self,
        planner: Planner<'_>,
        (name, topic_id): (&TopicName, TopicId),
        count: i32,
    ) -> Result<Vec<Plan>, Error> {
        let plan = |partition| {
            planner.plan(
                Folder { store: self.store.clone(), topic_id, partition },
                TopicPartition { topic: name.clone(), partition },
            )
        };
        stream::iter(0..count).map(PartitionIndex).map(plan).buffered(PLANS_AT_ONCE).try_collect().await
    }
}

impl StoredTopic {
    /// A number that is equal for two plans if they select the same records, as far as both reach.
    pub fn fingerprint(&self) -> u32 {
        let describe = |StoredPartition { plan: Plan { manifest, .. }, offsets, .. }: &StoredPartition| {
            let Manifest { topic_id, generation, set_aside_end, compacted_to, .. } = manifest;
            format!(
                "{topic_id} {generation} {set_aside_end:?} {compacted_to:?} {} {:?}",
                offsets.start,
                manifest.producers().open()
            )
        };
        crc32c::crc32c(String::from_iter(self.partitions.iter().map(describe)).as_bytes())
    }

    pub fn is_partial(&self) -> bool {
        self.losses.are_allowed
    }

    pub fn losses(&self) -> Vec<String> {
        self.losses.found.borrow().clone()
    }

    /// Passes the committed batches from an offset on to `take`. An empty batch follows if they end before the partition.
    pub async fn read<E: From<Error>>(
        &self,
        partition: &StoredPartition,
        from: Offset,
        mut take: impl AsyncFnMut(Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let StoredPartition { plan, offsets, .. } = partition;
        let skipped = Skipped::find(plan, offsets).await?;
        if skipped.unsaved > 0 {
            let loss = format!(
                "{} offsets of {} were deleted before their upload, with the ends of their transactions",
                skipped.unsaved, plan.name
            );
            self.losses.found.borrow_mut().push(loss);
        }
        if let Some(end) = skipped.undecided_end {
            self.losses.add(format!(
                "cannot restore a transaction below offset {end} of {}: it was deleted before the upload of its end",
                plan.name
            ))?;
        }
        let mut next = from;
        let select = async |part: Option<(&Part, Bytes)>| {
            let mut selected = Vec::new();
            for batch in part.iter().flat_map(|(_, bytes)| batches(bytes)).flatten() {
                let info = batch.info();
                let has_records = info.record_count > 0 && !info.attributes.is_control() && !skipped.contains(info);
                if has_records && info.base_offset >= next && info.next_offset() > offsets.start {
                    selected.extend(batch.bytes());
                    next = info.next_offset();
                }
            }
            if selected.is_empty() { Ok(()) } else { take(selected).await }
        };
        plan.read(from.max(offsets.start), &self.losses, select).await?;
        let time = plan.manifest.max_timestamp().unwrap_or(TimestampMs(0));
        take(fillers(next..offsets.end, LeaderEpoch(0), time).flatten().collect()).await
    }
}

impl StoredPartition {
    async fn new(start: Offset, plan: Plan) -> Result<StoredPartition, Error> {
        let mut oldest = None;
        if let Some(part) =
            intact(plan.folder.parts(&plan.manifest, start..start.plus(1)).await)?.into_iter().flatten().next()
        {
            let bytes = intact(plan.download(&part).await)?.unwrap_or_default();
            let live = batches(&bytes).flatten().filter(|batch| batch.info().next_offset() > start);
            oldest = live.map(|batch| batch.dated().max_timestamp).min();
        }
        Ok(StoredPartition { offsets: start..plan.manifest.end, bytes: plan.bytes_from(start).await, oldest, plan })
    }
}

impl Skipped {
    async fn find(plan: &Plan, offsets: &Range<Offset>) -> Result<Skipped, Error> {
        let mut found = Skipped::default();
        let mut last = None;
        for run in plan.manifest.runs_in(offsets) {
            match intact(plan.folder.index(run).await)? {
                Some(mut parts) => {
                    found.add(&parts, offsets);
                    last = parts.pop();
                }
                // The markers of the transactions before it are lost with it.
                None => {
                    let mut before = plan.manifest.clone();
                    if last.take().is_some() {
                        shorten(&plan.folder, &mut before, run.start).await?;
                        found.add_open(&before);
                    }
                }
            }
        }
        found.add(&plan.manifest.tail, offsets);
        found.add_open(&plan.manifest);
        Ok(found)
    }

    fn add(&mut self, parts: &[Part], offsets: &Range<Offset>) {
        let bridges = parts.iter().filter(|part| part.is_bridge && part.overlaps(offsets));
        self.unsaved += bridges.map(|part| part.end.0 - part.start.0).sum::<i64>();
        let undecided = parts.iter().rfind(|part| part.has_undecided && part.overlaps(offsets));
        self.undecided_end = self.undecided_end.max(undecided.map(|part| part.end));
        self.transactions.extend(
            parts.iter().flat_map(|part| &part.aborted).map(|(producer, first, marker)| ((*producer, *first), *marker)),
        );
    }

    fn add_open(&mut self, manifest: &Manifest) {
        self.transactions.extend(
            manifest.producers().open().into_iter().map(|(producer, _, first)| ((producer, first), manifest.end)),
        );
    }

    fn contains(&self, batch: &BatchInfo) -> bool {
        let mut earlier = self
            .transactions
            .range((batch.producer_id, Offset::ZERO)..=(batch.producer_id, batch.base_offset.max(Offset::ZERO)));
        batch.attributes.is_transactional() && earlier.next_back().is_some_and(|(_, last)| batch.base_offset <= *last)
    }
}
