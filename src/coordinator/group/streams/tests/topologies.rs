//! The partitions of internal topics.

use super::*;
use crate::group::streams::topics::{InvalidTopology, configure};

/// A subtopology from lists of topics.
fn part(id: &str, sources: &str, reads: &str, writes: &str) -> Subtopology {
    Subtopology {
        id: id.into(),
        sources: sources.split_whitespace().map(Arc::from).collect(),
        repartition_sources: reads.split_whitespace().map(internal).collect(),
        repartition_sinks: writes.split_whitespace().map(Arc::from).collect(),
        ..Subtopology::default()
    }
}

/// The topics to create with their partitions, or the reason why the group is not ready.
fn plan(topics: &[(&str, i32)], subtopologies: &[Subtopology]) -> Result<String, InvalidTopology> {
    let topology = Topology { epoch: 0, subtopologies: subtopologies.to_vec() };
    let configured = configure(&topology, &World::new(topics).image)?;
    let missing: Vec<String> =
        configured.missing.iter().map(|topic| format!("{}:{}", topic.name, topic.partitions)).collect();
    Ok(configured.obstacle.filter(|_| missing.is_empty()).map_or(missing.join(" "), |status| status.detail))
}

#[test]
fn a_repartition_topic_follows_its_largest_source_but_may_have_the_size_of_any() {
    let parts = [part("2", "", "s", ""), part("1", "", "r", "s"), part("0", "a", "", "r"), part("3", "b", "", "r")];
    assert_eq!(plan(&[("a", 2), ("b", 5)], &parts).unwrap(), "r:5 s:5");
    assert_eq!(plan(&[("a", 2), ("b", 5), ("r", 2), ("s", 2)], &parts).unwrap(), "");
    let expected = "Existing topic r has different number of partitions: expected 5, found 1";
    assert_eq!(plan(&[("a", 2), ("b", 5), ("r", 1)], &parts).unwrap(), expected);
}

#[test]
fn a_join_overrides_the_size_of_a_repartition_topic_and_its_changelog_follows() {
    let group = CopartitionGroup { sources: vec![0], repartition_sources: vec![0], ..Default::default() };
    let joining =
        Subtopology { copartition_groups: vec![group], changelogs: vec![internal("log")], ..part("1", "b", "r", "") };
    let parts = [part("0", "a", "", "r"), joining];
    assert_eq!(plan(&[("a", 7), ("b", 3)], &parts).unwrap(), "log:3 r:3");
    assert_eq!(plan(&[("a", 7), ("b", 3), ("r", 3), ("log", 3)], &parts).unwrap(), "");
}

#[test]
fn contradictory_topologies_are_refused() {
    let refused = |parts: &[Subtopology]| plan(&[("a", 1)], parts).unwrap_err();
    assert_eq!(refused(&[part("0", "", "r", "s"), part("1", "", "s", "r")]), InvalidTopology::Loop);
    assert_eq!(refused(&[part("0", "a", "r", "")]), InvalidTopology::NeverWritten);
    assert_eq!(refused(&[part("0", "a", "", ""), part("0", "a", "", "")]), InvalidTopology::RepeatedId("0".into()));
    for index in [1, -1] {
        let copartition_groups = vec![CopartitionGroup { sources: vec![index], ..Default::default() }];
        let joining = Subtopology { copartition_groups, ..part("0", "a", "", "") };
        assert_eq!(refused(&[joining]), InvalidTopology::CopartitionIndex("0".into()));
    }
}

#[test]
fn a_long_chain_is_planned_in_any_order_and_too_many_tasks_are_refused() {
    let link = |at: usize| part(&at.to_string(), "", &format!("r{at}"), &format!("r{}", at + 1));
    let parts: Vec<Subtopology> = (0..20_000).rev().map(link).chain([part("first", "a", "", "r0")]).collect();
    assert!(plan(&[("a", 3)], &parts).unwrap().ends_with(" r9999:3"));
    let expected = "The topology has 2000100 tasks, but a group can have at most 200000.";
    assert_eq!(plan(&[("a", 100)], &parts).unwrap(), expected);
}
