//! Share sessions: the partitions that a member fetches from this broker, and the order of its requests.
//!
//! Invariant: a session ends with its last request or with the connection that opened it, not when its member leaves the group.
//!
//! Source: `ShareSessionCache`, `SharePartitionManager.newContext`.

use crate::types::{GroupId, MemberId, PartitionIndex, TopicId};
use indexmap::IndexSet;
use std::collections::HashMap;
use std::net::SocketAddr;

/// How many partitions a session may have.
const PARTITIONS_MAX: usize = 20_000;
/// The epoch of the request that opens a session.
pub const OPENING_EPOCH: i32 = 0;
/// The epoch of the request that closes a session.
pub const CLOSING_EPOCH: i32 = -1;

/// A partition as requests name it.
pub type PartitionId = (TopicId, PartitionIndex);

/// A member of a share group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShareConsumer {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
}

/// Why a request does not fit its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionError {
    /// The member has no session.
    NotFound,
    /// The request is not the next one.
    WrongEpoch,
    /// The broker has `group.share.max.share.sessions`.
    TooManySessions,
    /// The session would have too many partitions.
    TooManyPartitions,
}

#[derive(Debug, Default)]
pub(super) struct Sessions {
    groups: HashMap<GroupId, HashMap<MemberId, Session>>,
    by_connection: HashMap<SocketAddr, Vec<ShareConsumer>>,
    count: usize,
}

#[derive(Debug)]
struct Session {
    /// The epoch of the next request.
    epoch: i32,
    partitions: IndexSet<PartitionId>,
    /// How many fetches have asked for records.
    fetches: usize,
    connection: SocketAddr,
}

impl Sessions {
    /// Opens a session without partitions. It replaces the member's previous one, whose records stay with the member.
    pub(super) fn open(
        &mut self,
        consumer: &ShareConsumer,
        connection: SocketAddr,
        count_max: usize,
    ) -> Result<(), SessionError> {
        self.close(consumer);
        if self.count >= count_max {
            return Err(SessionError::TooManySessions);
        }
        let session = Session { epoch: OPENING_EPOCH, partitions: IndexSet::new(), fetches: 0, connection };
        self.groups.entry(consumer.group.clone()).or_default().insert(consumer.member.clone(), session);
        self.by_connection.entry(connection).or_default().push(consumer.clone());
        self.count += 1;
        Ok(())
    }

    /// Checks and counts a request, and changes the partitions.
    pub(super) fn update(
        &mut self,
        consumer: &ShareConsumer,
        epoch: i32,
        added: &[PartitionId],
        removed: &[PartitionId],
    ) -> Result<(), SessionError> {
        let session = self.groups.get_mut(&consumer.group).and_then(|members| members.get_mut(&consumer.member));
        let session = session.ok_or(SessionError::NotFound)?;
        if epoch == CLOSING_EPOCH {
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(SessionError::WrongEpoch);
        }
        let new = added.iter().filter(|partition| !session.partitions.contains(*partition));
        if session.partitions.len() + new.count() > PARTITIONS_MAX {
            return Err(SessionError::TooManyPartitions);
        }
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        session.partitions.extend(added);
        for partition in removed {
            session.partitions.swap_remove(partition);
        }
        Ok(())
    }

    /// The partitions for a fetch of this many records. Each fetch that asks for some begins with the next partition.
    ///
    /// The epoch cannot choose it: if a member alternates fetches and acknowledgements, half of the partitions would never be first.
    pub(super) fn rotate(&mut self, consumer: &ShareConsumer, records: i64) -> Vec<PartitionId> {
        let session = self.groups.get_mut(&consumer.group).and_then(|members| members.get_mut(&consumer.member));
        let Some(session) = session else { return Vec::new() };
        let mut partitions: Vec<_> = session.partitions.iter().copied().collect();
        let first = session.fetches.checked_rem(partitions.len()).unwrap_or(0);
        partitions.rotate_left(first);
        session.fetches = session.fetches.wrapping_add(usize::from(records > 0));
        partitions
    }

    /// Ends a session, if there is one.
    pub(super) fn close(&mut self, consumer: &ShareConsumer) {
        let Some(members) = self.groups.get_mut(&consumer.group) else { return };
        let Some(Session { connection, .. }) = members.remove(&consumer.member) else { return };
        self.count -= 1;
        if members.is_empty() {
            self.groups.remove(&consumer.group);
        }
        let mut others = self.by_connection.remove(&connection).unwrap_or_default();
        others.retain(|other| other != consumer);
        self.by_connection.extend((!others.is_empty()).then_some((connection, others)));
    }

    /// The members whose sessions a connection has opened.
    pub(super) fn opened_by(&self, connection: SocketAddr) -> Vec<ShareConsumer> {
        self.by_connection.get(&connection).cloned().unwrap_or_default()
    }

    pub(super) fn has_group(&self, group: &GroupId) -> bool {
        self.groups.contains_key(group)
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }
}
