//! Turns what the brokers have found in their own data into problems, each with the next step.

use super::{Examination, Located, names};
use crate::balance::{BrokerFault, QuorumResponse};
use crate::client::Error;
use crate::client::admin::{Admin, Suspects};
use crate::runtime::WrongClock;
use crate::storage::SetAsideKind;
use crate::types::text::{argument, duration, plural};
use crate::types::{Harm, Offset};
use klamm_services::recovery::query::{Findings, Obstacle, PartitionName};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// The kind of the finding about records that a partition may lack.
pub const SET_ASIDE: &str = "records_set_aside";

/// A partition, with the damage of the in-sync replica that has least.
pub struct DamagedPartition {
    pub partition: PartitionName,
    pub broker: i32,
    /// None if its log does not open.
    offsets: Vec<Range<Offset>>,
    pub has_good_copy: bool,
    /// The replicas whose brokers are down.
    pub absent: Vec<i32>,
    /// The log is offline, and this running broker has an intact one, which may be behind.
    pub successor: Option<i32>,
}

impl fmt::Display for DamagedPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{} is damaged on broker {}", self.partition.0, self.partition.1, self.broker)?;
        let Some(first) = self.offsets.first() else { return write!(f, ", at unknown offsets: its log is offline") };
        write!(f, ": {} from offset {} on", plural(count(&self.offsets), "record"), first.start)
    }
}

impl Examination {
    pub(super) fn each(&self) -> impl Iterator<Item = (i32, &Findings)> {
        self.reports.iter().filter_map(|(id, found)| Some((*id, found.as_ref().ok()?)))
    }

    /// The problems that need no further request.
    pub(super) fn data_findings(&self) -> Vec<Located> {
        let mut all: Vec<_> = self.damaged().into_iter().map(damage).collect();
        let mut add = |(harm, kind): (Harm, &'static str), problem: String, next_step: String| {
            all.push(Located { finding: harm.finding(kind, problem, next_step).failing(), partition: None });
        };
        for (id, error) in self.reports.iter().filter_map(|(id, found)| Some((id, found.as_ref().err()?))) {
            add(
                (Harm::Risk, "data_directory"),
                format!("the state of the data of broker {id} is unknown ({error})"),
                format!("Check the disk of broker {id}, and its log."),
            );
        }
        for (id, found) in self.each() {
            if found.has_new_directory {
                let advice = format!(
                    "If the earlier data directory of broker {id} still exists, start the broker with it, one node at a time."
                );
                add(
                    (Harm::Risk, "new_directory"),
                    format!("broker {id} has another data directory than before"),
                    advice,
                );
            }
            let mut refusing = BTreeMap::<_, Vec<_>>::new();
            found
                .refusing
                .iter()
                .for_each(|(partition, obstacle)| refusing.entry(*obstacle).or_default().push(partition));
            for (obstacle, partitions) in refusing {
                let (cause, advice) = match obstacle {
                    // Both have causes of their own.
                    Obstacle::DiskFull => continue,
                    Obstacle::Unconfirmed if self.survey.quorum == QuorumResponse::Missing => continue,
                    Obstacle::Unconfirmed => {
                        ("no other node confirms that it leads", format!("Check the network of broker {id}."))
                    }
                    Obstacle::BehindBucket => ("it waits for the bucket", "Run `klamm tier status`.".into()),
                    Obstacle::SizeLimit => (
                        "no batch fits max.message.bytes",
                        "Raise max.message.bytes of these topics, or let `klamm restore --topic` finish.".into(),
                    ),
                };
                add(
                    (Harm::Outage, "no_writes"),
                    format!("broker {id} accepts no records for {}: {cause}", names(partitions)),
                    advice,
                );
            }
        }
        let clocks: BTreeMap<_, _> =
            self.each().flat_map(|(_, found)| &found.wrong_clocks).map(|clock| (clock.node, clock)).collect();
        for WrongClock { node, ahead_ms, is_outvoted } in clocks.into_values() {
            let by = duration(Duration::from_secs(ahead_ms.unsigned_abs() / 1000));
            let direction = if *ahead_ms > 0 { "ahead of" } else { "behind" };
            let (others, wrong) = if *is_outvoted {
                ("the majority", format!("node {node}"))
            } else {
                ("another one", "the nodes".into())
            };
            let advice = format!("Correct the time on {wrong}. Until then, records and offsets there do not expire.");
            add((Harm::Risk, "wrong_clock"), format!("the clock of node {node} is {by} {direction} {others}"), advice);
        }
        if let missing @ [_, ..] = &self.set_aside(|kind| kind == SetAsideKind::Missing)[..] {
            let advice = "When these partitions have leaders, run `klamm cluster set-aside --put-back --to set-aside`.";
            add(
                (Harm::Risk, SET_ASIDE),
                format!("records that may have been acknowledged were set aside from {}", names(missing.to_vec())),
                advice.into(),
            );
        }
        if let harmless @ [_, ..] = &self.set_aside(|kind| kind != SetAsideKind::Missing)[..] {
            let problem = format!("spare or uncommitted records of {} were set aside", names(harmless.to_vec()));
            let finding = Harm::Notice.finding("stray_directories", problem, "See `klamm cluster set-aside`.");
            all.push(Located { finding, partition: None });
        }
        all
    }

    /// The partitions of which records of these kinds were set aside.
    pub(super) fn set_aside(&self, is_wanted: impl Fn(SetAsideKind) -> bool) -> Vec<&PartitionName> {
        let all = self.each().flat_map(|(_, found)| &found.set_aside).filter(|(_, kind)| is_wanted(*kind));
        all.map(|(partition, _)| partition).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Where the copies of a partition without a leader end.
    pub fn copies(&self, partition: &PartitionName) -> String {
        let describe = |id: &i32| {
            let found = self.each().filter(|(broker, _)| broker == id).flat_map(|(_, found)| &found.copies);
            let end = found.filter(|(name, _)| name == partition).map(|(_, end)| end.to_string()).next();
            format!("{} on broker {id}", end.as_deref().unwrap_or("unknown"))
        };
        let replicas = self.survey.partitions.get(partition).into_iter().flat_map(|state| &state.replicas);
        format!("  log ends of {}-{}: {}", partition.0, partition.1, Vec::from_iter(replicas.map(describe)).join(", "))
    }

    pub(super) fn has_damage(&self, broker: i32) -> bool {
        self.each().any(|(id, found)| id == broker && !found.damaged.is_empty())
    }

    /// The damage that the running brokers have found.
    pub fn damaged(&self) -> Vec<DamagedPartition> {
        let mut by_partition = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (id, found) in self.each() {
            found
                .damaged
                .iter()
                .for_each(|(name, offsets)| _ = by_partition.entry(name).or_default().insert(id, offsets));
        }
        let is_down = |id: &i32| matches!(self.survey.brokers.get(id), None | Some(Some(BrokerFault::Down(_))));
        let describe = |(name, replicas): (&PartitionName, BTreeMap<i32, &Vec<Range<Offset>>>)| {
            let state = self.survey.partitions.get(name)?;
            let (broker, offsets) = replicas.iter().max_by_key(|(id, offsets)| {
                (state.isr.contains(id), !offsets.is_empty(), -count(offsets), **id == state.leader)
            })?;
            let has_copy =
                |found: &Findings| found.copies.iter().any(|(copy, end)| copy == name && *end > Offset::ZERO);
            let mut intact =
                self.each().filter(|(id, found)| offsets.is_empty() && !replicas.contains_key(id) && has_copy(found));
            // Apache Kafka and earlier releases do not report their damage.
            let is_good = |id: &i32| !is_down(id) && self.reports.contains_key(id) && !replicas.contains_key(id);
            Some(DamagedPartition {
                partition: name.clone(),
                broker: *broker,
                offsets: offsets.to_vec(),
                has_good_copy: state.isr.iter().any(is_good),
                absent: state.replicas.iter().copied().filter(is_down).collect(),
                successor: intact.next().map(|(id, _)| id),
            })
        };
        by_partition.into_iter().filter_map(describe).collect()
    }

    /// What keeps the brokers from using their bucket.
    pub(super) async fn bucket_failure(&self, admin: &Admin) -> Option<Located> {
        self.each().find(|(_, found)| found.has_bucket)?;
        let problem = match klamm_services::tier::query::gather(admin.router()).await {
            Ok(report) => format!("the bucket is not up to date ({})", report.failure()?),
            Err(error) => format!("the state of the bucket is unknown ({error})"),
        };
        let finding = Harm::Risk.finding("bucket_failing", problem, "Run `klamm tier status`.");
        Some(Located { finding: finding.at("bucket").failing(), partition: None })
    }

    /// The open transactions that no coordinator will end. All coordinators must be available.
    pub(super) async fn hanging_transactions(&self, admin: &Admin) -> Result<Vec<Located>, Error> {
        let Some((broker, _)) = self.each().find(|(_, found)| !found.idle_transactions.is_empty()) else {
            return Ok(Vec::new());
        };
        if let Err(Error::Refused(_)) = admin.check_transaction_access(broker).await {
            return Err(Error::Usage("that needs Describe on all transactional IDs".into()));
        }
        let aside = self.set_aside(|kind| kind == SetAsideKind::Missing);
        let mut suspects = Vec::new();
        for (leader, found) in self.each() {
            // Records that were set aside may have the marker.
            for partition in found.idle_transactions.iter().filter(|one| aside.binary_search(one).is_err()) {
                suspects.push(Suspects {
                    leader,
                    open: admin.open_transactions(leader, partition).await?,
                    partition: partition.clone(),
                });
            }
        }
        admin.coordinated_transactions().await.complete()?;
        admin.retain_hanging(&mut suspects).await?;
        let hanging = suspects.iter().flat_map(|one| one.open.iter().map(|open| (&one.partition, open)));
        let findings = hanging.map(|((topic, index), open)| {
            let offset = open.first_offset;
            let problem =
                format!("a transaction hangs in {topic}-{index}, and blocks read_committed at offset {offset}");
            let next_step =
                format!("Run `klamm txn abort --producer-id {} {} {index}`.", open.producer_id, argument(topic));
            let finding = Harm::Outage.finding("hanging_transactions", problem, next_step);
            Located { finding: finding.at("transactions").failing(), partition: Some((topic.clone(), *index)) }
        });
        Ok(findings.collect())
    }
}

fn count(ranges: &[Range<Offset>]) -> i64 {
    ranges.iter().map(|offsets| offsets.end.0 - offsets.start.0).sum()
}

fn damage(damaged: DamagedPartition) -> Located {
    let advice = match damaged.absent.first() {
        _ if damaged.has_good_copy => format!(
            "Wait until broker {} has repaired its replicas from good ones, and check its disk.",
            damaged.broker
        ),
        _ if damaged.successor.is_some() => {
            "Run `klamm cluster elect`, which continues from an intact replica. The damaged one is set aside.".into()
        }
        Some(id) => {
            format!("Broker {id} may have a good copy. If it does not return, run `klamm cluster skip-damage --force`.")
        }
        None => "Run `klamm cluster skip-damage`. It gives up the damaged records that have no good copy.".into(),
    };
    let finding = Harm::Risk.finding("damaged_replicas", damaged.to_string(), advice);
    Located {
        finding: finding.at(format!("topics/{}", damaged.partition.0)).failing(),
        partition: Some(damaged.partition),
    }
}
