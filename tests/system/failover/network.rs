//! Simulated hosts: network namespaces connected by a bridge, whose links can lose packets or be slow.
//!
//! * Requires root and `ip` (iproute2). Dropping the value removes the hosts.
//! * A thread that enters a host cannot leave it, and neither can the threads and processes that it starts.

use std::fs::File;
use std::os::fd::AsFd;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::external::require;
use crate::support::cluster::{Place, under};
use crate::support::process::works;

/// A MAC address that no host has. Packets sent there are lost.
const NOWHERE: &str = "02:00:00:00:00:01";

pub struct Network {
    name: String,
    hosts: Vec<u8>,
}

impl Network {
    /// Creates a network with these hosts.
    pub fn build(hosts: &[u8]) -> Network {
        static BUILT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("klamm-{}.{}", std::process::id(), BUILT.fetch_add(1, Relaxed));
        crate::require_root();
        require("ip", "iproute2");
        assert!(
            works("ip", &["netns", "add", &name]),
            "could not create a network namespace; a container needs --privileged"
        );
        let network = Network { name, hosts: hosts.to_vec() };
        let hub = &network.name;
        ip(&["-n", hub, "link", "add", "hub", "type", "bridge"]);
        ip(&["-n", hub, "link", "set", "hub", "up"]);
        for host in hosts {
            let (namespace, port) = (network.namespace(*host), format!("port{host}"));
            ip(&["netns", "add", &namespace]);
            ip(&["-n", hub, "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace]);
            ip(&["-n", hub, "link", "set", &port, "master", "hub", "up"]);
            ip(&["-n", &namespace, "address", "add", &format!("{}/24", address(*host)), "dev", "eth0"]);
            ip(&["-n", &namespace, "link", "set", "eth0", "up"]);
            ip(&["-n", &namespace, "link", "set", "lo", "up"]);
        }
        network
    }

    fn namespace(&self, host: u8) -> String {
        format!("{}-{host}", self.name)
    }

    /// Moves this thread to a host.
    pub fn enter(&self, host: u8) {
        let namespace = File::open(format!("/run/netns/{}", self.namespace(host))).expect("the host exists");
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
            .expect("root can enter a namespace");
    }

    /// The same command, run on a host.
    pub fn on(&self, host: u8, command: &Command) -> Command {
        under(self.wrapper(host), command)
    }

    /// A command that runs its further arguments on a host.
    pub fn wrapper(&self, host: u8) -> Command {
        let mut there = Command::new("nsenter");
        // `ip netns exec` would copy all mounts, so that no disk could be mounted again.
        there.arg(format!("--net=/run/netns/{}", self.namespace(host)));
        there
    }

    /// Drops packets from `from` to `to`.
    pub fn cut(&self, from: u8, to: u8) {
        let namespace = self.namespace(from);
        ip(&["-n", &namespace, "neigh", "replace", &address(to), "lladdr", NOWHERE, "nud", "permanent", "dev", "eth0"]);
    }

    /// Drops all packets between `host` and the others.
    pub fn cut_off(&self, host: u8) {
        for other in self.hosts.iter().filter(|other| **other != host) {
            self.cut(host, *other);
            self.cut(*other, host);
        }
    }

    /// Limits what `host` sends to this rate.
    pub fn slow_down(&self, host: u8, megabits: u8) {
        let rate = format!("{megabits}mbit");
        let limit =
            ["qdisc", "replace", "dev", "eth0", "root", "tbf", "rate", &rate, "burst", "32kbit", "latency", "200ms"];
        run("tc", &[&["-n", &self.namespace(host)], &limit[..]].concat());
    }

    /// Drops what arrives at this port of `host`, until [`Network::remove_filters`].
    pub fn block_port(&self, host: u8, port: u16) {
        self.filter(host, &format!("tcp dport {port}"));
    }

    /// Drops this share of the packets that arrive from other hosts, until [`Network::remove_filters`].
    pub fn lose_packets(&self, percent: u8) {
        for host in &self.hosts {
            self.filter(*host, &format!("iifname eth0 numgen random mod 100 < {percent}"));
        }
    }

    fn filter(&self, host: u8, condition: &str) {
        require("nft", "nftables");
        let table =
            format!("table ip faults {{ chain input {{ type filter hook input priority 0; {condition} drop; }}; }}");
        self.run_on(host, &["nft", &table]);
    }

    pub fn remove_filters(&self) {
        self.hosts.iter().for_each(|host| self.run_on(*host, &["nft", "flush ruleset"]));
    }

    /// Resets all TCP connections between `host` and `other`.
    pub fn reset_connections(&self, host: u8, other: u8) {
        self.run_on(host, &["ss", "--kill", "--tcp", "dst", &address(other)]);
    }

    #[track_caller]
    fn run_on(&self, host: u8, command: &[&str]) {
        let output = self.wrapper(host).args(command).output().expect("nsenter can be run");
        assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Restores all links.
    pub fn heal(&self) {
        for host in &self.hosts {
            let namespace = self.namespace(*host);
            ip(&["-n", &namespace, "neigh", "flush", "dev", "eth0", "nud", "permanent"]);
            // Fails if there is no limit, which is fine.
            works("tc", &["-n", &namespace, "qdisc", "del", "dev", "eth0", "root"]);
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for host in &self.hosts {
            works("ip", &["netns", "delete", &self.namespace(*host)]);
        }
        works("ip", &["netns", "delete", &self.name]);
    }
}

pub fn address(host: u8) -> String {
    format!("10.77.0.{host}")
}

/// The place of the node on this host.
pub fn place(host: u8) -> Place {
    Place::on_host(&address(host))
}

fn ip(arguments: &[&str]) {
    run("ip", arguments);
}

#[track_caller]
fn run(program: &str, arguments: &[&str]) {
    let status = Command::new(program).args(arguments).status().expect("the program can be run");
    assert!(status.success(), "{program} {arguments:?}");
}
