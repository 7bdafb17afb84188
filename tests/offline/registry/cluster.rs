//! Three nodes that all register schemas. `KLAMM_TEST_ROUNDS` is the number of faults.

use super::labelled;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::{Cluster, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, partitions, wait_until_in_sync};
use crate::support::random::Random;
use crate::support::requests::{Topic, topic_name};
use crate::support::{rounds, wait_until};
use parking_lot::Mutex;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

#[test]
fn no_id_is_given_out_twice_and_no_schema_is_lost_under_kills_and_pauses() {
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let registries = [(); 3].map(|()| BuiltIn::reserve());
    let mut nodes = concurrently([0, 1, 2], |at: usize| registries[at].on(cluster.node(at as i32 + 1)).start());
    let (acknowledged, stop) = (Mutex::new(BTreeMap::<i64, Value>::new()), AtomicBool::new(false));
    let write = |at: usize| {
        for number in (0..100_000).take_while(|_| !stop.load(Ordering::SeqCst)) {
            let registered =
                registries[at].register(&format!("s{}", number % 5), labelled(format_args!("{at}-{number}")));
            let Some(id) = registered["id"].as_i64() else {
                assert!(registered.is_null() || registered["error_code"] == 50001, "{registered}");
                thread::sleep(std::time::Duration::from_millis(20));
                continue;
            };
            let read = registries[(at + 1) % 3].get(&format!("/schemas/ids/{id}"));
            assert!(read["schema"] == registered["schema"] || read.is_null() || read["error_code"] == 50001, "{read}");
            assert_eq!(acknowledged.lock().insert(id, registered), None);
        }
    };
    let wait_for_more = || {
        let count = acknowledged.lock().len();
        wait_until("schemas are registered", || acknowledged.lock().len() > count);
    };
    let mut random = Random::seeded();
    let mut disturb = || {
        (0..10).for_each(|_| wait_for_more());
        let schemas = Topic { name: topic_name("_schemas"), id: Default::default() };
        wait_until_in_sync(&nodes[0], &schemas, 3);
        let leader = partitions(&mut nodes[0].client(), &schemas)[0].leader_id.0 as usize - 1;
        let kind = random.below(4);
        if kind == 0 {
            nodes.iter_mut().for_each(|node| node.kill());
            concurrently(nodes.each_mut(), |node| node.restart());
        } else if kind == 1 {
            nodes[leader].signal(Signal::STOP);
            wait_until("another node leads", || registries[(leader + 1) % 3].get("/subjects").is_array());
            nodes[leader].signal(Signal::CONT);
        } else {
            nodes[leader].kill();
            (0..5).for_each(|_| wait_for_more());
            nodes[leader].restart();
        }
        wait_for_more();
    };
    thread::scope(|scope| {
        (0..3).for_each(|at| drop(scope.spawn(move || write(at))));
        let result = catch_unwind(AssertUnwindSafe(|| (0..rounds(4)).for_each(|_| disturb())));
        stop.store(true, Ordering::SeqCst);
        result.unwrap_or_else(|panic| resume_unwind(panic));
    });
    for registry in &registries {
        let listed = registry.get("/schemas");
        let by_id =
            BTreeMap::from_iter(listed.as_array().unwrap().iter().map(|one| (one["id"].as_i64().unwrap(), one)));
        assert_eq!(by_id.len(), listed.as_array().unwrap().len());
        acknowledged.lock().iter().for_each(|(id, registered)| assert_eq!(by_id.get(id), Some(&registered)));
    }
}
