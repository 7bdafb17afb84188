//! What happens to nodes on an ordinary day.

use std::process::Command;
use std::time::Duration;

use super::clients::Clients;
use super::site::Site;
use crate::slow_disk::SlowDisk;
use crate::support::broker::Broker;
use crate::support::process::run;
use crate::support::random::Random;

/// Ways to put a directory elsewhere. Each leaves `new` beside `data`.
const COPIES: [&str; 3] = ["cp -a data new", "cp -r data new", "mkdir new && tar -C data -c . | tar -C new -x"];

#[derive(Clone, Copy, Debug)]
pub enum Event {
    Restart(Nodes),
    Kill(Nodes),
    /// All nodes are killed, and their files get another owner, as from Kubernetes' `fsGroup`. In a cluster, one returns late.
    Chown,
    /// The node at this place is stopped until new consumers have started.
    Maintenance(usize),
    /// After a clean stop, the data directory is replaced by a copy from this command.
    Move(Nodes, &'static str),
    /// Each sync takes this many milliseconds longer, until all clients have made progress.
    SlowDisks(Nodes, u64),
}

#[derive(Clone, Copy, Debug)]
pub enum Nodes {
    One(usize),
    All,
}

impl Event {
    /// Each kind occurs once before any is repeated.
    pub fn plan(site: &Site, count: usize, random: &mut Random) -> Vec<Event> {
        let (mut plan, size) = (Vec::new(), site.nodes.len());
        while plan.len() < count {
            let [restarted, killed, moved, slow] =
                [(); 4].map(|()| if random.one_in(2) { Nodes::All } else { Nodes::One(random.below(size)) });
            let mut kinds = vec![
                Event::Restart(restarted),
                Event::Kill(killed),
                Event::Chown,
                Event::Move(moved, COPIES[random.below(COPIES.len())]),
                Event::SlowDisks(slow, *random.pick(&[20, 200, 600])),
            ];
            kinds.extend((size > 1).then(|| Event::Maintenance(random.below(size))));
            while !kinds.is_empty() {
                plan.push(kinds.swap_remove(random.below(kinds.len())));
            }
        }
        plan.truncate(count);
        plan
    }

    pub fn run(self, site: &mut Site, clients: &mut Clients, random: &mut Random) {
        match self {
            Event::Restart(nodes) => {
                nodes.each(site, stop);
                nodes.each(site, Broker::restart);
            }
            Event::Kill(nodes) => {
                nodes.each(site, Broker::kill);
                nodes.each(site, Broker::restart);
            }
            Event::Chown => {
                Nodes::All.each(site, Broker::kill);
                let script =
                    format!("chgrp -R {} data && chown -R 0 data && chmod -R g+rw data", 1000 + random.below(9_usize));
                Nodes::All.each(site, |node| shell(node, &script));
                match site.nodes.len() {
                    1 => site.nodes[0].restart(),
                    size => {
                        let late = random.below(size);
                        each(site, |at| at != late, Broker::restart);
                        continue_without(late, site, clients, random);
                    }
                }
            }
            Event::Maintenance(at) => {
                stop(&mut site.nodes[at]);
                continue_without(at, site, clients, random);
            }
            Event::Move(nodes, copy) => {
                nodes.each(site, stop);
                nodes.each(site, |node| shell(node, &format!("{copy} && rm -r data && mv new data")));
                nodes.each(site, Broker::restart);
            }
            Event::SlowDisks(nodes, milliseconds) => {
                let slow = |node: &Broker| {
                    SlowDisk::begin(node.process_id(), "fsync,fdatasync", Duration::from_millis(milliseconds))
                };
                let selected = site.nodes.iter().enumerate().filter(|(at, _)| nodes.contains(*at));
                let _slow = Vec::from_iter(selected.map(|(_, node)| slow(node)));
                clients.expect_progress(site, random);
            }
        }
    }
}

impl Nodes {
    fn contains(self, at: usize) -> bool {
        !matches!(self, Nodes::One(one) if one != at)
    }

    fn each(self, site: &mut Site, action: impl Fn(&mut Broker) + Sync) {
        each(site, |at| self.contains(at), action);
    }
}

/// Acts on the selected nodes at the same time, because no voter is ready without a majority.
fn each(site: &mut Site, is_selected: impl Fn(usize) -> bool, action: impl Fn(&mut Broker) + Sync) {
    std::thread::scope(|scope| {
        for (_, node) in site.nodes.iter_mut().enumerate().filter(|(at, _)| is_selected(*at)) {
            scope.spawn(|| action(node));
        }
    });
}

/// Checks that everything continues which does not need a stopped node, and then starts that.
fn continue_without(at: usize, site: &mut Site, clients: &mut Clients, random: &mut Random) {
    site.stopped = Some(at);
    clients.expect_new_consumers();
    clients.expect_progress(site, random);
    site.nodes[at].restart();
    site.stopped = None;
}

fn stop(node: &mut Broker) {
    assert!(node.stop().0.success());
}

fn shell(node: &Broker, script: &str) {
    run(Command::new("sh").args(["-c", script]).current_dir(node.directory()), b"", Duration::from_secs(60))
        .expect_success(script);
}
