//! `klamm cluster rejoin`: sets the metadata log of a stopped node aside, so that it copies that of the running cluster.
//!
//! Invariants:
//! * a node does not give up newer metadata unless the cluster was recovered. Otherwise its ISRs and epochs would be outdated;
//! * records from a recovery that the cluster has not followed are set aside, because their epochs would win elections.

use super::{NodeOptions, StoppedNode, refusal};
use crate::Failure;
use crate::kraft::quorum::{History, Recovery, SKIPPED_EPOCHS};
use crate::storage::{FoundPartition, LogOrigin, QuorumStateFile, StoredMetadata};
use crate::types::LeaderEpoch;
use crate::types::text::quoted;
use std::process::ExitCode;

pub async fn run(options: &NodeOptions) -> Result<ExitCode, Failure> {
    let mut node = StoppedNode::open(options)?;
    let log = node.read_log(&node.folder)?;
    let others = node.find_others(log.as_ref()).await?;
    let own = log.as_ref().map(Recovery::history).unwrap_or_default();
    match others.running.iter().find(|other| other.has_leader) {
        Some(other) => check_history(&node, &own, &other.history)?,
        None if options.force => {}
        None => {
            return Err(refusal(
                "found no active controller to join. Start the controllers, or name them with --controllers. If most of \
                 them cannot start, stop one that can, and run `klamm cluster recover` there",
            ));
        }
    }
    let active = others.running.into_iter().find(|other| other.has_leader);
    let diverged = log.filter(|_| active.as_ref().is_none_or(|other| own.was_recovered_without(&other.history)));
    let preview = "This sets the node's metadata log aside. It keeps its partitions, and sets records aside that the cluster lacks.";
    if !options.confirmation.confirm(preview, "Join the running cluster?")? {
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(log) = diverged {
        node.directory
            .set_partitions_aside(|found, epoch| was_written_after_recovery(&log, found, epoch))
            .map_err(refusal)?;
    }
    if let Some(other) = active.filter(|_| node.directory.cluster_id().is_none()) {
        node.directory.format(&other.cluster).map_err(refusal)?;
    }
    node.directory.remove_metadata_positions().map_err(refusal)?;
    node.directory.prepare_metadata(None).and_then(|empty| node.directory.replace_metadata(&empty)).map_err(refusal)?;
    println!("Start node {}, and run `klamm cluster health`", node.id);
    Ok(ExitCode::SUCCESS)
}

fn check_history(node: &StoppedNode<'_>, own: &History, cluster: &History) -> Result<(), Failure> {
    if node.is_only_broker() {
        let origin =
            QuorumStateFile::read(&node.folder).ok().flatten().and_then(|state| state.klamm).map(|owner| owner.origin);
        let epoch = StoredMetadata::read(&node.folder).map_or(0, |stored| stored.end.epoch.0);
        let was_recovered =
            cluster.origin.iter().flat_map(|origin| &origin.recoveries).any(|point| point.next_epoch > epoch);
        let founded_at = |origin: &Option<LogOrigin>| origin.as_ref().map(|origin| origin.founded_at);
        let is_first = founded_at(&origin) < founded_at(&cluster.origin);
        let is_apart = cluster.was_founded_apart(&History { last: None, origin });
        if !was_recovered && is_apart && is_first && !node.options.force {
            return Err(refusal(format!(
                "the controllers have lost their metadata, and this broker has a copy. To give up its topics, users and ACLs, add --force. \
                 To keep them, stop the controllers. On one of them, with its --config or --data-dir and with access to this broker's \
                 metadata log, run `klamm cluster recover --from {}`",
                quoted(&node.folder.parent().unwrap_or(&node.folder).to_string_lossy())
            )));
        }
        if !was_recovered && !is_apart {
            return Err(refusal(
                "the controllers were not recovered since this broker has run. If their metadata is older, stop them, and run `klamm cluster \
                 recover` on one of them. Start them, and repeat this command",
            ));
        }
    } else if own.last > cluster.last
        && !own.was_founded_apart(cluster)
        && !own.was_recovered_without(cluster)
        && !cluster.was_recovered_without(own)
    {
        return Err(refusal(format!(
            "this node has newer metadata than the cluster. Stop all nodes, and run {}",
            node.command("recover")
        )));
    }
    Ok(())
}

/// No other log competes with an only replica.
fn was_written_after_recovery(log: &Recovery, found: &FoundPartition, last_epoch: LeaderEpoch) -> bool {
    let name = &found.topic_partition;
    let partition = log.image().topic(name.topic.as_str()).and_then(|topic| topic.partition(name.partition));
    partition.is_some_and(|one| {
        one.replicas.len() > 1 && last_epoch.0 > (one.leader_epoch.0 - SKIPPED_EPOCHS).max(SKIPPED_EPOCHS)
    })
}
