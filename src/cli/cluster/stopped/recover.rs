//! `klamm cluster recover`: continues a cluster or a single broker from one node, which becomes the only voter.
//!
//! The metadata is that of the node, of a backup, or else derived from the directories of the partitions.

use super::{NodeOptions, Others, StoppedNode, refusal};
use crate::Failure;
use crate::kraft::quorum::{Found, History, Losses, Quorum, Recovery};
use crate::kraft::rebuild::{KEEPS_ALL, NOBODY, Rebuilt, read_copy, rebuild};
use crate::runtime::Clock;
use crate::storage::{DataDirectory, QuorumStateFile};
use crate::types::text::plural;
use crate::types::text::quoted;
use crate::types::{BrokerId, ClusterId, METADATA_FOLDER};
use clap::Args;
use klamm_protocol::metadata::ClusterImage;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// How many items of each kind the preview names.
const LISTED_MAX: usize = 20;

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    #[command(flatten)]
    node: NodeOptions,
    /// Take the metadata log from this backup of the node, or data directory of a broker, and keep the partitions.
    #[arg(long, value_name = "DIRECTORY")]
    from: Option<PathBuf>,
}

pub async fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let mut node = StoppedNode::open(&arguments.node)?;
    if node.is_only_broker() {
        return Err(refusal("this is not the data directory of a controller. Run the command on one"));
    }
    if let Ok(Found::Log(Some((cluster_id, id)))) = Quorum::find(&node.folder)
        && id == node.id
        && node.directory.is_empty_beside_metadata().map_err(refusal)?
    {
        return accept_empty_directory(&mut node, &cluster_id).map(|()| ExitCode::SUCCESS);
    }
    let backup = arguments.from.as_ref().map(|backup| backup.join(METADATA_FOLDER));
    let log = node.read_log(backup.as_ref().unwrap_or(&node.folder))?;
    let others = node.find_others(log.as_ref()).await?;
    check_others(&node, &log.as_ref().map(Recovery::history).unwrap_or_default(), &others)?;
    let brokers_copy = backup.as_ref().filter(|copy| matches!(Quorum::find(copy), Ok(Found::ClusterLog)));
    let copied_id = brokers_copy.map(|copy| cluster_of_copy(&node, copy)).transpose()?.flatten();
    if node.directory.cluster_id().or(copied_id.as_ref()).is_none()
        && (matches!(Quorum::find(&node.folder), Ok(Found::Log(_)))
            || node.directory.partitions().map_err(refusal)?.is_empty())
    {
        return Err(refusal(
            "meta.properties is missing or damaged. If this is not the node's data directory, name that with --data-dir. If its disk \
             is lost, name the data directory of a separate broker with --from. Otherwise, start the node once, which restores the file",
        ));
    }
    let cluster_id = node
        .directory
        .cluster_id()
        .or(copied_id.as_ref())
        .or(node.config.cluster_id.as_ref())
        .cloned()
        .unwrap_or_else(ClusterId::random);
    let has_others = log.as_ref().is_some_and(|log| log.image().brokers.len() > 1) || node.controllers().len() > 1;
    let is_done = match (log, &backup) {
        (Some(log), _) => continue_log(&node, log, backup.as_deref(), &others)?,
        (None, None) => rebuild_log(&node, cluster_id, &others)?,
        (None, Some(copy)) if brokers_copy.is_some() => continue_copy(&mut node, copy, cluster_id)?,
        (None, Some(backup)) => return Err(refusal(format!("{} is missing or damaged", backup.display()))),
    };
    if is_done && has_others {
        println!(
            "node {} is the only voter. Start it, and then the other nodes, one after the other. A node that cannot join names its next \
             command. Then run `klamm cluster health`",
            node.id
        );
    } else if is_done {
        println!("node {} is recovered. Start it, and run `klamm cluster health`", node.id);
    }
    Ok(ExitCode::SUCCESS)
}

fn accept_empty_directory(node: &mut StoppedNode<'_>, cluster_id: &ClusterId) -> Result<(), Failure> {
    let preview =
        "The data directory is empty. This keeps the topics, and gives up the node's records; their number is unknown.";
    if node.options.confirmation.confirm(preview, "Are its records lost for good?")? {
        node.directory.format(cluster_id).map_err(refusal)?;
        println!("node {} is recovered. Start it, and run `klamm cluster health`", node.id);
    }
    Ok(())
}

fn check_others(node: &StoppedNode<'_>, own: &History, others: &Others) -> Result<(), Failure> {
    let related = || others.running.iter().filter(|other| !other.history.was_founded_apart(own));
    if let Some(other) = related().find(|other| other.has_leader) {
        return Err(refusal(format!(
            "the cluster needs no recovery: node {} belongs to a majority with an active controller. Start this node. If it cannot join, \
             run {}",
            other.id,
            node.command("rejoin")
        )));
    }
    match related().max_by_key(|other| other.history.last).filter(|other| other.history.last > own.last) {
        Some(other) => Err(refusal(format!(
            "node {} has newer metadata. Stop it, and run `klamm cluster recover` there",
            other.id
        ))),
        None => Ok(()),
    }
}

fn continue_log(
    node: &StoppedNode<'_>,
    log: Recovery,
    backup: Option<&Path>,
    others: &Others,
) -> Result<bool, Failure> {
    let Losses { log_end, without_replica, behind, other_brokers } = log.losses();
    let mut lines = vec![format!(
        "This continues from offset {log_end} of the metadata log, with node {} as the only voter.",
        node.id
    )];
    lines.extend(list("It removes these voters", &log.other_voters()));
    let is_outdated = backup.is_some() || node.directory.is_ahead_of(log.image().position);
    lines.push("Later changes of topics, settings, ACLs and users are lost; their number is unknown.".into());
    if is_outdated {
        lines.extend(suspended_settings(log.image()));
    } else {
        lines.push("The retention settings in this log apply to all replicas.".into());
    }
    lines.extend(unknown(others));
    lines.push("No record is deleted. Each partition waits for all brokers, and continues from its best copy.".into());
    lines.extend(list("Partitions that only the removed nodes have", &without_replica));
    lines.extend(list("Partitions that were in sync only there", &behind));
    lines.extend(list("Brokers that stop if they have newer metadata", &other_brokers));
    if !node.options.confirmation.confirm(&lines.join("\n"), "Is all newer metadata lost for good?")? {
        return Ok(false);
    }
    match backup {
        Some(backup) => install(
            node,
            &node.directory.prepare_metadata(Some(backup)).map_err(refusal)?,
            log.image().cluster_id.clone(),
            Some(&node.directory),
        )?,
        None if is_outdated => apply_outdated(node, log, Some(&node.directory))?,
        None => log.apply(Clock::system().now()).map_err(refusal)?,
    }
    Ok(true)
}

/// The cluster of a broker's metadata log, if this node can continue it.
fn cluster_of_copy(node: &StoppedNode<'_>, folder: &Path) -> Result<Option<ClusterId>, Failure> {
    let owner = QuorumStateFile::read(folder).map_err(refusal)?.and_then(|state| state.klamm);
    match (node.directory.cluster_id(), owner.map(|owner| owner.cluster_id)) {
        (Some(own), Some(other)) if *own != other => Err(refusal(format!(
            "the broker belongs to cluster {other}, and this node to {own}. If it has founded that after the loss of its disk, repeat the \
             command with an empty data directory"
        ))),
        (None, _) if node.options.node_id.is_none() && node.options.config.is_none() => {
            Err(refusal("the data directory has no node ID. Add the controller's --node-id or --config"))
        }
        (_, other) => Ok(other),
    }
}

fn continue_copy(node: &mut StoppedNode<'_>, folder: &Path, cluster_id: ClusterId) -> Result<bool, Failure> {
    let image = read_copy(folder, cluster_id).map_err(refusal)?;
    let heading = format!(
        "This continues from offset {} of the broker's metadata; later changes are unknown.",
        image.position.offset
    );
    let lines = Vec::from_iter(std::iter::once(heading).chain(suspended_settings(&image)));
    if !node.options.confirmation.confirm(&lines.join("\n"), "Is all newer metadata lost for good?")? {
        return Ok(false);
    }
    if node.directory.cluster_id().is_none() {
        node.directory.format(&image.cluster_id).map_err(refusal)?;
    }
    install_image(node, &image).map(|()| true)
}

fn rebuild_log(node: &StoppedNode<'_>, cluster_id: ClusterId, others: &Others) -> Result<bool, Failure> {
    if node.directory.was_in_cluster() && node.controllers().is_empty() && !node.options.force {
        return Err(refusal(
            "this node belongs to a cluster, and has no usable metadata log. Add its --config or --controllers",
        ));
    }
    if !others.silent.is_empty() && !node.options.force {
        return Err(refusal(format!(
            "this node has no usable metadata log, and that of {} is unknown. Start those nodes, with empty data directories if theirs \
             are lost, and repeat this command. Or take the log from a backup of this node, with --from",
            others.silent.join(" and ")
        )));
    }
    let controllers = node.controllers();
    let voters = controllers.iter().filter_map(|one| one.split_once('@')?.0.parse().ok().map(BrokerId));
    let brokers = Vec::from_iter(BTreeSet::from_iter(voters.chain([node.id])));
    let Rebuilt { image, compacted, missing } = rebuild(&node.directory, cluster_id, &brokers).map_err(refusal)?;
    let mut lines = vec![
        "The metadata log is missing or damaged. If you have a backup of this node, name it with --from.".into(),
        format!("This rebuilds {} from their directories, with all records and committed offsets. It cannot restore:", plural(image.topics().len(), "topic")),
        "* the settings of topics. They keep all records until you set retention.ms, retention.bytes and cleanup.policy".into(),
        format!("* ACLs. With an authorizer, only super users have access until you add some; those of {NOBODY} ensure that"),
        "* users, quotas, the settings of groups, dynamic broker settings, and the state of mirrors".into(),
    ];
    lines.extend(list("Topics that were compacted", &compacted));
    lines.extend(list("Partitions without a directory here", &missing));
    lines.extend(unknown(others));
    if !node.options.confirmation.confirm(&lines.join("\n"), "Rebuild the metadata?")? {
        return Ok(false);
    }
    install_image(node, &image).map(|()| true)
}

fn install_image(node: &StoppedNode<'_>, image: &ClusterImage) -> Result<(), Failure> {
    let new = node.directory.prepare_metadata(None).map_err(refusal)?;
    Quorum::create(&new, &node.identity(image.cluster_id.clone()), image, image.position.epoch).map_err(refusal)?;
    install(node, &new, image.cluster_id.clone(), None)
}

/// Recovers a prepared log before it replaces the node's own, so that no start finds it with its old epochs.
fn install(
    node: &StoppedNode<'_>,
    prepared: &Path,
    cluster_id: ClusterId,
    newer: Option<&DataDirectory>,
) -> Result<(), Failure> {
    let log = Recovery::read(prepared, node.identity(cluster_id)).map_err(refusal)?;
    apply_outdated(node, log, newer)?;
    node.directory.replace_metadata(prepared).map_err(refusal)
}

fn apply_outdated(node: &StoppedNode<'_>, log: Recovery, newer: Option<&DataDirectory>) -> Result<(), Failure> {
    log.caught_up_with(newer).and_then(|log| log.apply(Clock::system().now())).map_err(refusal)?;
    node.directory.remove_metadata_positions().map_err(refusal)
}

fn suspended_settings(image: &ClusterImage) -> impl Iterator<Item = String> {
    let commands = image.topics().filter(|topic| !topic.name.is_internal()).filter_map(|topic| {
        let changed = KEEPS_ALL
            .iter()
            .filter_map(|(name, kept)| Some((name, topic.configs.get(*name).filter(|value| value != kept)?)));
        let settings: String = changed.map(|(name, value)| format!(" {name}={}", quoted(value))).collect();
        (!settings.is_empty()).then(|| format!("  klamm config set topic {}{settings}", topic.name))
    });
    let heading = "All topics keep all records until you set retention.ms, retention.bytes and cleanup.policy again. They had the \
                   defaults, except as follows. An empty value, as in retention.ms=, restores a default.";
    std::iter::once(heading.to_owned()).chain(commands)
}

fn unknown(others: &Others) -> Option<String> {
    list("Controllers that do not respond, so that their metadata is unknown", &others.silent)
}

fn list(heading: &str, items: &[impl Display]) -> Option<String> {
    let named: Vec<String> = items.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    match items.len() - named.len() {
        _ if items.is_empty() => None,
        0 => Some(format!("{heading}: {}.", named.join(", "))),
        more => Some(format!("{heading}: {} and {more} more.", named.join(", "))),
    }
}
