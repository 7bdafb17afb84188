//! Promise 10: exit code 0, a finished download and a search without a notice mean complete and exact.
//!
//! A seed writes records with transactions, compaction, codecs and awkward JSON, picks a selection and perhaps one fault, and runs the
//! selection through each command and route. The result equals what a plain filter finds, or it is marked incomplete.
//!
//! `KLAMM_TEST_SEED` repeats a run, and `KLAMM_TEST_ROUNDS` sets the number of seeds.

mod routes;
mod scene;
mod selection;
mod values;

use crate::support::random::{Random, seed};
use crate::support::rounds;
use routes::{Answer, Route};
use scene::{Fault, Scene, Written};
use selection::Selection;
use std::collections::BTreeSet;

/// A seed has the fault at its place here, so that a few seeds in a row have each one.
const FAULTS: [Fault; 8] = [
    Fault::None,
    Fault::RegistryFails,
    Fault::None,
    Fault::Damage,
    Fault::None,
    Fault::OpenTransaction,
    Fault::None,
    Fault::NoLeader,
];

#[test]
fn each_command_and_route_is_complete_and_exact_or_says_that_it_is_not() {
    for seed in (seed()..).take(rounds(FAULTS.len())) {
        let (random, fault) = (&mut Random::new(seed, 0), FAULTS[seed as usize % FAULTS.len()]);
        println!("KLAMM_TEST_SEED={seed}: {fault:?}");
        let scene = Scene::new(random, fault);
        let selection = Selection::new(random, &scene);
        // A cleaning that began before compaction was turned off may still remove records.
        let (stored, answers) = loop {
            let before = scene.stored();
            let answers = routes::ask_all(&scene, &selection);
            if scene.stored().len() == before.len() {
                break (before, answers);
            }
        };
        let judge = |(route, answer): &(Route, Answer)| {
            let selection = route.narrow(&selection);
            let expected = selection.apply(&stored);
            let breach = find_breach(&scene, &selection, &expected, answer)?;
            Some(format!("{route:?} {breach}\n{selection:?}\n{}", answer.remarks))
        };
        let breaches = Vec::from_iter(answers.iter().filter_map(judge));
        assert!(breaches.is_empty(), "KLAMM_TEST_SEED={seed}, {fault:?}:\n{}", breaches.join("\n\n"));
    }
}

fn find_breach(scene: &Scene, selection: &Selection, expected: &[&Written], answer: &Answer) -> Option<String> {
    let numbers = BTreeSet::from_iter(answer.records.iter().map(|found| found.number));
    if numbers.len() < answer.records.len() {
        return Some("gives a record twice".into());
    }
    if let Some(found) = answer.records.iter().find(|found| !found.equals(&scene.written[found.number])) {
        return Some(format!("gives {found:?} for {:?}", scene.written[found.number]));
    }
    let wanted = BTreeSet::from_iter(expected.iter().map(|record| record.number));
    // If the newest records are in a gap, older ones take their place.
    let may_differ = !answer.is_complete && (selection.is_latest_only || selection.last.is_some());
    if let Some(number) = numbers.difference(&wanted).next().filter(|_| !may_differ) {
        return Some(format!("gives {:?}, which is not selected", scene.written[*number]));
    }
    if !answer.is_complete {
        return (scene.fault == Fault::None).then(|| "is incomplete without a fault".into());
    }
    let missing = wanted.difference(&numbers).next()?;
    Some(format!("claims to be complete, but lacks {:?}", scene.written[*missing]))
}
