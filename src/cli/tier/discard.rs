//! `klamm tier discard`: deletes objects of the cluster's bucket.
//!
//! Invariants:
//! * a damaged object is deleted only if this cluster can write it again;
//! * an intact one is deleted only if its records were set aside, or if its topic is unknown to the cluster that writes to the bucket.

use super::status::POLL_PAUSE;
use crate::client::{Cluster, Isolation, OffsetSpec};
use crate::output::report_done;
use crate::remote::{self, CLUSTER_KEY, ClusterRecord, Folder, Store, TOPICS, intact, offsets_of};
use crate::types::{Offset, PartitionIndex, TopicId};
use crate::{Confirmation, FAILED, Failure, printable, usage};
use klamm_services::tier::query::{Query, ask_all, gather};
use klamm_services::tier::report::Report;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

const UNKNOWN: &str = "the bucket has no such object or topic. Give a key as `klamm tier verify` prints it: cluster.json, topics/ID, \
                       or topics/ID/PARTITION/NAME";
/// The timestamp with which ListOffsets returns the first offset on the leader's disk (KIP-405).
const EARLIEST_LOCAL: i64 = -4;
const WAIT: Duration = Duration::from_secs(60);

pub(super) async fn run(cluster: &Cluster, keys: &[String], confirmation: Confirmation) -> Result<ExitCode, Failure> {
    cluster.metadata(Some(Vec::new())).await?;
    let report = gather(&cluster.router()).await?;
    let store = Store::open_for_command(&report.url)?;
    let mut effects = String::new();
    for key in keys {
        effects += &format!("{key}: {}\n", Candidate { cluster, report: &report, store: &store, key }.check().await?.0);
    }
    if confirmation.confirm(&effects, &format!("Delete that from {}?", printable(&report.url)))? {
        // During the question, an object may have been repaired, or its records may have left the disk.
        let report = gather(&cluster.router()).await?;
        for key in keys {
            match (Candidate { cluster, report: &report, store: &store, key }).check().await?.1 {
                Target::Object => store.delete(vec![key.clone()]).await?,
                Target::Topic(folders) => delete_folders(&store, &folders).await?,
                Target::Replaced(folder, offset) => {
                    store.delete(vec![key.clone()]).await?;
                    if !replace(cluster, &folder, offset).await? {
                        eprintln!(
                            "klamm: discarded {}, but the backup still lacks its records. Keep the disks until `klamm tier verify` passes",
                            printable(key)
                        );
                        return Ok(ExitCode::from(FAILED));
                    }
                }
            }
            report_done(format_args!("discarded {}", printable(key)));
        }
    }
    Ok(ExitCode::SUCCESS)
}

enum Target {
    Object,
    /// A part or an index, with one of its offsets.
    Replaced(Folder, Offset),
    Topic(Vec<Folder>),
}

/// A key that the user has named.
struct Candidate<'a> {
    cluster: &'a Cluster,
    report: &'a Report,
    store: &'a Arc<Store>,
    key: &'a str,
}

impl Candidate<'_> {
    /// Returns the effect of the deletion, and what to delete.
    async fn check(&self) -> Result<(String, Target), Failure> {
        let words = Vec::from_iter(self.key.split('/'));
        match words[..] {
            [CLUSTER_KEY] => {
                self.expect_damaged(ClusterRecord::expect(self.store).await)?;
                Ok(("Write a new one with `klamm tier claim --force`.".into(), Target::Object))
            }
            _ if !self.report.may_write || self.report.is_split => {
                Err(self.refused("this cluster does not write to the bucket. See `klamm tier status`"))
            }
            [TOPICS, id] | [TOPICS, id, ""] => self.check_topic(id.parse().map_err(|_| self.refused(UNKNOWN))?).await,
            [TOPICS, id, partition, name] => {
                let folder = id.parse().ok().zip(partition.parse().ok().map(PartitionIndex));
                let folder =
                    folder.map(|(topic_id, partition)| Folder { store: self.store.clone(), topic_id, partition });
                let folder =
                    folder.filter(|folder| folder.key(name) == self.key).ok_or_else(|| self.refused(UNKNOWN))?;
                self.check_object(folder, name).await
            }
            _ => Err(self.refused(UNKNOWN)),
        }
    }

    async fn check_object(&self, folder: Folder, name: &str) -> Result<(String, Target), Failure> {
        if (name != Folder::MANIFEST && offsets_of(name).is_none()) || self.store.size(self.key).await?.is_none() {
            return Err(self.refused(UNKNOWN));
        }
        let topic = self.topic_name(folder.topic_id).await?.filter(|topic| self.report.topics.contains_key(topic));
        let topic = topic.ok_or_else(|| {
            self.refused("this cluster neither tiers nor backs up its topic, so nothing would replace it")
        })?;
        let partition = format!("{topic}-{}", folder.partition);
        if Folder::is_protector(name) {
            let effect =
                format!("The records of {partition} that it has set aside are given up, also if a claim is undone.");
            return Ok((effect, Target::Object));
        }
        let manifest = folder.expect_manifest().await;
        let Some(offsets) = offsets_of(name) else {
            self.expect_damaged(manifest)?;
            let effect = format!("The leader of {partition} writes it again, from its memory, its disk or the parts.");
            return Ok((effect, Target::Object));
        };
        let manifest = manifest?;
        let run = manifest.runs.iter().find(|run| run.name == name);
        if let Some(run) = run {
            self.expect_damaged(folder.index(run).await)?;
        } else {
            let part = folder.parts(&manifest, offsets.clone()).await?.into_iter().find(|part| part.name == name);
            let part = part.ok_or_else(|| self.refused("the partition's current manifest does not list it"))?;
            self.expect_damaged(folder.download(&part).await)?;
        }
        // An index is replaced by an upload of the whole log.
        let needed = if run.is_some() { Offset::ZERO..offsets.end } else { offsets.clone() };
        if !self.leader_has((topic, folder.partition.0), needed).await? {
            return Err(self.refused(
                "the leader's disk lacks the records to replace it. See \"A damaged bucket\" in docs/operations/object-storage.md",
            ));
        }
        let effect = format!("The leader of {partition} has these records, and uploads them again.");
        Ok((effect, Target::Replaced(folder, offsets.end.plus(-1))))
    }

    /// Whether the leader's disk has these offsets, except those below the log start.
    async fn leader_has(&self, partition: (String, i32), offsets: Range<Offset>) -> Result<bool, Failure> {
        let admin = self.cluster.admin();
        let log = admin.offset_range(&partition).await?;
        let local = [(partition.clone(), OffsetSpec::At(EARLIEST_LOCAL))];
        let local_start = admin.offsets(local, Isolation::ReadUncommitted).await?.remove(&partition);
        Ok(local_start.is_some_and(|start| start <= offsets.start.0.max(log.start)) && offsets.end.0 <= log.end)
    }

    async fn check_topic(&self, id: TopicId) -> Result<(String, Target), Failure> {
        if let Some(topic) = self.topic_name(id).await? {
            return Err(self.refused(&format!("this cluster has topic {topic}. Use `klamm topic delete`")));
        }
        let generation = ClusterRecord::expect(self.store).await?.generation;
        let folders = Folder::of_topic(self.store, id).await?;
        let mut name = None;
        for folder in &folders {
            let Some(manifest) = intact(folder.expect_manifest().await)? else { continue };
            // The topic may be hidden from this user, or be lost with the metadata.
            if manifest.generation >= generation {
                return Err(self.refused("this cluster has written to that topic since the last claim"));
            }
            name = Some(manifest.topic);
        }
        let effect = format!(
            "This cluster lacks topic {}. All its records are deleted, also for `klamm restore --before-claim`, and for the cluster \
             that had the bucket before.",
            name.ok_or_else(|| self.refused(UNKNOWN))?
        );
        Ok((effect, Target::Topic(folders)))
    }

    async fn topic_name(&self, id: TopicId) -> Result<Option<String>, Failure> {
        let topics = self.cluster.metadata(None).await?.topics;
        Ok(topics.into_iter().find(|topic| topic.topic_id == id.0).and_then(|topic| Some(topic.name?.to_string())))
    }

    fn expect_damaged<T>(&self, read: Result<T, remote::Error>) -> Result<(), Failure> {
        match read {
            Ok(_) => Err(self.refused("it is not damaged")),
            Err(remote::Error::Damaged { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn refused(&self, reason: &str) -> Failure {
        usage(format!("cannot discard {}: {reason}", self.key))
    }
}

/// Lets the leader upload a part or an index again. Returns whether the bucket has that offset after a while.
async fn replace(cluster: &Cluster, folder: &Folder, offset: Offset) -> Result<bool, remote::Error> {
    // An older broker refuses the query, and finds the gap in its next sweep.
    ask_all(&cluster.router(), Query::Replace { topic_id: folder.topic_id, partition: folder.partition, offset }).await;
    let check = async || {
        for part in folder.parts(&folder.expect_manifest().await?, offset..offset.plus(1)).await? {
            folder.download(&part).await?;
        }
        Ok(())
    };
    let deadline = Instant::now() + WAIT;
    while intact(check().await)?.is_none() {
        if Instant::now() >= deadline {
            return Ok(false);
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
    Ok(true)
}

/// The manifests go last, because a repetition needs one for its check.
async fn delete_folders(store: &Store, folders: &[Folder]) -> Result<(), remote::Error> {
    for folder in folders {
        let mut pages = folder.pages(Offset::ZERO);
        while let Some(page) = pages.next().await? {
            let others = page.iter().filter(|(name, _)| name != Folder::MANIFEST);
            store.delete(others.map(|(name, _)| folder.key(name)).collect()).await?;
        }
    }
    store.delete(folders.iter().map(|folder| folder.key(Folder::MANIFEST)).collect()).await
}
