use super::*;
use crate::group::streams::tests::tasks as parse;
use crate::types::Random;

/// Subtopologies with these numbers of tasks. The first one has no state.
fn subtopologies(counts: &[i32]) -> BTreeMap<Arc<str>, ConfiguredSubtopology> {
    let one = |(at, count): (usize, &i32)| {
        (
            at.to_string().into(),
            ConfiguredSubtopology { task_count: *count, has_state: at > 0, inputs: BTreeMap::new() },
        )
    };
    counts.iter().enumerate().map(one).collect()
}

/// Assigns to members with these processes and last targets. Those without tasks are new.
fn run(counts: &[i32], members: &[(String, Tasks)], standbys: u32) -> Vec<Tasks> {
    let candidates = members.iter().map(|(process, last)| Candidate {
        process,
        target: Some(last).filter(|last| !last.is_empty()),
        offsets: None,
        former: None,
    });
    assign(&subtopologies(counts), &candidates.collect::<Vec<_>>(), standbys)
}

fn assert_invariants(counts: &[i32], members: &[(String, Tasks)], standbys: u32, targets: &[Tasks]) {
    let total = counts.iter().sum::<i32>() as usize;
    let active: BTreeSet<&TaskId> = targets.iter().flat_map(|target| &target.active).collect();
    assert_eq!((active.len(), targets.iter().map(|target| target.active.len()).sum()), (total, total));
    let quota = total / members.len();
    let has_new_member = members.iter().any(|(_, last)| last.is_empty());
    for ((process, last), target) in members.iter().zip(targets).filter(|_| !has_new_member) {
        assert!(last.active.is_subset(&target.active), "a task has moved");
        for task in target.active.difference(&last.active) {
            let warm = Vec::from_iter(
                members.iter().filter(|(_, other)| other.standby.contains(task)).map(|(process, _)| process),
            );
            assert!(warm.is_empty() || warm.contains(&process), "a task has missed its standby");
        }
    }
    assert!(!has_new_member || targets.iter().all(|target| (quota..=quota + 1).contains(&target.active.len())));
    let mut processes: BTreeMap<&str, Vec<&Tasks>> = BTreeMap::new();
    members.iter().zip(targets).for_each(|((process, _), target)| processes.entry(process).or_default().push(target));
    let mut copies: BTreeMap<&TaskId, usize> = BTreeMap::new();
    for own in processes.values() {
        let distinct: BTreeSet<&TaskId> = own.iter().flat_map(|target| target.iter()).collect();
        assert_eq!(distinct.len(), own.iter().map(|target| target.iter().count()).sum::<usize>(), "two copies");
        distinct.into_iter().for_each(|task| *copies.entry(task).or_default() += 1);
        let share = (total * own.len()).div_ceil(members.len());
        assert!(!has_new_member || own.iter().map(|target| target.active.len()).sum::<usize>() <= share);
    }
    let wanted = processes.len().min(1 + standbys as usize);
    assert!(copies.iter().all(|(task, count)| *count == if &*task.subtopology == "0" { 1 } else { wanted }));
}

#[test]
fn assignments_are_complete_balanced_and_stable_while_members_come_and_go() {
    let seed = Random::varying_seed();
    for case in 0..300 {
        println!("seed {seed}, case {case}");
        let mut random = Random::stream(seed, case);
        let counts: Vec<i32> = (0..1 + random.below(4)).map(|_| 1 + random.below(12)).collect();
        let standbys = random.below(3);
        let mut members: Vec<(String, Tasks)> = Vec::new();
        for _ in 0..12 {
            if members.len() > 1 && random.below(3) == 0 {
                members.remove(random.below(members.len()));
            } else {
                members.push((random.below(4).to_string(), Tasks::default()));
            }
            let targets = run(&counts, &members, standbys);
            assert_invariants(&counts, &members, standbys, &targets);
            members.iter_mut().zip(targets).for_each(|(member, target)| member.1 = target);
            let again = run(&counts, &members, standbys);
            assert!(members.iter().zip(again).all(|((_, last), target)| last.active == target.active));
        }
    }
}

#[test]
fn a_new_instance_gets_part_of_each_subtopology_and_the_old_one_keeps_the_standbys() {
    let members = [("a".into(), parse("0_0 0_1 1_0 1_1", "")), ("b".into(), Tasks::default())];
    assert_eq!(run(&[2, 2], &members, 1), [parse("0_0 1_0", "1_1"), parse("0_1 1_1", "1_0")]);
}

#[test]
fn the_tasks_of_a_failed_member_go_to_their_standbys() {
    let members = [("a".into(), parse("1_0 1_1", "1_5")), ("b".into(), parse("1_2 1_3", "1_4"))];
    let targets = run(&[0, 6], &members, 0);
    assert_eq!(targets, [parse("1_0 1_1 1_5", ""), parse("1_2 1_3 1_4", "")]);
}

#[test]
fn an_instance_that_starts_late_gets_the_tasks_whose_state_it_has() {
    let all = parse("1_0 1_1 1_2 1_3", "");
    let on_disk = parse("1_0 1_2", "").active.into_iter().map(|task| (task, 100)).collect();
    let members = [
        Candidate { process: "a", target: Some(&all), offsets: None, former: None },
        Candidate { process: "b", target: None, offsets: Some(&Arc::new(on_disk)), former: None },
    ];
    assert_eq!(assign(&subtopologies(&[0, 4]), &members, 0), [parse("1_1 1_3", ""), parse("1_0 1_2", "")]);
}

#[test]
fn a_hundred_thousand_tasks_are_assigned_to_a_large_and_a_small_process() {
    let members: Vec<(String, Tasks)> = (0..10_000).map(|at| (at.min(1).to_string(), Tasks::default())).collect();
    let counts = [10_000; 10];
    assert_invariants(&counts, &members, 2, &run(&counts, &members, 2));
}

#[test]
fn the_others_share_the_tasks_of_a_failed_instance_and_have_their_state() {
    for (instances, threads, tasks) in [(3, 4, 12), (4, 4, 16), (6, 4, 24), (3, 1, 12), (4, 2, 48)] {
        let reassign = |members: &mut Vec<(String, Tasks)>| {
            let targets = run(&[0, tasks], members, 1);
            assert_invariants(&[0, tasks], members, 1, &targets);
            members.iter_mut().zip(targets).for_each(|(member, target)| member.1 = target);
        };
        let mut members = Vec::new();
        for instance in 0..instances {
            members.extend(vec![(instance.to_string(), Tasks::default()); threads]);
            reassign(&mut members);
        }
        for _ in 0..threads {
            members.remove(0);
            reassign(&mut members);
        }
        let share = (tasks as usize).div_ceil(members.len());
        assert!(members.iter().all(|(_, target)| target.active.len() <= share), "{members:?}");
    }
}
