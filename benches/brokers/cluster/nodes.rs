//! Starts three combined nodes with default settings: of Klamm, of Apache Kafka, or of the minimal cluster.

use crate::Result;
use crate::admin::Admin;
use crate::minimal::{self, MINIMAL};
use crate::peer::{self, Peer, Recipe};
use crate::recipes::{self, EARLIER, KAFKA, KLAMM, ONE_MACHINE, Role};
use crate::rows::Bench;
use kafka_protocol::messages::MetadataRequest;
use std::path::Path;
use std::time::{Duration, Instant};

pub const NODES: usize = 3;

const JOIN_WITHIN: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(10);

/// Starts a cluster of each kind, and returns its node 1. Apache Kafka needs its jars.
pub fn start_all(bench: &Bench) -> Result<Vec<Peer>> {
    let folder = |name: &str| bench.root().join(format!("cluster-{name}"));
    let mut all = vec![
        start(bench, KLAMM, &folder(KLAMM))?,
        start(bench, ONE_MACHINE, &folder(ONE_MACHINE))?,
        minimal::start_cluster(&folder(MINIMAL))?,
    ];
    if bench.earlier.is_some() {
        all.push(start(bench, EARLIER, &folder(EARLIER))?);
    }
    if bench.jars().is_ok() {
        all.push(start(bench, KAFKA, &folder(KAFKA))?);
    }
    Ok(all)
}

/// Starts a new cluster of [`KLAMM`], [`ONE_MACHINE`], [`EARLIER`] or [`KAFKA`] in `folder`, and returns its node 1.
pub fn start(bench: &Bench, name: &str, folder: &Path) -> Result<Peer> {
    let ports = (0..NODES).map(|_| peer::free_port()).collect::<Result<Vec<_>>>()?;
    let mut nodes = Vec::new();
    for id in 1..=NODES {
        let role = Role::Node { id, controller_ports: &ports };
        let Recipe { command, .. } = match name {
            KAFKA => recipes::kafka(&bench.jars()?, role),
            EARLIER => {
                recipes::on_own_machine(recipes::klamm(bench.earlier.as_ref().ok_or("it needs --earlier")?, role))
            }
            ONE_MACHINE => recipes::klamm(bench.binary(), role),
            _ => recipes::on_own_machine(recipes::klamm(bench.binary(), role)),
        };
        let data = folder.join(format!("node-{id}"));
        std::fs::create_dir_all(&data)?;
        nodes.push(Peer::spawn(&Recipe { name: name.into(), command }, &data, peer::free_port()?)?);
    }
    for node in &mut nodes {
        wait_for_brokers(&mut node.wait_until_ready(PAUSE)?)?;
    }
    let mut first = nodes.remove(0);
    first.others = nodes;
    Ok(first)
}

fn wait_for_brokers(admin: &mut Admin) -> Result<()> {
    let deadline = Instant::now() + JOIN_WITHIN;
    while admin.call(&MetadataRequest::default().with_topics(Some(Vec::new())), 8)?.brokers.len() < NODES {
        if Instant::now() > deadline {
            return Err(format!("the cluster does not have {NODES} brokers").into());
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}
