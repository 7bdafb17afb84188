//! The faults of nodes, links, disks and clocks. Each one lasts for a random time, and is then repaired.
//!
//! There are four known reasons why a librdkafka 2.16 consumer can start below an acknowledged commit:
//!
//! 1. **Truncated commit.** A preferred leader election replaces the coordinator while a commit waits for replication.
//!    The old coordinator becomes a follower and truncates the commit from `__consumer_offsets`. Other records then
//!    move its high watermark past the commit's offset. If it has not unloaded its groups yet, it acknowledges the lost
//!    commit.
//! 2. **Timed-out commit.** A commit times out at a slow coordinator, and the client sends a newer one on a new
//!    connection. The coordinator stores the older commit last.
//! 3. **Former leader.** A broker is cut off from the other nodes and replaced as the leader. It returns
//!    OFFSET_OUT_OF_RANGE, because the committed offset is beyond the end of its log. This was seen with `assign`, not
//!    with `subscribe`.
//! 4. **Former coordinator.** A broker is cut off and replaced as the coordinator. It still returns the last commit
//!    that it has.
//!
//! Apache Kafka 4.3.0 has the first, so `migration.rs` can fail with it; 4.4.0 has the others. In Klamm, the first
//! cannot occur, the second was not seen, and the last two occur only without leases.

use std::thread::sleep;
use std::time::Duration;

use rustix::process::Signal;

use crate::failover::cluster::{Cluster, SESSION_TIMEOUT, quorum};
use crate::failover::nodes::{Node, Program, klamm};
use crate::support::random::Random;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Kill,
    Stop,
    Freeze,
    CutOff,
    CutOneWay,
    SlowLink,
    SlowDisk,
    PowerCut,
    FullDisk,
    FailingDisk,
    LostDisk,
    ClockJump,
    /// A voter is removed and added again. The active controller is killed during one of both changes.
    ChangeOfVoters,
    PowerCutOfAll,
    PowerCutOfAllAndLostDisk,
}

use Fault::*;

/// Faults for any cluster.
pub const OF_PROCESSES: [Fault; 7] = [Kill, Stop, Freeze, CutOff, CutOneWay, SlowLink, SlowDisk];
/// Faults that need machines, and Klamm's controllers.
pub const OF_MACHINES: [Fault; 6] = [PowerCut, FullDisk, FailingDisk, LostDisk, ClockJump, ChangeOfVoters];

pub fn inject(fault: Fault, cluster: &mut Cluster, random: &mut Random) {
    let is_for_all = OF_PROCESSES.contains(&fault) || fault == PowerCut;
    let hosts = cluster.nodes.iter().filter(|node| is_for_all || node.program == Program::Klamm);
    let hosts: Vec<u8> = hosts.map(|node| node.host).collect();
    let (active, any) = (cluster.active_controller(), *random.pick(&hosts));
    let host = if random.one_in(4) { active } else { any };
    let other = *random.pick(&hosts.iter().copied().filter(|other| *other != host).collect::<Vec<_>>());
    // Half of the pauses are longer than the session timeout.
    let pause = random.milliseconds(2 * SESSION_TIMEOUT.as_millis() as u64);
    println!("{fault:?}: node {host}, other {other}, active controller {active}, {pause:?}");
    let node = cluster.node(host);
    match fault {
        Kill => while_down(node, pause, Node::kill),
        Stop => while_down(node, pause, Node::stop),
        PowerCut => while_down(node, pause, Node::cut_power),
        LostDisk => while_down(node, pause, Node::lose_disk),
        SlowDisk => node.write_slowly(pause, Duration::from_millis(20)),
        Freeze => {
            node.signal(Signal::STOP);
            sleep(pause);
            node.signal(Signal::CONT);
        }
        FullDisk => {
            node.disk().fill();
            sleep(pause);
            node.disk().free();
        }
        FailingDisk => {
            node.disk().fail();
            sleep(pause);
            while_down(node, Duration::ZERO, Node::cut_power);
        }
        ClockJump => {
            node.set_clock(*random.pick(&[-1800, -30, 30, 3600, 30 * 86_400]));
            sleep(pause);
            node.set_clock(0);
        }
        CutOff | CutOneWay | SlowLink => {
            match fault {
                CutOff => cluster.network.cut_off(host),
                CutOneWay => cluster.network.cut(host, other),
                _ => cluster.network.slow_down(host, 1),
            }
            sleep(pause);
            cluster.network.heal();
        }
        ChangeOfVoters => {
            let is_removal_killed = random.one_in(2);
            for is_removal in [true, false] {
                let kill_after = (is_removal == is_removal_killed).then(|| random.milliseconds(80));
                change_voter(cluster, (host, other), if is_removal { 2 } else { 3 }, kill_after);
            }
        }
        PowerCutOfAll | PowerCutOfAllAndLostDisk => {
            cluster.nodes.iter().for_each(|node| node.signal(Signal::KILL));
            cluster.nodes.iter_mut().for_each(Node::cut_power);
            if fault == PowerCutOfAllAndLostDisk {
                cluster.node(host).replace_disk();
            }
            cluster.nodes.iter_mut().for_each(Node::start);
        }
    }
}

fn while_down(node: &mut Node, pause: Duration, end: fn(&mut Node)) {
    end(node);
    sleep(pause);
    node.start();
}

/// Removes or adds `host` through `broker`, until there are so many voters.
fn change_voter(cluster: &mut Cluster, (host, broker): (u8, u8), voters: usize, kill_after: Option<Duration>) {
    let command = if voters == 2 { "remove-controller" } else { "add-controller" };
    let change = || klamm(broker, &["cluster", command, &host.to_string()]);
    if let Some(time) = kill_after {
        let active = cluster.active_controller();
        std::thread::scope(|scope| {
            scope.spawn(change);
            sleep(time);
            cluster.node(active).kill_and_restart();
        });
    }
    cluster.wait_until(command, |_| {
        change();
        quorum(broker).is_some_and(|quorum| quorum.current_voters.len() == voters)
    });
}
