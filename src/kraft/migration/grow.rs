//! Makes a single broker the first of a cluster: its metadata moves to new controllers of Apache Kafka, and it keeps its directory.
//!
//! Invariants:
//! * nothing changes before all checks have passed;
//! * the directory remains that of a single broker until every controller has the metadata, so a failed attempt can be repeated with
//!   newly formatted controllers;
//! * all initial controllers get the same metadata, because any of them may begin the log.

use super::release::inspect;
use super::{Error, Released, encode};
use crate::membership::unsupported_features_error;
use crate::metadata::Replay;
use crate::runtime::Clock;
use crate::storage::{NewController, StoppedDirectory};
use crate::types::{BrokerEpoch, BrokerId};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const AGAIN: &str = "empty its directory, and format it again";
/// The broker's registration before its first one.
const EPOCH: BrokerEpoch = BrokerEpoch(0);

/// Checks whether the controllers with these directories can get the metadata. Changes nothing.
///
/// # Errors
/// A check has failed.
pub fn plan_growth(path: &Path, controllers: &[PathBuf], clock: &Clock) -> Result<Released, Error> {
    Ok(plan(&StoppedDirectory::open(path)?, controllers, clock)?.0)
}

/// Gives the metadata of a single broker to controllers that have never started.
///
/// # Errors
/// A check or a write has failed.
pub fn grow(path: &Path, controllers: &[PathBuf], clock: &Clock) -> Result<Released, Error> {
    let directory = StoppedDirectory::open(path)?;
    let (released, beginnings) = plan(&directory, controllers, clock)?;
    for (controller, beginning) in beginnings {
        controller.begin_with(&beginning)?;
    }
    directory.leave_metadata(EPOCH)?;
    Ok(released)
}

/// Controllers, and the snapshot with which each one begins.
type Beginnings = Vec<(NewController, Vec<u8>)>;

fn plan(directory: &StoppedDirectory, controllers: &[PathBuf], clock: &Clock) -> Result<(Released, Beginnings), Error> {
    let (image, released) = inspect(directory)?;
    let image = image.ok_or_else(|| Error::Unservable(vec!["its cluster has controllers already".into()]))?;
    let controllers = controllers.iter().map(|path| NewController::open(path)).collect::<Result<Vec<_>, _>>()?;
    let (broker, directory_id) = ((directory.node_id(), EPOCH), directory.directory_id());
    let (mut refused, mut beginnings) = (Vec::new(), Vec::new());
    let given: BTreeSet<_> = controllers.iter().map(NewController::node_id).collect();
    for controller in controllers {
        refused.extend(obstacles(directory, &controller, &given)?);
        match encode::grown(controller.beginning(), &image, broker, directory_id, clock.now()) {
            Some(beginning) => beginnings.push((controller, beginning)),
            None => refused.push(format!("controller {} has no whole snapshot: {AGAIN}", controller.node_id())),
        }
    }
    if !refused.is_empty() {
        return Err(Error::Unservable(refused));
    }
    Ok((released, beginnings))
}

/// Why a controller cannot take the metadata together with the others.
fn obstacles(
    directory: &StoppedDirectory,
    controller: &NewController,
    given: &BTreeSet<BrokerId>,
) -> Result<Vec<String>, Error> {
    let read = |snapshot| {
        let mut replay = Replay::new(controller.cluster_id().clone());
        replay.batches(snapshot).map(|()| replay)
    };
    let (quorum, new, id) = (read(controller.quorum())?, read(controller.beginning())?, controller.node_id());
    let (ours, theirs) = (directory.cluster_id(), controller.cluster_id());
    let mut found = Vec::new();
    if ours != theirs {
        found.push(format!("controller {id} was formatted for cluster {theirs}: {AGAIN}, with --cluster-id {ours}"));
    }
    if id == directory.node_id() {
        found.push(format!("controller {id} has the broker's own node.id: give it another one, and format it again"));
    }
    if !quorum.voters().contains(&id) {
        found.push(format!(
            "node {id} was not formatted as a first controller: {AGAIN}, with process.roles=controller and --standalone"
        ));
    }
    let others = quorum.voters().iter().filter(|voter| !given.contains(voter));
    found.extend(others.map(|other| {
        format!("controller {other}, which node {id} was formatted with, must be given the metadata at the same time")
    }));
    if unsupported_features_error(new.image()).is_some() {
        found.push(format!(
            "controller {id} was formatted with features that Klamm does not have: {AGAIN}, with --release-version 4.4"
        ));
    }
    if !new.image().brokers.is_empty() {
        found.push(format!("controller {id} was given metadata already: {AGAIN}"));
    }
    Ok(found)
}
