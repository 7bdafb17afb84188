use super::*;
use crate::Unavailable;
use crate::config::BrokerConfig;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

const SECOND: Duration = Duration::from_secs(1);
const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_secs(60);

/// A group with a manual clock and a log that can refuse records.
struct World {
    group: ClassicGroup,
    now: Now,
    config: GroupsConfig,
    log: Vec<StoredGroup>,
    append_error: Option<GroupError>,
    grace_ends_at: Option<Instant>,
}

type JoinReceiver = oneshot::Receiver<JoinReply>;
type SyncReceiver = oneshot::Receiver<SyncReply>;

impl World {
    fn new() -> World {
        let now = Now { instant: Instant::now(), time: TimestampMs(1000) };
        let mut config = BrokerConfig::default().groups;
        config.initial_rebalance_delay = Duration::ZERO;
        World {
            group: ClassicGroup::new("g".into(), now.time),
            now,
            config,
            log: Vec::new(),
            append_error: None,
            grace_ends_at: None,
        }
    }

    fn with<T>(&mut self, operation: impl FnOnce(&mut ClassicGroup, &mut ClassicGroupContext<'_>) -> T) -> T {
        let World { group, now, config, log, append_error, .. } = self;
        let mut replies = Vec::new();
        let mut cx =
            ClassicGroupContext { now: *now, config, replies: &mut replies, append: None, removed: Vec::new() };
        let value = operation(group, &mut cx);
        if let Some((stored, completion)) = cx.append.take() {
            let appended = append_error.map_or(Ok(()), Err);
            if appended.is_ok() {
                group.apply(stored.clone(), now.instant);
                log.push(stored);
            }
            group.complete(completion, appended, &mut cx);
            assert!(cx.append.is_none(), "completions append nothing");
        }
        replies.into_iter().for_each(PendingReply::send);
        value
    }

    /// Advances the clock and expires members when they are due.
    fn pass(&mut self, time: Duration) {
        let ends_at = self.now.instant + time;
        while let Some(due) = self.group.due().filter(|due| *due <= ends_at) {
            let due = due.max(self.now.instant);
            self.now.time.0 += (due - self.now.instant).as_millis() as i64;
            self.now.instant = due;
            let grace_ends_at = self.grace_ends_at.filter(|at| *at > due);
            self.with(|group, cx| group.expire(grace_ends_at, cx));
        }
        self.now.time.0 += (ends_at - self.now.instant).as_millis() as i64;
        self.now.instant = ends_at;
    }

    /// Advances the clock without expiring members, and begins a grace period.
    fn pause(&mut self, time: Duration, grace: Duration) {
        self.now.time.0 += time.as_millis() as i64;
        self.now.instant += time;
        self.grace_ends_at = Some(self.now.instant + grace);
    }

    fn join(&mut self, request: JoinRequest) -> JoinReceiver {
        let (ticket, receiver) = oneshot::channel();
        self.with(|group, cx| group.join(request, ticket, cx));
        receiver
    }

    /// A new member joins. The reply is sent when all members have joined.
    fn come(&mut self, client: &str) -> JoinReceiver {
        self.join(request(client, ""))
    }

    fn sync(&mut self, member: &MemberId, assignments: &[(&MemberId, &'static str)]) -> SyncReceiver {
        let (ticket, receiver) = oneshot::channel();
        let request = SyncRequest {
            member: self.claim(member),
            protocol_type: None,
            protocol: None,
            assignments: assignments
                .iter()
                .map(|(id, part)| ((*id).clone(), Bytes::from_static(part.as_bytes())))
                .collect(),
        };
        self.with(|group, cx| group.sync(request, ticket, cx));
        receiver
    }

    fn claim(&self, member: &MemberId) -> Claim {
        Claim { member_id: member.clone(), instance_id: None, generation: self.group.generation }
    }

    fn beat(&mut self, member: &MemberId) -> Result<(), GroupError> {
        let claim = self.claim(member);
        let now = self.now;
        self.group.heartbeat(&claim, now)
    }

    fn leave(&mut self, member: &MemberId) -> Result<(), GroupError> {
        let leaver = LeavingMember { member_id: member.clone(), instance_id: None, reason: None };
        self.with(|group, cx| group.leave(&[leaver], cx)).remove(0)
    }

    /// A stable group with two members. The first one is the leader.
    fn with_two_members() -> (World, MemberId, MemberId) {
        let mut world = World::new();
        let first = world.come("a");
        let second = world.come("b");
        world.pass(Duration::ZERO);
        let first = joined(first).member_id;
        let second = joined(second).member_id;
        let waiting = world.sync(&second, &[]);
        assert_eq!(synced(world.sync(&first, &[(&first, "x"), (&second, "y")])), "x");
        assert_eq!(synced(waiting), "y");
        (world, first, second)
    }
}

fn request(client: &str, member: &str) -> JoinRequest {
    let protocol = |name: &str| Protocol { name: name.into(), metadata: subscription(&["t"]) };
    JoinRequest {
        member_id: member.into(),
        instance_id: None,
        client_id: client.into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: REBALANCE,
        session_timeout: SESSION,
        protocol_type: CONSUMERS.into(),
        protocols: vec![protocol("range"), protocol("sticky")],
        takes_id_first: false,
        may_skip_assignment: true,
        reason: None,
    }
}

fn subscription(topics: &[&str]) -> Bytes {
    let mut bytes = vec![0, 1];
    bytes.extend_from_slice(&(topics.len() as i32).to_be_bytes());
    for topic in topics {
        bytes.extend_from_slice(&(topic.len() as i16).to_be_bytes());
        bytes.extend_from_slice(topic.as_bytes());
    }
    bytes.into()
}

#[track_caller]
fn joined(mut receiver: JoinReceiver) -> JoinReply {
    let reply = receiver.try_recv().expect("there is a reply");
    assert_eq!(reply.error, None);
    reply
}

#[track_caller]
fn refused(mut receiver: JoinReceiver) -> GroupError {
    receiver.try_recv().expect("there is a reply").error.expect("the reply is an error")
}

#[track_caller]
fn synced(mut receiver: SyncReceiver) -> String {
    let reply = receiver.try_recv().expect("there is a reply");
    assert_eq!(reply.error, None);
    String::from_utf8(reply.assignment.to_vec()).unwrap()
}

#[track_caller]
fn waits<T>(receiver: &mut oneshot::Receiver<T>) {
    assert!(matches!(receiver.try_recv(), Err(TryRecvError::Empty)), "there is no reply yet");
}

#[test]
fn the_initial_delay_collects_members_and_the_first_one_leads() {
    let mut world = World::new();
    world.config.initial_rebalance_delay = 3 * SECOND;
    let mut first = world.come("a");
    world.pass(2 * SECOND);
    let second = world.come("b");
    world.pass(2 * SECOND);
    waits(&mut first);
    world.pass(2 * SECOND);
    let first = joined(first);
    let second = joined(second);
    assert_eq!((first.generation, second.generation), (Generation(1), Generation(1)));
    assert_eq!((&first.leader, &second.leader), (&first.member_id, &first.member_id));
    let members: Vec<_> = first.members.iter().map(|member| member.id.clone()).collect();
    assert_eq!((members, second.members.len()), (vec![first.member_id, second.member_id], 0));
    assert_eq!(world.group.state(), GroupState::CompletingRebalance);
}

#[test]
fn the_initial_delay_ends_with_the_rebalance_timeout() {
    let mut world = World::new();
    world.config.initial_rebalance_delay = 20 * SECOND;
    let mut first = world.come("a");
    let mut others = Vec::new();
    for i in 0..3 {
        world.pass(19 * SECOND);
        others.push(world.come(&format!("b{i}")));
    }
    waits(&mut first);
    world.pass(4 * SECOND);
    assert_eq!(joined(first).members.len(), 4);
}

/// KIP-394.
#[test]
fn a_new_member_gets_its_id_first_and_must_join_with_it_in_time() {
    let mut world = World::new();
    let first = JoinRequest { takes_id_first: true, ..request("a", "") };
    let mut receiver = world.join(first.clone());
    let reply = receiver.try_recv().unwrap();
    assert_eq!(reply.error, Some(GroupError::MemberIdRequired));
    assert!(reply.member_id.as_str().starts_with("a-"));
    let receiver = world.join(JoinRequest { member_id: reply.member_id.clone(), ..first.clone() });
    world.pass(Duration::ZERO);
    assert_eq!(joined(receiver).member_id, reply.member_id);

    let late = world.join(first.clone()).try_recv().unwrap().member_id;
    world.pass(SESSION);
    assert_eq!(refused(world.join(JoinRequest { member_id: late, ..first })), GroupError::UnknownMember);
}

#[test]
fn a_new_member_makes_all_others_join_again() {
    let (mut world, first, second) = World::with_two_members();
    let mut third = world.come("c");
    assert_eq!(world.beat(&first), Err(GroupError::RebalanceInProgress));
    let first = world.join(request("a", first.as_str()));
    waits(&mut third);
    let second = world.join(request("b", second.as_str()));
    let first = joined(first);
    let second = joined(second);
    let third = joined(third);
    assert_eq!([first.generation, second.generation, third.generation], [Generation(2); 3]);
    assert_eq!((first.leader == first.member_id, first.members.len()), (true, 3));
}

#[test]
fn members_that_do_not_join_again_in_time_are_removed() {
    let (mut world, first, second) = World::with_two_members();
    let third = world.come("c");
    let mut again = world.join(request("b", second.as_str()));
    for _ in 0..11 {
        world.pass(5 * SECOND);
        let _ = world.beat(&first);
    }
    waits(&mut again);
    world.pass(5 * SECOND);
    // The leader did not join again, so another member leads.
    let again = joined(again);
    assert_eq!((again.leader, again.members.len()), (again.member_id, 2));
    assert_eq!(joined(third).generation, Generation(2));
    assert_eq!(world.beat(&first), Err(GroupError::UnknownMember));
}

#[test]
fn a_member_without_heartbeats_is_removed_and_the_group_rebalances() {
    let (mut world, first, second) = World::with_two_members();
    world.pass(6 * SECOND);
    world.beat(&first).unwrap();
    world.pass(6 * SECOND);
    assert_eq!(world.beat(&second), Err(GroupError::UnknownMember));
    assert_eq!(world.beat(&first), Err(GroupError::RebalanceInProgress));
    assert_eq!(joined(world.join(request("a", first.as_str()))).members.len(), 1);
}

#[test]
fn a_member_stays_if_its_heartbeat_was_unread_during_a_pause() {
    let (mut world, first, second) = World::with_two_members();
    world.pause(SESSION + 5 * SECOND, 5 * SECOND);
    world.pass(4 * SECOND);
    assert_eq!(world.beat(&first), Ok(()));
    world.pass(SECOND);
    assert_eq!(
        (world.beat(&first), world.beat(&second)),
        (Err(GroupError::RebalanceInProgress), Err(GroupError::UnknownMember))
    );
}

#[test]
fn a_member_that_joins_again_during_a_pause_is_in_time() {
    let (mut world, first, second) = World::with_two_members();
    let fixed = JoinRequest { instance_id: Some("fixed".into()), ..request("c", "") };
    let mut third = world.join(fixed);
    world.pause(REBALANCE + 3 * SECOND, 3 * SECOND);
    world.pass(SECOND);
    let mut first = world.join(request("a", first.as_str()));
    waits(&mut third);
    waits(&mut first);
    let second = joined(world.join(request("b", second.as_str())));
    assert_eq!((second.generation, joined(first).members.len()), (Generation(2), 3));
    assert_eq!(world.beat(&second.member_id), Ok(()));
}

#[test]
fn a_session_ends_on_time() {
    let (mut world, _, _) = World::with_two_members();
    world.pass(SESSION - Duration::from_millis(1));
    assert_eq!(world.group.state(), GroupState::Stable);
    world.pass(Duration::from_millis(1));
    assert_eq!(world.group.state(), GroupState::Empty);
}

#[test]
fn a_member_that_disconnects_while_it_waits_may_return_until_its_session_ends() {
    let (mut world, first, second) = World::with_two_members();
    let third = world.come("c");
    let lost = world.come("d");
    world.pass(6 * SECOND);
    world.beat(&second).unwrap_err();
    drop((world.join(request("a", first.as_str())), lost));
    let second = joined(world.join(request("b", second.as_str())));
    // A new member that disconnects has no id, so it cannot return. A disconnected member cannot be the leader.
    assert_eq!((&second.leader, second.members.len()), (&second.member_id, 3));
    drop(third);
    world.pass(4 * SECOND);
    world.beat(&second.member_id).unwrap();
    world.pass(6 * SECOND);
    assert_eq!(world.beat(&first), Err(GroupError::UnknownMember));
    assert_eq!(world.beat(&second.member_id), Err(GroupError::RebalanceInProgress));
}

#[test]
fn a_waiting_request_keeps_its_member_alive_while_the_connection_is_open() {
    let (mut world, first, second) = World::with_two_members();
    let third = world.come("c");
    let mut again = world.join(request("a", first.as_str()));
    for _ in 0..4 {
        world.pass(SESSION / 2);
        world.beat(&second).unwrap_err();
    }
    waits(&mut again);
    drop(again);
    world.pass(SESSION);
    assert_eq!(world.beat(&first), Err(GroupError::UnknownMember));
    drop(third);
}

#[test]
fn members_that_do_not_send_sync_group_in_time_are_removed() {
    let mut world = World::new();
    let first = world.come("a");
    let second = world.come("b");
    world.pass(Duration::ZERO);
    let first = joined(first).member_id;
    let second = joined(second).member_id;
    assert_eq!(synced(world.sync(&first, &[(&first, "x")])), "x");
    for _ in 0..12 {
        world.pass(5 * SECOND);
        let _ = (world.beat(&first), world.beat(&second));
    }
    assert_eq!(world.beat(&second), Err(GroupError::UnknownMember));
    assert_eq!(world.group.state(), GroupState::PreparingRebalance);
}

#[test]
fn an_empty_group_is_written_when_the_last_member_leaves() {
    let (mut world, first, second) = World::with_two_members();
    world.leave(&first).unwrap();
    assert_eq!(joined(world.join(request("b", second.as_str()))).generation, Generation(2));
    world.leave(&second).unwrap();
    assert_eq!((world.group.state(), world.group.due()), (GroupState::Empty, world.group.due()));
    let Some(stored) = world.log.last() else { panic!("{:?}", world.log) };
    assert_eq!((stored.generation, &*stored.members, &stored.leader), (Generation(3), &[][..], &None));
    assert_eq!(stored.protocol_type.as_deref(), Some(CONSUMERS));
    assert_eq!(world.leave(&first), Err(GroupError::UnknownMember));
}

#[test]
fn the_protocol_is_supported_by_all_members_and_preferred_by_most() {
    let mut world = World::new();
    let with = |names: &[&str]| JoinRequest {
        protocols: names.iter().map(|name| Protocol { name: (*name).into(), metadata: Bytes::new() }).collect(),
        ..request("a", "")
    };
    let receivers = [&["x", "b", "a"][..], &["a", "b"], &["b", "a"]].map(|names| world.join(with(names)));
    assert_eq!(refused(world.join(with(&["x"]))), GroupError::InconsistentProtocol);
    let other = JoinRequest { protocol_type: "connect".into(), ..with(&["a"]) };
    assert_eq!(refused(world.join(other)), GroupError::InconsistentProtocol);
    world.pass(Duration::ZERO);
    let members = receivers.map(joined);
    assert!(members.iter().all(|member| member.protocol.as_deref() == Some("b")));
    let leader = members[0].leader.clone();
    world.sync(&leader, &[(&leader, "x")]);
    assert_eq!(world.group.state(), GroupState::Stable);
    assert_eq!(refused(world.join(with(&["x"]))), GroupError::InconsistentProtocol);
    let mut newcomer = world.join(with(&["a"]));
    assert!(
        newcomer.try_recv().is_err(),
        "a protocol that all members support is enough, even if it is not the current one"
    );
}

/// KIP-345, KIP-814.
#[test]
fn a_static_member_returns_to_its_assignment_and_its_former_id_is_fenced() {
    let mut world = World::new();
    let fixed = JoinRequest { instance_id: Some("one".into()), takes_id_first: true, ..request("a", "") };
    let first = world.join(fixed.clone());
    let other = world.come("b");
    world.pass(Duration::ZERO);
    let first = joined(first).member_id;
    let other = joined(other).member_id;
    drop(world.sync(&other, &[]));
    assert_eq!(synced(world.sync(&first, &[(&first, "x"), (&other, "y")])), "x");

    let again = joined(world.join(fixed.clone()));
    assert_eq!((again.generation, again.skip_assignment, again.members.len()), (Generation(1), true, 2));
    assert_ne!(again.member_id, first);
    assert_eq!(synced(world.sync(&again.member_id, &[])), "x");
    assert_eq!(world.beat(&other), Ok(()), "the other member need not join again");
    let former = JoinRequest { member_id: first.clone(), ..fixed.clone() };
    assert_eq!(refused(world.join(former)), GroupError::FencedInstanceId);

    world.append_error = Some(GroupError::Unavailable(Unavailable::NotAvailable));
    assert_eq!(refused(world.join(fixed)), GroupError::Unavailable(Unavailable::NotAvailable));
    assert_eq!(world.beat(&again.member_id), Ok(()), "the failed append has changed nothing");
}

#[test]
fn an_assignment_that_cannot_be_written_starts_a_rebalance() {
    let mut world = World::new();
    let first = world.come("a");
    world.pass(Duration::ZERO);
    let first = joined(first).member_id;
    world.append_error = Some(GroupError::Unavailable(Unavailable::NotCoordinator));
    let refused = world.sync(&first, &[(&first, "x")]).try_recv().unwrap();
    assert_eq!(
        (refused.error, refused.assignment),
        (Some(GroupError::Unavailable(Unavailable::NotCoordinator)), Bytes::new())
    );
    assert_eq!(world.group.state(), GroupState::PreparingRebalance);
}

#[test]
fn a_full_group_refuses_new_members() {
    let (mut world, first, _) = World::with_two_members();
    world.config.size_max = 2;
    assert_eq!(refused(world.come("c")), GroupError::MaxSizeReached);
    assert_eq!(world.beat(&first), Ok(()));
}

#[test]
fn only_members_of_the_current_generation_may_commit() {
    let (mut world, first, _) = World::with_two_members();
    let now = world.now;
    let claim = world.claim(&first);
    assert_eq!(world.group.admit_commit(&claim, now), Ok(()));
    let former = Claim { generation: Generation(0), ..claim.clone() };
    assert_eq!(world.group.admit_commit(&former, now), Err(GroupError::IllegalGeneration));
    let administrator = Claim { member_id: "".into(), instance_id: None, generation: Generation::NONE };
    assert_eq!(world.group.admit_commit(&administrator, now), Err(GroupError::UnknownMember));
    let mut empty = World::new();
    assert_eq!(empty.group.admit_commit(&administrator, now), Ok(()));
}

#[test]
fn sessions_begin_again_when_a_group_is_loaded() {
    let (mut world, first, second) = World::with_two_members();
    let Some(stored) = world.log.last().cloned() else { panic!("{:?}", world.log) };
    world.group = ClassicGroup::new("g".into(), world.now.time);
    world.group.apply(stored, world.now.instant);
    assert_eq!(world.group.state(), GroupState::Stable);
    assert_eq!((world.beat(&first), world.beat(&second)), (Ok(()), Ok(())));
    assert_eq!(synced(world.sync(&second, &[])), "y");
    assert!(world.group.subscribes_to("t") && !world.group.subscribes_to("u"));
    world.pass(SESSION / 2);
    world.beat(&first).unwrap();
    world.pass(SESSION / 2);
    assert_eq!(world.beat(&second), Err(GroupError::UnknownMember));
}

#[test]
fn a_loaded_member_has_the_session_timeout_of_its_latest_record() {
    let (world, first, _) = World::with_two_members();
    let Some(mut stored) = world.log.last().cloned() else { panic!() };
    let mut loaded = World::new();
    loaded.group.apply(stored.clone(), loaded.now.instant);
    stored.members.iter_mut().for_each(|member| member.session_timeout = 10 * SESSION);
    loaded.group.apply(stored, loaded.now.instant);
    loaded.pass(9 * SESSION);
    assert_eq!(loaded.beat(&first), Ok(()));
}

#[test]
fn heartbeats_need_no_new_timer() {
    let (mut world, first, second) = World::with_two_members();
    let due = world.group.due();
    world.now.instant += SECOND;
    assert_eq!((world.beat(&first), world.beat(&second)), (Ok(()), Ok(())));
    assert_eq!(world.group.due(), due);
}
