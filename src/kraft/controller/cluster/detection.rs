//! Ends the session of a failed broker early: collects the evidence for [`Suspicions`], and carries out its verdicts.
//!
//! Invariants:
//! * a verdict is checked again inside its decision, together with the registration that it is about;
//! * for silence, the last member of an ISR is not fenced. It leaves the other ISRs, and keeps its session;
//! * a broker keeps its session if its fence would let one of three or more replicas acknowledge alone. The others may be failing too;
//! * only the end of a process ends its session, so that a copy cannot register in place of a silent original.

use super::changes::{BrokerEvent, Changes};
use super::failovers::{Failover, Failovers};
use super::heartbeat;
use crate::client::address;
use crate::controller::{Controller, Decided, Error, ProposeError};
use crate::liveness::timings::{LANES, LATENESS_MAX, PING_INTERVAL, URGENT_PING_INTERVAL};
use crate::liveness::{
    Examinations, FailoverCause, Grantor, Liveness, Loss, OpenConnection, Ping, Pinger, Pong, Sign, Suspicions,
};
use crate::metadata::{Broker, ClusterImage, Endpoint};
use crate::runtime::logging::warn;
use crate::runtime::take_current;
use crate::types::BrokerId;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest};
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The state of the failure detector.
pub(super) struct Detection {
    /// Present if the fast path is on.
    running: OnceLock<(Arc<Liveness>, Arc<Pinger>)>,
    grantor: OnceLock<Arc<Grantor>>,
    suspicions: Mutex<Suspicions>,
    pub(super) failovers: Mutex<Failovers>,
    review_due: Arc<Notify>,
    /// Ends the wait of pings.
    new_cases: Notify,
    /// The origin of the schedule of pings.
    started_at: Instant,
}

impl Detection {
    pub(super) fn new(local: BrokerId, session_timeout: Duration) -> Detection {
        Detection {
            running: OnceLock::new(),
            grantor: OnceLock::new(),
            suspicions: Mutex::new(Suspicions::new(local, session_timeout)),
            failovers: Mutex::default(),
            review_due: Arc::default(),
            new_cases: Notify::new(),
            started_at: Instant::now(),
        }
    }

    /// The time until the next turn of a lane. The lanes of a node alternate, and all nodes share the timer.
    fn until_turn(&self, lane: u8) -> Duration {
        let interval = PING_INTERVAL.as_millis() as u64;
        let round = interval * u64::from(LANES);
        let passed = (self.started_at.elapsed().as_millis() as u64 + interval * u64::from(lane)) % round;
        Duration::from_millis(round - passed)
    }
}

impl Controller {
    /// How many failovers this process has decided.
    pub fn failover_counts(&self) -> impl Iterator<Item = (FailoverCause, u64)> + use<> {
        let counts = self.cluster.detection.failovers.lock().counts;
        FailoverCause::ALL.into_iter().zip(counts)
    }

    /// How many of them have proved false.
    pub fn false_failovers(&self) -> u64 {
        self.cluster.detection.failovers.lock().false_count
    }

    /// The thread for pings; `None` if the fast path is off.
    pub fn liveness(&self) -> Option<&Liveness> {
        self.cluster.detection.running.get().map(|(liveness, _)| &**liveness)
    }

    /// The sender of this node's pings; `None` if the fast path is off.
    pub fn pinger(&self) -> Option<&Pinger> {
        self.cluster.detection.running.get().map(|(_, pinger)| &**pinger)
    }

    /// This node as the grantor of leases; `None` if the fast path is off.
    pub fn grantor(&self) -> Option<&Arc<Grantor>> {
        self.cluster.detection.grantor.get()
    }

    /// A token for a connection from this host. The caller keeps it as long as the connection is open.
    pub fn new_link(&self, host: IpAddr) -> Arc<OpenConnection> {
        OpenConnection::new(host, self.cluster.detection.review_due.clone())
    }

    /// Records the connection on which a heartbeat has arrived.
    pub fn record_heartbeat(&self, request: &BrokerHeartbeatRequest, link: &Arc<OpenConnection>) {
        let image = self.image();
        if let Ok(broker) = heartbeat::check_epoch(&image, BrokerId(request.broker_id.0), request.broker_epoch) {
            self.record_sign(broker, link, Sign::Heartbeat);
        }
    }

    fn record_sign(&self, broker: &Broker, link: &Arc<OpenConnection>, sign: Sign) {
        let detection = &self.cluster.detection;
        if detection.running.get().is_some()
            && broker.id != self.config_rules.local
            && detection.suspicions.lock().record_sign((broker.id, broker.incarnation), link, sign, Instant::now())
        {
            detection.review_due.notify_one();
        }
    }

    /// Records a ping.
    pub fn record_ping(&self, ping: &Ping, link: &Arc<OpenConnection>) {
        if ping.has_slow_disk || self.pinger().is_some_and(Pinger::has_slow_disk) {
            self.quorum.report_slow_disk(ping.node);
        }
        let image = self.image();
        let is_sender = |broker: &&Broker| ping.incarnation.is_some_and(|id| id.0 == broker.incarnation);
        if let Some(broker) = image.brokers.get(&ping.node).filter(is_sender) {
            self.record_sign(broker, link, Sign::Ping);
            self.cluster.detection.suspicions.lock().record_findings(ping.node, &ping.findings);
        }
    }

    /// Waits until the response to a ping is due.
    pub async fn delay_pong(&self, ping: &Ping) {
        let detection = &self.cluster.detection;
        let new_cases = detection.new_cases.notified();
        let is_urgent = detection.suspicions.lock().is_urgent(Instant::now()) && self.quorum.is_active();
        let _ =
            timeout(if is_urgent { URGENT_PING_INTERVAL } else { detection.until_turn(ping.lane) }, new_cases).await;
    }

    /// The response to a ping; `None` if the fast path is off.
    pub fn pong(&self, ping: &Ping) -> Option<Pong> {
        let (liveness, pinger) = self.cluster.detection.running.get()?;
        let mut cases = self.cluster.detection.suspicions.lock().cases_for(ping.node);
        if !cases.is_empty() && !self.quorum.is_active() {
            cases.clear();
        }
        let has_slow_disk = pinger.has_slow_disk();
        Some(Pong { node: self.config_rules.local, process: liveness.process(), cases, has_slow_disk })
    }

    /// Ends the session of a broker's previous process if this registration from `host` shows that it has ended.
    pub async fn detect_restart(&self, request: &BrokerRegistrationRequest, host: IpAddr) {
        let image = self.image();
        let Some(previous) = image.brokers.get(&BrokerId(request.broker_id.0)) else { return };
        let is_kept =
            |old: &Endpoint| request.listeners.iter().any(|new| *new.host == *old.host && new.port == old.port);
        if previous.incarnation == request.incarnation_id
            || *request.cluster_id != *image.cluster_id.0
            || previous.log_dirs != request.log_dirs
            || !previous.endpoints.iter().all(is_kept)
            || !self.is_active()
        {
            return;
        }
        let process = (previous.id, previous.incarnation);
        self.cluster.detection.suspicions.lock().record_successor(process, host, Instant::now());
        // After an error, the registration is refused and repeated.
        let _ = self.fail_over(previous.id).await;
    }

    /// Turns the fast path on. Returns the task that detects failures while this node is the active controller, which never ends.
    pub fn detect_failures(
        self: Arc<Self>,
        liveness: Arc<Liveness>,
        pinger: Arc<Pinger>,
    ) -> impl Future<Output = ()> + Send {
        let grantor =
            Grantor::new(self.config_rules.local, self.quorum.published(), Some(self.quorum.clone()), liveness.clone());
        self.cluster.detection.grantor.get_or_init(|| grantor);
        self.cluster.detection.running.get_or_init(|| (liveness, pinger));
        async move {
            let mut leaders = self.quorum.subscribe_leader();
            let mut examinations = Examinations::by_probes(format!("controller-{}", self.config_rules.local));
            let mut active_in = None;
            loop {
                let leads = take_current(&mut leaders).as_ref().is_some_and(|one| one.id == self.config_rules.local);
                let next = if self.quorum.is_active() {
                    let epoch = Some(self.image().position.epoch);
                    if std::mem::replace(&mut active_in, epoch) != epoch {
                        self.begin_detection();
                    }
                    self.review(&mut examinations).await
                } else {
                    examinations.update(&[], |_| None);
                    self.cluster.detection.suspicions.lock().forgive(Instant::now());
                    leads.then(|| Instant::now() + RETRY_PAUSE)
                };
                tokio::select! {
                    biased;
                    () = self.cluster.detection.review_due.notified() => {}
                    _ = leaders.changed() => {
                        // tokio wakes this task and the activation of the controller in an order that no seed decides.
                        #[cfg(debug_assertions)]
                        if crate::runtime::simulation::current().is_some() {
                            sleep(Duration::from_millis(1)).await;
                        }
                    }
                    () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
                }
                if next.is_some_and(|next| next.elapsed() > LATENESS_MAX) {
                    self.cluster.detection.suspicions.lock().forgive(Instant::now());
                }
            }
        }
    }

    /// The majority that has elected this controller is the second witness against its predecessor.
    fn begin_detection(&self) {
        let responds = |id| self.quorum.members().iter().any(|member| member.id == id && member.is_responding);
        let predecessor = self.pinger().and_then(Pinger::take_predecessor);
        let predecessor = predecessor.filter(|lost| lost.loss != Loss::Silent || !responds(lost.id));
        self.cluster.detection.suspicions.lock().activate(predecessor, Instant::now());
    }

    /// Weighs the evidence and carries out a verdict. Returns the time of the next review.
    async fn review(&self, examinations: &mut Examinations) -> Option<Instant> {
        let detection = &self.cluster.detection;
        let local = self.config_rules.local;
        let image = self.image();
        let now = Instant::now();
        let returned = detection.suspicions.lock().take_returned(now);
        returned.into_iter().for_each(|broker| detection.failovers.lock().record_return(broker));
        let (next, convicted) = {
            let mut suspicions = detection.suspicions.lock();
            let before = suspicions.cases_for(NO_BROKER);
            suspicions.record_findings(local, &examinations.findings());
            let next = suspicions.review(|id| image.brokers.get(&id).is_none_or(|broker| broker.fenced), now);
            if suspicions.cases_for(NO_BROKER).iter().any(|case| !before.contains(case)) {
                detection.new_cases.notify_waiters();
            }
            examinations.update(&suspicions.cases_for(local), |id| self.probed_address(image.brokers.get(&id)?));
            (next, suspicions.convicted())
        };
        let Some(broker) = convicted else { return next };
        if let Err(error) = self.fail_over(broker).await {
            if error != Error::Quorum(ProposeError::NotLeader) {
                warn!(%broker, %error, "could not fence a failed broker; trying again");
            }
            sleep(RETRY_PAUSE).await;
        }
        Some(Instant::now())
    }

    /// The listener for other brokers, or else one that is likely to be reachable from here.
    fn probed_address(&self, broker: &Broker) -> Option<String> {
        let listener = self.pinger().and_then(Pinger::witness).map(|witness| &witness.listener);
        let is_loopback = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let rank = |endpoint: &&Endpoint| (Some(&endpoint.name) != listener, is_loopback(&endpoint.host));
        broker.endpoints.iter().min_by_key(rank).map(|endpoint| address(&endpoint.host, endpoint.port))
    }

    /// Carries out the verdict about a broker, if there is one.
    async fn fail_over(&self, id: BrokerId) -> Result<(), Error> {
        let detection = &self.cluster.detection;
        if detection.suspicions.lock().verdict(id).is_none() {
            return Ok(());
        }
        let decided = self.decide(|image| {
            let mut changes = Changes::new(image, &self.cluster.settings);
            let Some(verdict) = detection.suspicions.lock().verdict(id) else { return Ok(changes.with_reply(None)) };
            let broker = image.brokers.get(&id).filter(|broker| broker.incarnation == verdict.incarnation);
            if let Some(grantor) = self.grantor().filter(|_| broker.is_some() && verdict.cause != FailoverCause::Silent)
            {
                grantor.record_death(id);
            }
            match broker.filter(|broker| !broker.fenced && !changes.is_needed_as_second_copy(id)) {
                Some(_) if verdict.cause == FailoverCause::Silent && is_last_in_an_isr(image, id) => changes
                    .update_leaders_and_isrs(BrokerEvent::Leaves(id), |led| led.isr.len() > 1 && led.isr.contains(&id)),
                Some(broker) => heartbeat::fence(&mut changes, broker),
                None => {}
            }
            let effect = broker.filter(|_| changes.len() > 0).map(|broker| (broker.epoch, changes.moved_leaders()));
            if effect.is_some() {
                changes.push(verdict.cause.note(id, verdict.since.elapsed()));
            }
            Ok(changes.with_reply(Some((verdict, effect))))
        });
        let Decided { reply: Some((verdict, effect)), .. } = decided.await? else { return Ok(()) };
        if let Some((broker_epoch, moved_partitions)) = effect {
            detection.failovers.lock().record(Failover {
                broker: id,
                broker_epoch,
                cause: verdict.cause,
                duration: verdict.since.elapsed(),
                moved_partitions,
            });
        }
        let holds = detection.suspicions.lock().record_failover(id, verdict, effect.is_some());
        let image = self.image();
        let is_current = |broker: &Broker| broker.fenced && broker.incarnation == verdict.incarnation;
        if holds && verdict.cause != FailoverCause::Silent && image.brokers.get(&id).is_some_and(is_current) {
            self.sessions(&image).end(id);
        }
        Ok(())
    }

    /// Lets the detector lie: this node has lost the active controller if that is `accused`, or else fails over from that broker.
    #[cfg(debug_assertions)]
    pub async fn accuse(&self, accused: BrokerId, cause: FailoverCause) {
        self.quorum.report_dead_leader(accused);
        let incarnation = self.image().brokers.get(&accused).map(|broker| broker.incarnation);
        if let Some(incarnation) = incarnation.filter(|_| self.is_active() && accused != self.config_rules.local) {
            self.cluster.detection.suspicions.lock().convict((accused, incarnation), cause, Instant::now());
            let _ = self.fail_over(accused).await;
        }
    }
}

/// Stands for any other broker as an observer.
const NO_BROKER: BrokerId = BrokerId(-1);

fn is_last_in_an_isr(image: &ClusterImage, id: BrokerId) -> bool {
    image.topics().flat_map(|topic| &topic.partitions).any(|partition| *partition.isr == [id])
}
