use super::*;
use crate::types::PartitionIndex;
use crate::types::Random;
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// Assignments of Kafka's assignors. `tests/golden/Assignments.java` writes them, with the same [`Case`].
const KAFKA: &str = include_str!("../../../../../tests/golden/kafka-4.3-assignments.tsv");

type Members = BTreeMap<MemberId, Subscriber>;

/// A random group.
struct Case {
    partition_counts: HashMap<TopicId, i32>,
    members: Members,
}

fn topic(number: usize) -> TopicId {
    TopicId(Uuid::from_u128(number as u128 + 1))
}

fn member(number: usize) -> MemberId {
    format!("m{number}").as_str().into()
}

impl Case {
    fn new(random: &mut Random) -> Case {
        let topics = 1 + random.below(5);
        let counts: Vec<i32> = (0..topics).map(|_| 1 + random.below(10)).collect();
        let size = 1 + random.below(10);
        let before = 1 + random.below(10);
        let kind = random.below(4);
        let mut owned = vec![Partitions::new(); size];
        for (at, &count) in counts.iter().enumerate() {
            for partition in 0..count {
                let owner = match kind {
                    0 => size,
                    1 => (at + partition as usize) % before,
                    2 => random.below(before),
                    _ => {
                        let most = 1 + random.below(before);
                        random.below(most)
                    }
                };
                if let Some(owned) = owned.get_mut(owner) {
                    owned.entry(topic(at)).or_default().insert(PartitionIndex(partition));
                }
            }
        }
        let equal = random.below(3) == 0;
        let subscriber = |(number, owned)| {
            let subscribed = (0..topics).filter(|_| equal || random.below(2) == 0).map(topic).collect();
            let instance = (random.below(3) == 0).then(|| format!("i{}", number * 7 % 10).into());
            (member(number), Subscriber { instance, topics: Arc::new(subscribed), owned })
        };
        let members = owned.into_iter().enumerate().map(subscriber).collect();
        let partition_counts = counts.iter().enumerate().map(|(at, &count)| (topic(at), count)).collect();
        Case { partition_counts, members }
    }

    /// Reads a row of Kafka's assignments: a word for each topic, with a digit for the owner of each partition.
    fn read(&self, row: &str) -> BTreeMap<MemberId, Partitions> {
        let mut assignment: BTreeMap<_, _> = self.members.keys().map(|id| (id.clone(), Partitions::new())).collect();
        for (at, word) in row.split(' ').enumerate() {
            for (partition, owner) in (0..).zip(word.chars()).filter(|(_, owner)| *owner != '-') {
                let owned = assignment.get_mut(format!("m{owner}").as_str()).unwrap();
                owned.entry(topic(at)).or_default().insert(PartitionIndex(partition));
            }
        }
        assignment
    }
}

type Assignment = BTreeMap<MemberId, Partitions>;

fn load(owned: &Partitions) -> usize {
    owned.values().map(BTreeSet::len).sum()
}

/// The members' numbers of partitions, in descending order. A smaller result is more balanced.
fn loads(assignment: &Assignment) -> Vec<usize> {
    let mut loads: Vec<usize> = assignment.values().map(load).collect();
    loads.sort_unstable_by(|a, b| b.cmp(a));
    loads
}

/// The number of partitions that members lose although they could have kept them.
fn moved(members: &Members, assignment: &Assignment) -> usize {
    let mut lost = 0;
    for (id, member) in members {
        for (topic, owned) in member.owned.iter().filter(|(topic, _)| member.topics.contains(topic)) {
            lost += assignment[id].get(topic).map_or(owned.len(), |now| owned.difference(now).count());
        }
    }
    lost
}

fn subscribe_to_the_same(members: &Members) -> bool {
    members.values().all(|member| Some(&member.topics) == members.values().next().map(|first| &first.topics))
}

/// Each group in Kafka's assignments, with the result in this column.
fn for_each_of_kafkas(column: usize, mut check: impl FnMut(&Case, Assignment, &str)) {
    let rows = KAFKA.lines().filter(|line| !line.starts_with('#'));
    let mut checked = 0;
    for (number, row) in (0..).zip(rows) {
        let case = Case::new(&mut Random::stream(848, number));
        let recorded = case.read(row.split('\t').nth(column).unwrap());
        check(&case, recorded, row);
        checked += 1;
    }
    assert!(checked >= 3000);
}

#[test]
fn range_returns_the_same_assignments_as_kafka() {
    for_each_of_kafkas(2, |case, kafkas, row| {
        assert_eq!(Assignor::Range.assign(&case.members, &case.partition_counts), kafkas, "{row}");
    });
}

#[test]
fn uniform_is_as_balanced_and_as_sticky_as_in_kafka() {
    let mut fewer = 0;
    let mut more = 0;
    let mut cases = 0;
    for_each_of_kafkas(1, |case, kafkas, row| {
        let ours = Assignor::Uniform.assign(&case.members, &case.partition_counts);
        assert!(loads(&ours) <= loads(&kafkas), "{row}\n{ours:?}");
        if loads(&ours) == loads(&kafkas) {
            let [ours, kafkas] = [ours, kafkas].map(|assignment| moved(&case.members, &assignment));
            assert!(ours <= kafkas || !subscribe_to_the_same(&case.members), "{row}");
            fewer += kafkas.saturating_sub(ours);
            more += ours.saturating_sub(kafkas);
            cases += 1;
        }
    });
    // With different subscriptions, finding the minimum of moves would take too long, for Kafka as well.
    assert!(fewer > 3 * more && more * 100 < cases, "{fewer} fewer and {more} more in {cases} cases");
}

/// Checks that no path of moves leads from a member to one with at least two partitions fewer.
fn assert_even(members: &Members, assignment: &Assignment) {
    for (heaviest, owned) in assignment {
        let mut met = BTreeSet::from([heaviest]);
        let mut way = vec![heaviest];
        while let Some(giver) = way.pop() {
            let can_take = |id: &&MemberId| assignment[giver].keys().any(|topic| members[*id].topics.contains(topic));
            for taker in members.keys().filter(can_take) {
                assert!(
                    load(&assignment[taker]) + 2 > load(owned),
                    "{taker} has fewer than {heaviest}: {assignment:?}"
                );
                if met.insert(taker) {
                    way.push(taker);
                }
            }
        }
    }
}

/// The minimum of moves with equal subscriptions. The members with the most partitions keep one more.
fn fewest_moves(members: &Members, partitions: usize) -> usize {
    let still = |member: &Subscriber| {
        let wanted = member.owned.iter().filter(|(topic, _)| member.topics.contains(topic));
        wanted.map(|(_, owned)| owned.len()).sum::<usize>()
    };
    let mut owned: Vec<usize> = members.values().map(still).collect();
    owned.sort_unstable_by(|a, b| b.cmp(a));
    let each = partitions / members.len();
    let rest = partitions % members.len();
    let too_many = |(at, owned): (usize, &usize)| owned.saturating_sub(each + usize::from(at < rest));
    owned.iter().enumerate().map(too_many).sum()
}

#[test]
fn changing_groups_stay_complete_and_balanced_with_few_moves() {
    let seed = Random::varying_seed();
    for round in 0..300 {
        let mut random = Random::stream(seed, round);
        let Case { partition_counts: mut counts, mut members, .. } = Case::new(&mut random);
        for _ in 0..6 {
            let wanted: BTreeSet<TopicId> = members.values().flat_map(|member| member.topics.iter().copied()).collect();
            let partitions = wanted.iter().filter_map(|topic| counts.get(topic)).sum::<i32>() as usize;
            for assignor in [Assignor::Range, Assignor::Uniform] {
                let assignment = assignor.assign(&members, &counts);
                assert!(assignment.keys().eq(members.keys()));
                let mut owners = BTreeSet::new();
                for (id, owned) in &assignment {
                    for (topic, owned) in owned {
                        assert!(members[id].topics.contains(topic) && !owned.is_empty());
                        assert!(
                            owned.iter().all(|at| (0..counts[topic]).contains(&at.0) && owners.insert((*topic, *at)))
                        );
                    }
                }
                assert_eq!(owners.len(), partitions, "{assignor:?}: {members:?} {counts:?}");
            }
            let assignment = Assignor::Uniform.assign(&members, &counts);
            assert_even(&members, &assignment);
            if subscribe_to_the_same(&members) {
                assert_eq!(moved(&members, &assignment), fewest_moves(&members, partitions));
            }
            for (id, owned) in assignment.clone() {
                members.get_mut(&id).unwrap().owned = owned;
            }
            assert_eq!(Assignor::Uniform.assign(&members, &counts), assignment, "a balanced group stays the same");
            change(&mut members, &mut counts, &mut random);
        }
    }
}

/// A member joins, leaves or changes its subscription, or a topic is created, grows or is deleted.
fn change(members: &mut Members, counts: &mut HashMap<TopicId, i32>, random: &mut Random) {
    let ids: Vec<MemberId> = members.keys().cloned().collect();
    let subscription = members[random.pick(&ids)].topics.clone();
    let topic = topic(random.below(6));
    match random.below(5) {
        0 if ids.len() > 1 => drop(members.remove(random.pick(&ids))),
        1 => members.get_mut(random.pick(&ids)).unwrap().topics = subscription,
        2 => *counts.entry(topic).or_default() += 1 + random.below(5),
        3 => {
            counts.remove(&topic);
            members.values_mut().for_each(|member| drop(member.owned.remove(&topic)));
        }
        _ => {
            let new = Subscriber { instance: None, topics: subscription, owned: Partitions::new() };
            members.insert(MemberId::from(format!("n{}", random.next()).as_str()), new);
        }
    }
}

fn group(members: &[(&str, Option<&str>)], topics: usize) -> Members {
    let topics: Arc<BTreeSet<TopicId>> = Arc::new((0..topics).map(topic).collect());
    let subscriber = |instance: Option<&str>| Subscriber {
        instance: instance.map(Arc::from),
        topics: topics.clone(),
        owned: Partitions::new(),
    };
    members.iter().map(|(id, instance)| (MemberId::from(*id), subscriber(*instance))).collect()
}

#[test]
fn range_keeps_the_partitions_of_a_restarted_static_member() {
    let counts = HashMap::from([(topic(0), 3), (topic(1), 3)]);
    let before = Assignor::Range.assign(&group(&[("a", Some("1")), ("b", Some("2")), ("0", None)], 2), &counts);
    let after = Assignor::Range.assign(&group(&[("z", Some("1")), ("b", Some("2")), ("0", None)], 2), &counts);
    let first = BTreeSet::from([PartitionIndex(0)]);
    assert_eq!(before["a"], Partitions::from([(topic(0), first.clone()), (topic(1), first)]));
    assert_eq!((&before["a"], &before["b"], &before["0"]), (&after["z"], &after["b"], &after["0"]));
}

#[test]
fn subscriptions_to_missing_topics_have_no_effect() {
    for assignor in Assignor::ALL {
        assert_eq!(Assignor::named(assignor.name()), Some(assignor));
        assert!(assignor.assign(&Members::new(), &HashMap::new()).is_empty());
        let assignment = assignor.assign(&group(&[("a", None), ("b", None)], 2), &HashMap::from([(topic(5), 3)]));
        assert_eq!(assignment, BTreeMap::from([("a".into(), Partitions::new()), ("b".into(), Partitions::new())]));
    }
    assert_eq!(Assignor::named("Range"), None);
}

#[test]
#[ignore = "prints times, which say something with --release"]
fn a_thousand_members_on_ten_thousand_partitions() {
    let names: Vec<String> = (0..1000).map(|number| format!("member-{number}")).collect();
    for topics in [1, 100, 10_000] {
        let counts: HashMap<_, _> = (0..topics).map(|at| (topic(at), 10_000 / topics as i32)).collect();
        for assignor in Assignor::ALL {
            let mut members = group(&names.iter().map(|name| (name.as_str(), None)).collect::<Vec<_>>(), topics);
            let print = |change: &str, members: &mut Members| {
                let begun = std::time::Instant::now();
                let assignment = assignor.assign(members, &counts);
                println!("{topics} topics, {}, {change}: {:?}", assignor.name(), begun.elapsed());
                assignment.into_iter().for_each(|(id, owned)| members.get_mut(&id).unwrap().owned = owned);
            };
            print("all are new", &mut members);
            print("nothing changes", &mut members);
            let left = members.pop_first().unwrap();
            print("one leaves", &mut members);
            members.insert(left.0, left.1);
            print("one comes back", &mut members);
        }
    }
}
