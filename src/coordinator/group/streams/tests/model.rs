//! Random histories of clients that behave like Java's, with lost responses, crashes and failovers of the coordinator.

use super::*;
use crate::types::Random;
use std::collections::BTreeSet;

const PARTITIONS: i32 = 7;

/// A client. It adopts its tasks at once, and reports them when they have changed or a request has failed.
struct Client {
    id: String,
    instance: Option<Arc<str>>,
    epoch: i32,
    tasks: Tasks,
    must_report: bool,
}

impl Client {
    fn request(&self) -> StreamsHeartbeat {
        let endpoint = Some(UserEndpoint { host: self.id[..1].into(), port: 1 });
        let request = match self.epoch {
            0 => StreamsHeartbeat { endpoint, ..join(&self.id) },
            epoch if self.must_report => report(&self.id, epoch, self.tasks.clone()),
            epoch => beat(&self.id, epoch),
        };
        StreamsHeartbeat { instance: self.instance.clone(), ..request }
    }

    fn heartbeat(&mut self, world: &mut World, is_lost: bool) {
        let reply = world.heartbeat(&self.request()).unwrap_or_else(|error| panic!("{}: {error}", self.id));
        self.must_report = is_lost;
        if !is_lost {
            self.epoch = reply.epoch.0;
            if let Some(tasks) = reply.tasks {
                self.must_report = tasks != self.tasks;
                self.tasks = tasks;
            }
        }
    }
}

fn assert_exclusive(clients: &[Client]) {
    let mut active = BTreeSet::new();
    let mut copies = BTreeSet::new();
    for client in clients {
        assert!(client.tasks.active.iter().all(|task| active.insert(task)), "a task is active twice");
        assert!(client.tasks.iter().all(|task| copies.insert((&client.id[..1], task))), "a process has two copies");
    }
}

#[test]
fn tasks_stay_exclusive_and_every_history_ends_in_a_stable_group() {
    let seed = Random::varying_seed();
    for history in 0..150 {
        println!("seed {seed}, history {history}");
        let mut random = Random::stream(seed, history);
        let mut world = World::new(&[("in", PARTITIONS), ("log", PARTITIONS)]);
        let mut clients: Vec<Client> = Vec::new();
        for step in 0..120 {
            let at = random.below(clients.len().max(1));
            match random.below(16) {
                choice if clients.is_empty() || (choice < 2 && clients.len() < 6) => {
                    let id = format!("{}{step}", ["a", "b", "c"][random.below(3_usize)]);
                    let instance = (random.below(2) == 0).then(|| id.as_str().into());
                    clients.push(Client { id, instance, epoch: 0, tasks: Tasks::default(), must_report: true });
                    clients.last_mut().unwrap().heartbeat(&mut world, random.below(4) == 0);
                }
                2 => {
                    let client = clients.remove(at);
                    let returns = client.instance.is_some() && random.below(2) == 0;
                    let leaving = beat(&client.id, if returns { -2 } else { -1 });
                    world.step(&StreamsHeartbeat { instance: client.instance.clone(), ..leaving });
                    if returns {
                        let id = format!("{}{step}", &client.id[..1]);
                        clients.push(Client { id, epoch: 0, tasks: Tasks::default(), ..client });
                        clients.last_mut().unwrap().heartbeat(&mut world, false);
                    }
                }
                3 => world.fail_over(),
                4 => world.settings.standby_replicas = random.below(3),
                _ => clients[at].heartbeat(&mut world, random.below(4) == 0),
            }
            assert_exclusive(&clients);
        }
        for _ in 0..5 {
            clients.iter_mut().for_each(|client| client.heartbeat(&mut world, false));
        }
        for client in &clients {
            assert_eq!(Some(&client.tasks), world.group.members[client.id.as_str()].target.as_deref());
        }
        assert_eq!(world.group.state(), if clients.is_empty() { "Empty" } else { "Stable" });
        world.pass(60 * SECOND);
        assert!(world.group.variant.holders.is_empty() && world.group.variant.endpoints_hash == 0);
    }
}

#[test]
fn instances_that_restart_together_keep_their_tasks() {
    for (standbys, delay) in [(0, Duration::ZERO), (1, Duration::ZERO), (1, SECOND)] {
        let mut world = World::new(&[("in", 12), ("log", 12)]);
        world.settings.standby_replicas = standbys;
        world.settings.initial_delay = delay;
        let [first, second, third] = ["a1 b1 c1 a2 b2 c2", "c3 c4 b3 b4 a3 a4", "b5 a5 b6 c5 c6 a6"].map(|ids| {
            let new = |id: &str| Client {
                id: id.into(),
                instance: None,
                epoch: 0,
                tasks: Tasks::default(),
                must_report: true,
            };
            let mut clients: Vec<Client> = ids.split(' ').map(new).collect();
            for _ in 0..8 {
                clients.iter_mut().for_each(|client| client.heartbeat(&mut world, false));
                world.pass(SECOND);
            }
            let mut places = BTreeMap::new();
            for client in clients {
                world.step(&beat(&client.id, -1));
                places
                    .extend(client.tasks.active.into_iter().map(|task| (task.partition.0, client.id[..1].to_owned())));
            }
            places
        });
        assert_eq!((first.len(), &first, &first), (12, &second, &third), "{standbys} {delay:?}");
    }
}
