//! A large consumer group (KIP-848) or streams group (KIP-1071): the time until all partitions are assigned, and the cost of heartbeats afterwards.

use crate::Result;
use crate::admin::{Admin, decode, frame};
use crate::group_member::{GroupMember, HEARTBEAT};
use crate::groups::in_step;
use crate::link::{self, Link};
use crate::peer::{Peer, Served};
use crate::streams_member::{self, STREAMS_HEARTBEAT, StreamsMember};
use kafka_protocol::messages::{ConsumerGroupHeartbeatResponse, GroupId, StreamsGroupHeartbeatResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const MEMBERS: usize = 1000;
/// Several topics, because Apache Kafka rejects topics with more than 9,999 partitions.
const TOPICS: usize = 10;
const PARTITIONS_OF_TOPIC: usize = 1000;
const PARTITIONS: usize = TOPICS * PARTITIONS_OF_TOPIC;
/// The number of partitions of each member.
const SHARE: usize = PARTITIONS / MEMBERS;
const SETTLES_WITHIN: Duration = Duration::from_secs(120);

/// A member with either protocol.
pub trait Member {
    fn new(id: &str, group: &GroupId, topics: &[TopicName]) -> Self;
    fn heartbeat_frame(&self) -> Result<Vec<u8>>;
    /// Applies a response, and returns the time until the next heartbeat.
    fn apply_response(&mut self, response: &[u8]) -> Result<Duration>;
    /// Checks that a response has no error.
    fn check(response: &[u8]) -> Result<()>;
    /// Its epoch, if it has reported its share of the partitions.
    fn settled_epoch(&self) -> Option<i32>;
    /// Its partitions, each with the name or the id of its topic.
    fn partitions(&self) -> Vec<(String, i32)>;
    fn leave(&self, admin: &mut Admin) -> Result<()>;
}

/// A group with all partitions assigned.
pub struct Group<M> {
    members: Vec<M>,
    links: Vec<Link>,
    pub time: Duration,
    pub processor_time: Duration,
}

/// Creates the topics, including the internal one for offsets.
pub fn prepare(peer: &Peer) -> Result<()> {
    let mut admin = Admin::connect(peer.address)?;
    (0..TOPICS).try_for_each(|topic| admin.create_topic(&topic_name(topic), PARTITIONS_OF_TOPIC, &[]))?;
    admin.commit("another", &topic_name(0), 1, 0)
}

fn topic_name(number: usize) -> String {
    format!("shared-{number}")
}

impl<M: Member> Group<M> {
    /// Lets 1,000 members join at once, each on its own connection, and waits until all partitions are assigned.
    pub fn join(peer: &Peer, name: &str) -> Result<Group<M>> {
        let text = |text: &str| StrBytes::from_string(text.into());
        let topics: Vec<TopicName> = (0..TOPICS).map(|topic| TopicName(text(&topic_name(topic)))).collect();
        let member = |number| M::new(&format!("{name}-{number}"), &GroupId(text(name)), &topics);
        let links = (0..MEMBERS).map(|_| peer.connect()).collect::<Result<Vec<Link>>>()?;
        let (mut group, processor_time) = (
            Group {
                members: (0..MEMBERS).map(member).collect(),
                links,
                time: Duration::ZERO,
                processor_time: Duration::ZERO,
            },
            peer.processor_time()?,
        );
        let begun = Instant::now();
        // When each member's next heartbeat is due; `None` while it waits for a response.
        let mut due = vec![Some(begun); MEMBERS];
        let mut ready = Vec::new();
        while !group.is_stable() {
            if begun.elapsed() > SETTLES_WITHIN {
                return Err(format!("the group was not stable within {SETTLES_WITHIN:?}").into());
            }
            let now = Instant::now();
            for (at, due) in due.iter_mut().enumerate().filter(|(_, due)| due.is_some_and(|due| due <= now)) {
                group.links[at].send(&group.members[at].heartbeat_frame()?)?;
                *due = None;
            }
            let next = due.iter().flatten().min().map(|next| next.saturating_duration_since(Instant::now()));
            link::wait(group.links.iter(), next, &mut ready)?;
            for at in &ready {
                group.links[*at].fill()?;
                while let Some(answer) = group.links[*at].next_frame() {
                    let pause = group.members[*at].apply_response(group.links[*at].bytes(answer))?;
                    due[*at] = Some(Instant::now() + pause);
                }
            }
        }
        group.time = begun.elapsed();
        group.processor_time = peer.processor_time()? - processor_time;
        Ok(group)
    }

    fn is_stable(&self) -> bool {
        // Cheap checks first: usually one of them fails.
        let epoch = self.members[0].settled_epoch();
        if epoch.is_none() || self.members.iter().any(|member| member.settled_epoch() != epoch) {
            return false;
        }
        let assigned: BTreeSet<_> = self.members.iter().flat_map(M::partitions).collect();
        assigned.len() == PARTITIONS
    }

    /// Sends heartbeats without changes, for some of the members and at this pace.
    pub fn send_heartbeats(&self, peer: &Peer, members: usize, per_second: u32, time: Duration) -> Result<Served> {
        let frames = self.members[..members].iter().map(M::heartbeat_frame).collect::<Result<Vec<Vec<u8>>>>()?;
        Ok(in_step(peer, members, per_second, time, |member, _| Ok(frames[member].clone()), M::check)?.0)
    }

    /// Removes all members from the group.
    pub fn leave(self, peer: &Peer) -> Result<()> {
        let mut admin = Admin::connect(peer.address)?;
        self.members.iter().try_for_each(|member| member.leave(&mut admin))
    }
}

fn outcome(code: i16) -> Result<()> {
    if code == 0 { Ok(()) } else { Err(format!("a heartbeat failed with error {code}").into()) }
}

impl Member for GroupMember {
    fn new(id: &str, group: &GroupId, topics: &[TopicName]) -> GroupMember {
        GroupMember::new(id, group, topics)
    }

    fn heartbeat_frame(&self) -> Result<Vec<u8>> {
        Ok(frame(&self.heartbeat(), HEARTBEAT)?.to_vec())
    }

    fn apply_response(&mut self, response: &[u8]) -> Result<Duration> {
        self.apply(&decode(response, HEARTBEAT)?).or_else(outcome)?;
        Ok(if self.must_report { Duration::ZERO } else { self.interval })
    }

    fn check(response: &[u8]) -> Result<()> {
        outcome(decode::<ConsumerGroupHeartbeatResponse>(response, HEARTBEAT)?.error_code)
    }

    fn settled_epoch(&self) -> Option<i32> {
        (!self.must_report && self.partitions.len() == SHARE).then_some(self.epoch)
    }

    fn partitions(&self) -> Vec<(String, i32)> {
        self.partitions.iter().map(|(topic, index)| (topic.to_string(), *index)).collect()
    }

    fn leave(&self, admin: &mut Admin) -> Result<()> {
        admin.call(&self.leave_request(), HEARTBEAT).map(drop)
    }
}

/// Each topic has its own subtopology, so each partition is a task.
impl Member for StreamsMember {
    fn new(id: &str, group: &GroupId, topics: &[TopicName]) -> StreamsMember {
        let subtopologies: Vec<_> = topics.iter().map(|topic| streams_member::reading(topic, &[topic])).collect();
        StreamsMember::new(id, group, &subtopologies)
    }

    fn heartbeat_frame(&self) -> Result<Vec<u8>> {
        Ok(frame(&self.heartbeat(), STREAMS_HEARTBEAT)?.to_vec())
    }

    fn apply_response(&mut self, response: &[u8]) -> Result<Duration> {
        self.apply(&decode(response, STREAMS_HEARTBEAT)?).or_else(outcome)?;
        Ok(if self.must_report { Duration::ZERO } else { self.interval })
    }

    fn check(response: &[u8]) -> Result<()> {
        outcome(decode::<StreamsGroupHeartbeatResponse>(response, STREAMS_HEARTBEAT)?.error_code)
    }

    fn settled_epoch(&self) -> Option<i32> {
        (!self.must_report && self.active_count() == SHARE).then_some(self.epoch)
    }

    fn partitions(&self) -> Vec<(String, i32)> {
        self.active.iter().flat_map(|(topic, all)| all.iter().map(|index| (topic.clone(), *index))).collect()
    }

    fn leave(&self, admin: &mut Admin) -> Result<()> {
        admin.call(&streams_member::beat(&self.group, &self.id, -1), STREAMS_HEARTBEAT).map(drop)
    }
}
