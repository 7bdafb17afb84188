//! `klamm restore --topic`: creates a topic, and fills it from a bucket.
//!
//! Invariants:
//! * until it is complete, the topic has settings that refuse producers and delete nothing;
//! * it is continued only if it has exactly the records that a new run would give it;
//! * its final retention deletes no restored record at once.

use crate::client::admin::{Commits, Committer, SettingChanges};
use crate::client::{Cluster, Error};
use crate::cluster::set_aside::put_back::{is_retriable, offer, wait_until_known};
use crate::kraft::rebuild::KEEPS_ALL;
use crate::output::{Output, Table, cells};
use crate::runtime::Clock;
use crate::topic::create::{NewTopic, TIMEOUT_MS, create, preview};
use crate::types::text::bytes;
use crate::types::{Offset, TopicId, is_internal};
use crate::wire::ErrorCode;
use crate::{FAILED, Failure, printable, usage};
use futures_util::{StreamExt, TryStreamExt, stream};
use klamm_services::tier::restore::catalog::{CLOSED, FINGERPRINT};
use klamm_services::tier::restore::groups::Positions;
use klamm_services::tier::restore::topic::{StoredPartition, StoredTopic};
use std::collections::BTreeMap;
use std::process::ExitCode;

const PARTITIONS_AT_ONCE: usize = 4;
const HAS_MEMBERS: [ErrorCode; 2] = [ErrorCode::UnknownMemberId, ErrorCode::NonEmptyGroup];
/// Any stored batch fits, whatever the topic was given later.
const TAKES_ALL: (&str, &str) = ("segment.bytes", "134217728");
const KEEPS_TIMES: (&str, &str) = ("message.timestamp.type", "CreateTime");

type Settings = BTreeMap<String, String>;

pub(super) struct Undo<'a> {
    pub(super) name: &'a str,
    pub(super) stored: StoredTopic,
}

impl Undo<'_> {
    pub(super) async fn run(&self, cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
        let Undo { name, stored } = self;
        let effective = self.begin(cluster).await?;
        if stored.is_partial() {
            // No later run could tell what this one has left out.
            let never_continued = SettingChanges::from([(FINGERPRINT.into(), Some(i64::MAX.to_string()))]);
            cluster.admin().alter_all_topics(&[((*name).to_owned(), never_continued)]).await?;
        }
        eprintln!(
            "klamm: restoring {} to {name}. After an interruption, repeat the command",
            bytes(stored.partitions.iter().map(|one| one.bytes).sum())
        );
        let fills = (0..).zip(&stored.partitions).map(|(index, partition)| self.fill(cluster, index, partition));
        stream::iter(fills).buffer_unordered(PARTITIONS_AT_ONCE).try_collect::<()>().await?;
        let (groups, code) = self.commit_offsets(cluster).await?;
        self.open(cluster, effective).await?;
        let mut partitions = Table::new(&["topic", "partition", "start", "end"]);
        for (index, StoredPartition { offsets, .. }) in stored.partitions.iter().enumerate() {
            partitions.row(cells![*name, index, offsets.start.0, offsets.end.0]);
        }
        let mut lost = Table::new(&["left out"]);
        stored.losses().into_iter().for_each(|loss| lost.row(cells![loss]));
        output.print_all(&[("partitions", partitions), ("groups", groups), ("losses", lost)])?;
        stored.notes.iter().for_each(|note| eprintln!("klamm: {}", printable(note)));
        Ok(code)
    }

    fn temporary_settings(&self) -> Settings {
        let fixed = KEEPS_ALL
            .iter()
            .chain([&CLOSED, &TAKES_ALL, &KEEPS_TIMES])
            .map(|(name, value)| ((*name).into(), (*value).into()));
        fixed.chain([(FINGERPRINT.into(), self.stored.fingerprint().to_string())]).collect()
    }

    /// Creates the topic, unless an earlier run has. Returns the settings and defaults that it would get at the end.
    async fn begin(&self, cluster: &mut Cluster) -> Result<Settings, Failure> {
        let Undo { name, stored: StoredTopic { description, .. } } = self;
        let temporary = self.temporary_settings();
        let existing = cluster.admin().topic_settings(&[name]).await?.into_values().find_map(Result::ok);
        let existing = existing.map(|all| Settings::from_iter(all.into_iter().map(|one| (one.name, one.value))));
        let has = |setting: &String| existing.as_ref().is_none_or(|found| found.get(setting) == temporary.get(setting));
        if is_internal(name) || !temporary.keys().filter(|setting| *setting != FINGERPRINT).all(has) {
            return Err(usage(format!("topic {name} exists, and a restore never overwrites one. Add --as NEW")));
        }
        if !temporary.keys().all(has) {
            return Err(usage(format!(
                "topic {name} is an unfinished restore that may have other records. Run `klamm topic delete {name}` first"
            )));
        }
        let replicas = i16::try_from(description.replicas.min(cluster.brokers().len())).ok().filter(|count| *count > 0);
        if description.replicas > cluster.brokers().len() {
            eprintln!(
                "klamm: the topic had {} replicas, but fewer brokers run; see `klamm cluster rebalance`",
                description.replicas
            );
        }
        let list = |settings: &Settings| Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={value}")));
        let topic = NewTopic {
            name,
            partitions: Some(description.partitions),
            replicas,
            configs: &list(&description.settings),
        };
        let free_name = format!("{name:.200}-{}", TopicId::random().0.simple());
        let effective =
            preview(cluster, &NewTopic { name: if existing.is_some() { &free_name } else { name }, ..topic }).await?;
        if existing.is_none() {
            let configs = &list(&description.settings.clone().into_iter().chain(temporary).collect());
            create(cluster, &NewTopic { configs, ..topic }).await?;
        }
        wait_until_known(cluster, name, description.partitions).await.map(|()| effective)
    }

    async fn fill(&self, cluster: &Cluster, index: i32, stored: &StoredPartition) -> Result<(), Failure> {
        let (admin, partition) = (cluster.admin(), (self.name.to_owned(), index));
        // This waits for a leader, and for the records of an earlier run.
        offer(cluster, &partition, None, Vec::new()).await?;
        let from = Offset(admin.offset_range(&partition).await?.end);
        let refused = || {
            usage(format!(
                "{}-{index} does not take the restored offsets: it has other records there, they are above 2^42, or a replica is an older \
                 Klamm or has no fast failover. Delete the topic. `klamm dev --from URL` also reads the bucket",
                self.name
            ))
        };
        if from > stored.offsets.end {
            return Err(refused());
        }
        let put = async |batches| {
            if offer(cluster, &partition, None, batches).await?.is_empty() { Ok(()) } else { Err(refused()) }
        };
        self.stored.read(stored, from, put).await?;
        if stored.offsets.start > Offset::ZERO {
            let before = BTreeMap::from([(partition.clone(), stored.offsets.start.0)]);
            admin.delete_records(&before, &admin.leaders(before.keys()).await?, TIMEOUT_MS).await.complete()?;
        }
        Ok(())
    }

    /// A coordinator refuses such a commit for a group with members.
    async fn commit_offsets(&self, cluster: &Cluster) -> Result<(Table, ExitCode), Failure> {
        let (mut table, mut code) = (Table::new(&["group", "offsets"]), ExitCode::SUCCESS);
        for (group, Positions { is_share_group, offsets }) in &self.stored.groups {
            let commits = Commits::from_iter(offsets.iter().filter_map(|(index, (offset, metadata))| {
                let end = self.stored.partitions.get(index.0 as usize)?.offsets.end;
                Some(((self.name.to_owned(), index.0), (end.min(*offset).0, metadata.clone())))
            }));
            let (admin, group) = (cluster.admin(), group.as_str());
            let starts = commits.iter().map(|(partition, (offset, _))| (partition.clone(), *offset)).collect();
            let commit = async || {
                if *is_share_group {
                    admin.reset_start_offsets(group, &starts).await
                } else {
                    admin.commit_with_metadata(group, Committer::ADMINISTRATOR, &commits).await
                }
            };
            let positions =
                Vec::from_iter(commits.iter().map(|((_, index), (offset, _))| format!("{index}:{offset}"))).join(" ");
            let outcome = match cluster.router().retry(commit, is_retriable).await {
                Ok(()) => "restored".to_owned(),
                Err(error) if HAS_MEMBERS.iter().any(|one| error.code() == Some(one.code())) => {
                    format!("not restored ({positions}): it has members")
                }
                Err(error @ Error::Refused(_)) if !is_retriable(&error) => {
                    code = ExitCode::from(FAILED);
                    format!("not restored ({positions}): {error}")
                }
                Err(error) => return Err(error.into()),
            };
            table.row(cells![group, outcome]);
        }
        Ok((table, code))
    }

    /// Gives the topic its own settings, and its former defaults where the present ones differ.
    async fn open(&self, cluster: &Cluster, mut effective: Settings) -> Result<(), Failure> {
        let Undo { name, stored: StoredTopic { description, partitions, inherited, .. } } = self;
        let own = |setting: String| (setting.clone(), description.settings.get(&setting).cloned());
        let mut changes: SettingChanges = self.temporary_settings().into_keys().map(own).collect();
        for (setting, value) in inherited.iter().filter(|(setting, _)| !description.settings.contains_key(*setting)) {
            if effective.insert(setting.clone(), value.clone()).as_ref() != Some(value) {
                changes.insert(setting.clone(), Some(value.clone()));
            }
        }
        let filled = partitions.iter().filter(|one| !one.offsets.is_empty());
        let age_ms =
            filled.clone().map(|one| Clock::system().now().0 - one.oldest.map_or(0, |time| time.0.max(0))).max();
        let deletes = effective.get("cleanup.policy").is_none_or(|policy| policy.contains("delete"));
        for (setting, needed) in
            [("retention.ms", age_ms), ("retention.bytes", filled.map(|one| one.bytes as i64).max())]
        {
            let limit = effective.get(setting).and_then(|value| value.trim().parse().ok()).unwrap_or(0);
            if deletes && needed.is_some_and(|needed| (0..needed).contains(&limit)) {
                changes.remove(setting);
                eprintln!(
                    "klamm: {setting} is -1, because {limit} would delete restored records. Set it with: \
                     klamm config set topic {name} {setting}=VALUE"
                );
            }
        }
        Ok(cluster.admin().alter_all_topics(&[((*name).to_owned(), changes)]).await?)
    }
}
