//! `klamm backup`: copies a data directory, even while a broker is using it.
//!
//! Invariants:
//! * the exit code is 0 only if the copy is complete, was synced to disk, and passes the checks of `klamm log verify`; otherwise it is 1;
//! * damage does not stop the copy, whose other records may be the only ones left;
//! * the command does not change the source, and sends no request. It may check whether other brokers accept connections.

use super::{FAILED, fail};
use crate::client::address;
use crate::kraft::rebuild::read_copy;
use crate::storage::{
    self, Backup, BackupTransactions, ClusterAccess, NodeMetadata, Verifier, VerifierEvent, VerifierSummary,
};
use crate::types::text::counted;
use crate::types::{BrokerId, ClusterId, OFFSETS_TOPIC, PartitionIndex, TRANSACTIONS_TOPIC, TopicId, TopicPartition};
use clap::Args;
use std::collections::BTreeSet;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::{Duration, SystemTime};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Args, Clone, Debug, PartialEq, Eq)]
#[command(
    after_help = "The command checks the copy as `klamm log verify` does. If it finds damage, the copy stays, and the exit
code is 1."
)]
pub(super) struct Arguments {
    /// Data directory of a Klamm broker, which may be running.
    directory: PathBuf,
    /// Directory for the copy, which must be empty or not exist.
    target: PathBuf,
    /// Accept a copy that may have only a part of a transaction. The broker then pauses none, and a restore does not compare the
    /// copy with those of other nodes.
    #[arg(long)]
    force: bool,
}

/// Copies the directory, checks the copy, and prints a summary.
pub(super) fn run(Arguments { directory, target, force }: &Arguments) -> ExitCode {
    let guarantee = if *force {
        BackupTransactions::MayBeSplit
    } else {
        BackupTransactions::Whole(ClusterAccess { read_metadata, find_listener })
    };
    match storage::back_up(directory, target, SystemTime::now(), guarantee) {
        Err(error) => fail(FAILED, error),
        Ok(Backup { cluster_id, node_id, partitions, bytes, warning }) => {
            if let Some(warning) = warning {
                eprintln!("klamm: warning: {warning}");
            }
            match verify(target) {
                Ok(0) => {}
                Ok(problems) => return fail(FAILED, explain_damage(target, problems)),
                Err(error) => {
                    return fail(FAILED, format!("could not check the copy: {error}. Keep your earlier backups"));
                }
            }
            println!(
                "{} is a backup of {}: node {node_id} of cluster {cluster_id}, {partitions} partitions, {bytes} bytes",
                target.display(),
                directory.display()
            );
            ExitCode::SUCCESS
        }
    }
}

/// Prints the problems of the finished copy, and returns their number.
///
/// The kernel has copied the batches, so this process has not seen them yet. Checking them afterwards also keeps the pause of the
/// broker's transactions short, and needs no exceptions for files that change meanwhile.
fn verify(copy: &Path) -> Result<u64, storage::Error> {
    let verifier = Verifier::open(copy)?;
    let of_directory = print_problems(|on_event| verifier.verify_directory(on_event));
    let of_partitions =
        verifier.partitions().map(|partition| print_problems(|on_event| verifier.verify(partition, on_event)));
    Ok(of_directory + of_partitions.sum::<u64>())
}

/// Runs one check, and prints its findings if one is a problem. Notes alone are normal in the copy of a running broker.
fn print_problems(check: impl FnOnce(&mut dyn FnMut(VerifierEvent<'_>)) -> VerifierSummary) -> u64 {
    let mut findings = Vec::new();
    let summary = check(&mut |event| {
        if let VerifierEvent::Found(finding) = event {
            findings.push(finding.to_string());
        }
    });
    if summary.problems > 0 {
        findings.iter().for_each(|finding| eprintln!("klamm: {finding}"));
    }
    summary.problems
}

fn explain_damage(copy: &Path, problems: u64) -> String {
    format!(
        "{} has all files, but is damaged: its check found {}. Keep your earlier backups. The original is probably damaged too: \
         see \"Damage\" in docs/operations/backup.md",
        copy.display(),
        counted(problems, "problem")
    )
}

fn read_metadata(log: &Path, cluster_id: ClusterId, node: BrokerId) -> Result<NodeMetadata, storage::Error> {
    let image = read_copy(log, cluster_id)?;
    let others = image.brokers.values().filter(|broker| broker.id != node);
    let partitions = image.topics().flat_map(|topic| &topic.partitions);
    let used_brokers: BTreeSet<BrokerId> =
        partitions.flat_map(|partition| partition.replicas.iter().copied()).collect();
    let mut metadata = NodeMetadata {
        incarnation: image.brokers.get(&node).map(|broker| TopicId(broker.incarnation)),
        topic_ids: image.topics().map(|topic| topic.id).collect(),
        last_restore: image.last_restore(),
        has_unfenced_broker: image.brokers.values().any(|broker| !broker.fenced),
        other_brokers: others.flat_map(|broker| &broker.endpoints).map(|one| address(&one.host, one.port)).collect(),
        has_transactions: image.topic(TRANSACTIONS_TOPIC).is_some(),
        has_groups: image.topic(OFFSETS_TOPIC).is_some(),
        ..NodeMetadata::default()
    };
    for topic in image.topics() {
        for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            metadata.changes += i64::from(partition.partition_epoch.0);
            let own = Some(node).filter(|node| metadata.incarnation.is_some() && !partition.isr.contains(node));
            if let Some(broker) =
                own.or_else(|| used_brokers.iter().copied().find(|id| !partition.replicas.contains(id)))
            {
                metadata
                    .missing_replica
                    .get_or_insert_with(|| (broker, TopicPartition { topic: topic.name.clone(), partition: index }));
            }
        }
    }
    Ok(metadata)
}

/// Uses a thread for each address, because resolving a name has no timeout.
fn find_listener(addresses: &[String]) -> Option<String> {
    let (sender, found) = mpsc::channel();
    for (address, sender) in addresses.iter().cloned().zip(std::iter::repeat(sender)) {
        std::thread::spawn(move || TcpStream::connect(&address).is_ok() && sender.send(address).is_ok());
    }
    found.recv_timeout(CONNECT_TIMEOUT).ok()
}
