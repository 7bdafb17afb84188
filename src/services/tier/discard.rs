//! Deletes the objects of a bucket that an operator gives up. It can run beside the brokers.
//!
//! Invariant: it deletes no object that is intact and in use, and no damaged one that may be the only copy of its records.

use super::history::read_metadata;
use crate::remote::{self, CLUSTER_KEY, ClusterRecord, Folder, Store, TOPICS, intact, offsets_of};
use crate::types::{Offset, PartitionIndex, TopicId};
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error("{0}")]
    Refused(&'static str),
}

const UNKNOWN: Error = Error::Refused("the bucket has no such object or topic. `klamm tier verify` lists the keys");
const NOT_DAMAGED: Error = Error::Refused("it is not damaged");

/// An object, or all objects of a topic, that may be deleted.
#[derive(Debug)]
pub struct Discard {
    /// What follows from the deletion.
    pub effect: String,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Object(String),
    Folders(Vec<Folder>),
}

impl Discard {
    /// Checks a key as `klamm tier verify` prints it.
    ///
    /// # Errors
    /// The store does not respond, or the key must stay.
    pub async fn check(store: &Arc<Store>, key: &str) -> Result<Discard, Error> {
        let effect = match key.split('/').collect::<Vec<_>>()[..] {
            [CLUSTER_KEY] => {
                expect_damaged(ClusterRecord::expect(store).await)?;
                "Write a new one with `klamm tier claim --force`. Until then, a restore needs --partial.".to_owned()
            }
            [TOPICS, id] | [TOPICS, id, ""] => return check_topic(store, id.parse().map_err(|_| UNKNOWN)?).await,
            [TOPICS, id, partition, name] => {
                let (Ok(topic_id), Ok(partition)) = (id.parse(), partition.parse()) else { return Err(UNKNOWN) };
                let folder = Folder { store: store.clone(), topic_id, partition: PartitionIndex(partition) };
                if folder.key(name) != key {
                    return Err(UNKNOWN);
                }
                check_object(&folder, name).await?
            }
            _ => return Err(UNKNOWN),
        };
        Ok(Discard { effect, target: Target::Object(key.to_owned()) })
    }

    /// # Errors
    /// The store does not respond. The discard can be repeated.
    pub async fn delete(self, store: &Store) -> Result<(), remote::Error> {
        let folders = match self.target {
            Target::Object(key) => return store.delete(vec![key]).await,
            Target::Folders(folders) => folders,
        };
        for folder in &folders {
            let mut pages = folder.pages(Offset::ZERO);
            while let Some(page) = pages.next().await? {
                let others = page.iter().filter(|(name, _)| name != Folder::MANIFEST);
                store.delete(others.map(|(name, _)| folder.key(name)).collect()).await?;
            }
        }
        // A repetition needs a manifest for its check.
        store.delete(folders.iter().map(|folder| folder.key(Folder::MANIFEST)).collect()).await
    }
}

/// Returns the effect of deleting an object of a partition.
async fn check_object(folder: &Folder, name: &str) -> Result<String, Error> {
    if name == Folder::MANIFEST {
        expect_damaged(folder.expect_manifest().await)?;
        return Ok("The leader writes it again, from its memory, its disk or the parts.".to_owned());
    }
    let offsets = offsets_of(name).ok_or(UNKNOWN)?;
    folder.store.size(&folder.key(name)).await?.ok_or(UNKNOWN)?;
    let manifest = folder.expect_manifest().await?;
    let partition = format!("{}-{}", manifest.topic, manifest.partition);
    if Folder::is_protector(name) {
        return Ok(format!(
            "The records of {partition} that it has set aside between offsets {} and {} are given up.",
            offsets.start, offsets.end
        ));
    }
    if let Some(run) = manifest.runs.iter().find(|run| run.name == name) {
        expect_damaged(folder.index(run).await)?;
    } else {
        let parts = folder.parts(&manifest, offsets).await?;
        let unused = Error::Refused("no manifest needs it, so the leader deletes it when that is safe");
        expect_damaged(folder.download(parts.iter().find(|part| part.name == name).ok_or(unused)?).await)?;
    }
    if manifest.is_tiered {
        return Err(Error::Refused(
            "its topic is tiered, so no disk may have these records. See \"A damaged bucket\" in docs/operations/object-storage.md",
        ));
    }
    Ok(format!("The leader of {partition} uploads these records again, within `delete_delay`."))
}

/// A topic can go if the cluster that has claimed the bucket has never written to it.
async fn check_topic(store: &Arc<Store>, id: TopicId) -> Result<Discard, Error> {
    let in_use = Error::Refused("the cluster that writes to the bucket has had this topic. Use `klamm topic delete`");
    let record = ClusterRecord::expect(store).await?;
    if let Some(backup) = record.backup.as_ref().filter(|_| record.backs_up)
        && read_metadata(store, backup).await?.topic_by_id(id).is_some()
    {
        return Err(in_use);
    }
    let folders = Folder::of_topic(store, id).await?;
    let mut name = None;
    for folder in &folders {
        match intact(folder.expect_manifest().await)? {
            Some(manifest) if manifest.generation >= record.generation => return Err(in_use),
            Some(manifest) => name = Some(manifest.topic),
            None => {}
        }
    }
    let effect = format!(
        "All records of topic {} are deleted, also for `klamm restore --before-claim`. No broker has written them since the last claim.",
        name.ok_or(UNKNOWN)?
    );
    Ok(Discard { effect, target: Target::Folders(folders) })
}

fn expect_damaged<T>(read: Result<T, remote::Error>) -> Result<(), Error> {
    match read {
        Ok(_) => Err(NOT_DAMAGED),
        Err(remote::Error::Damaged { .. }) => Ok(()),
        Err(remote::Error::Missing(_)) => Err(UNKNOWN),
        Err(error) => Err(error.into()),
    }
}
