//! Klamm's controllers take over from running controllers of Apache Kafka.
//!
//! They first form a temporary quorum. Its leader follows Kafka's log under one fixed node id, so that Kafka can make the whole group one
//! of its voters. When no other voter is left, the copy becomes the start of Klamm's metadata log.
//!
//! A forced takeover is refused if that node is not a voter yet, or if an active old controller has responded in the
//! last five seconds.
//!
//! Invariants:
//! * the group acknowledges but never votes. That can prevent an election of Kafka's controllers, but cannot produce a wrong one;
//! * it takes over only if the newest voters record names nobody else, so that nothing can be committed without it, or if an operator
//!   forces it;
//! * the decision is committed in the temporary quorum, so all nodes start the same log.

mod copy;
mod follower;

use crate::client::Settings;
use crate::membership::LogReader;
use crate::metadata::records::MetadataRecord;
use crate::quorum::{Change, Quorum, Voter};
use crate::runtime::RepeatedErrors;
use crate::runtime::logging::{info, warn};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use bytes::Bytes;
use copy::LogCopy;
use follower::{FetchError, Follower};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The keys of the identity under which the group follows, and of the [`Decision`].
const IDENTITY: &str = "identity";
const DECISION: &str = "decision";
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// Kafka's controllers may still be electing a leader for this long.
const ELECTION_TIME: Duration = Duration::from_secs(5);
/// Brokers may have seen epochs of failed elections that this node has not. They would ignore a leader with a lower one.
const SKIPPED_EPOCHS: i32 = 1000;

/// The end of a takeover.
#[derive(Serialize, Deserialize)]
struct Decision {
    epoch: i32,
    voters: BTreeMap<BrokerId, Voter>,
}

/// A takeover in progress.
pub struct Takeover {
    group: Quorum,
    addresses: Vec<String>,
    settings: Settings,
    /// While this node follows: when Kafka's leader last responded, and the highest epoch.
    contact: Mutex<Option<(Instant, i32)>>,
}

impl Takeover {
    /// `group` is the temporary quorum. `addresses` are those of Kafka's controllers, at least one.
    pub fn new(group: Quorum, addresses: Vec<String>, settings: Settings) -> Takeover {
        Takeover { group, addresses, settings, contact: Mutex::new(None) }
    }

    /// Handles a message of the temporary quorum.
    pub async fn receive(&self, message: Bytes) -> Bytes {
        self.group.receive(message).await
    }

    /// Runs until `kraft::quorum` has the metadata, from this node or from another one. Then stops the temporary quorum.
    ///
    /// # Errors
    /// The node must stop.
    pub async fn run(&self, quorum: &Quorum) -> Result<(), String> {
        let (mut shared, mut images) = (self.group.subscribe(), quorum.subscribe());
        let decided = async {
            let _ = shared.wait_for(|image| copy::get::<Decision>(image, DECISION).is_some()).await;
            let image = self.group.image();
            let Decision { epoch, voters } = copy::get(&image, DECISION).expect("the wait has ended");
            let copy = LogCopy::read(&image)?;
            quorum.begin_with(copy.replay.image(), LeaderEpoch(epoch), voters).await?;
            std::future::pending().await
        };
        let has_metadata = async { drop(images.wait_for(|image| image.position.offset > Offset::ZERO).await) };
        let result = tokio::select! {
            () = has_metadata => Ok(()),
            failed = decided => failed,
            () = self.follow_while_leading() => unreachable!("it never returns"),
            reason = self.group.fatal() => Err(reason.to_string()),
        };
        self.group.shutdown().await;
        result
    }

    /// Takes over although Kafka's quorum has other voters. The operator must have stopped them for good.
    ///
    /// # Errors
    /// Why this node does not take over.
    pub async fn force(&self) -> Result<(), String> {
        let contact = self.contact.lock().filter(|_| self.group.is_active());
        let (last_response, epoch) = contact.ok_or("this node does not lead the takeover")?;
        let image = self.group.image();
        let (copy, identity) = (LogCopy::read(&image)?, copy::get::<(BrokerId, Voter)>(&image, IDENTITY));
        if !identity.is_some_and(|(id, _)| copy.replay.voters().contains(&id)) {
            return Err("Klamm is not a voter of Apache Kafka's quorum, so its copy of the metadata may be old".into());
        }
        if last_response.elapsed() < ELECTION_TIME {
            return Err("a controller of Apache Kafka was active a moment ago; stop all of them first".into());
        }
        self.decide(image.position.offset, &copy, epoch).await
    }

    async fn follow_while_leading(&self) {
        let mut repeated_errors = RepeatedErrors::default();
        loop {
            self.group.wait_until_active().await;
            if let Err(error) = self.follow(&mut repeated_errors).await
                && repeated_errors.is_new(&error)
            {
                warn!(error, "could not copy the metadata of Apache Kafka; retrying");
            }
            *self.contact.lock() = None;
            sleep(ERROR_PAUSE).await;
        }
    }

    async fn follow(&self, repeated_errors: &mut RepeatedErrors) -> Result<(), String> {
        let image = self.group.image();
        if copy::get::<Decision>(&image, DECISION).is_some() {
            return Ok(());
        }
        let identity = copy::get(&image, IDENTITY).or(self.voters().pop_first()).expect("a quorum has a voter");
        let mut end = self.commit(image.position.offset, vec![copy::set(IDENTITY, &identity)]).await?;
        let (node_id, directory_id) = (identity.0, identity.1.directory_id);
        let reader = LogReader { node_id, cluster_id: image.cluster_id.clone(), directory_id };
        let mut follower = Follower::new(LogCopy::read(&image)?, reader, self.settings.clone(), &self.addresses);
        let mut last_response = Instant::now();
        while self.group.is_active() {
            match follower.fetch().await {
                Ok(changes) => (end, last_response) = (self.commit(end, changes).await?, Instant::now()),
                Err(FetchError::Unusable(error)) => return Err(error),
                Err(FetchError::NoLeader(_)) if follower.copy.replay.voters() == [node_id] => {
                    return self.decide(end, &follower.copy, follower.epoch).await;
                }
                Err(FetchError::NoLeader(error)) => {
                    if last_response.elapsed() > ELECTION_TIME && repeated_errors.is_new(&error) {
                        warn!(
                            error,
                            "no active controller of Apache Kafka; see docs/operations/migration.md if this lasts"
                        );
                    }
                    sleep(RETRY_PAUSE).await;
                }
            }
            *self.contact.lock() = Some((last_response, follower.epoch));
        }
        Ok(())
    }

    fn voters(&self) -> BTreeMap<BrokerId, Voter> {
        let voters = self.group.members().into_iter().filter(|member| member.is_voter);
        voters.map(|member| (member.id, member.voter)).collect()
    }

    async fn decide(&self, decided_on: Offset, copy: &LogCopy, epoch: i32) -> Result<(), String> {
        if copy.replay.has_open_transaction() {
            return Err("the metadata log ends within a transaction".into());
        }
        let decision = Decision { epoch: epoch.saturating_add(SKIPPED_EPOCHS), voters: self.voters() };
        self.commit(decided_on, vec![copy::set(DECISION, &decision)]).await?;
        info!(offset = %copy.end().offset, "took over the metadata from Apache Kafka");
        Ok(())
    }

    /// Changes the copy, unless another change came first.
    async fn commit(&self, decided_on: Offset, records: Vec<MetadataRecord>) -> Result<Offset, String> {
        if records.is_empty() {
            return Ok(decided_on);
        }
        let change = Change { decided_on, time: TimestampMs(0), records };
        self.group.propose(change).await.map_err(|error| error.to_string())
    }
}
