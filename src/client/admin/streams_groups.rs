//! Describes streams groups: their tasks, and the partitions that these read.

use super::groups::{Group, Member, Task, address};
use super::{Admin, partition_key, topic_partition};
use crate::types::{GroupId, GroupKind, TopicPartition};
use crate::wire::extensions::STREAMS_OBSTACLE_TAG;
use crate::{Destination, Error, check};
use kafka_protocol::messages::streams_group_describe_response::{DescribedGroup, TaskIds};
use kafka_protocol::messages::{self, StreamsGroupDescribeRequest};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The reason shown for Apache Kafka, which does not report why a group is not ready.
const UNKNOWN_OBSTACLE: &str =
    "Topics of its topology are missing or have the wrong numbers of partitions; the application's log names them.";

impl Admin {
    pub(super) async fn describe_streams_groups(
        &self,
        coordinator: Destination<'_>,
        ids: Vec<messages::GroupId>,
    ) -> Result<Vec<Result<Group, Error>>, Error> {
        let request = StreamsGroupDescribeRequest::default().with_group_ids(ids);
        let response = self.ask(coordinator, |_| request).await?;
        let running = response.groups.iter().filter(|group| !group.members.is_empty());
        let topics: BTreeSet<&str> = running.flat_map(|group| inputs(group).into_values().flatten()).collect();
        let topics: Vec<&str> = topics.into_iter().collect();
        let leaders = if topics.is_empty() { HashMap::new() } else { self.router.known_leaders(&topics).await? };
        // The input topics of a subtopology may have fewer partitions than it has tasks.
        let exists = |partition: &TopicPartition| leaders.contains_key(&partition_key(partition));
        Ok(response.groups.iter().map(|found| streams_group(found, &exists)).collect())
    }
}

fn streams_group(found: &DescribedGroup, exists: &dyn Fn(&TopicPartition) -> bool) -> Result<Group, Error> {
    let id = GroupId::from(found.group_id.as_str());
    check(found.error_code, found.error_message.as_deref(), format!("group {id}"))?;
    let tasks = tasks(found, exists);
    let members = found.members.iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: member.instance_id.as_deref().map(str::to_owned),
        client_id: member.client_id.to_string(),
        address: address(&member.client_host),
        partitions: Vec::new(),
    });
    let mut members: Vec<Member> = members.collect();
    for task in &tasks {
        task.active.into_iter().for_each(|at| members[at].partitions.extend_from_slice(&task.partitions));
    }
    let reported = found.unknown_tagged_fields.get(&STREAMS_OBSTACLE_TAG);
    let reported = reported.map(|reason| String::from_utf8_lossy(reason).into_owned());
    let is_not_ready = &*found.group_state == "NotReady";
    Ok(Group {
        id,
        coordinator: None,
        kind: GroupKind::Streams,
        state: found.group_state.to_string(),
        assignor: found.assignor_name.as_deref().unwrap_or_default().to_owned(),
        members,
        tasks,
        topics: topics(found),
        obstacle: reported.or_else(|| is_not_ready.then(|| UNKNOWN_OBSTACLE.to_owned())),
    })
}

/// The tasks that members have or will get, in the order of their numbers.
fn tasks(found: &DescribedGroup, exists: &dyn Fn(&TopicPartition) -> bool) -> Vec<Task> {
    let inputs = inputs(found);
    let new = |subtopology: &str, index: i32| {
        let topics = inputs.get(subtopology).into_iter().flatten();
        let partitions = topics.filter_map(|topic| topic_partition(topic, index)).filter(exists).collect();
        Task { id: format!("{subtopology}_{index}"), partitions, active: None, standbys: Vec::new() }
    };
    let mut tasks = BTreeMap::new();
    for (at, member) in found.members.iter().enumerate() {
        let assigned = &member.assignment;
        let mut visit = |lists: &[TaskIds], update: &dyn Fn(&mut Task)| {
            for list in lists {
                let id = &list.subtopology_id;
                for index in &list.partitions {
                    update(tasks.entry((id.len(), id.clone(), *index)).or_insert_with(|| new(id, *index)));
                }
            }
        };
        visit(&member.target_assignment.active_tasks, &|_| {});
        visit(&assigned.active_tasks, &|task| task.active = Some(at));
        visit(&assigned.standby_tasks, &|task| task.standbys.push(at));
        visit(&assigned.warmup_tasks, &|task| task.standbys.push(at));
    }
    tasks.into_values().collect()
}

/// The topics that each subtopology reads.
fn inputs(found: &DescribedGroup) -> HashMap<&str, Vec<&str>> {
    let subtopologies = found.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let entries = subtopologies.map(|subtopology| {
        let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
        let topics = subtopology.source_topics.iter().chain(repartitioned).map(|name| name.as_str());
        (subtopology.subtopology_id.as_str(), topics.collect())
    });
    entries.collect()
}

/// All topics that the topology reads or writes.
fn topics(found: &DescribedGroup) -> Vec<String> {
    let subtopologies = found.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let names = subtopologies.flat_map(|one| {
        let internal = one.repartition_source_topics.iter().chain(&one.state_changelog_topics).map(|topic| &topic.name);
        one.source_topics.iter().chain(&one.repartition_sink_topics).chain(internal)
    });
    names.map(|name| name.as_str().to_owned()).collect()
}
