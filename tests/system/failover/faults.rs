//! The faults of nodes, links, disks and clocks. Each one lasts for a random time, and is then repaired.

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
