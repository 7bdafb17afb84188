//! Weighs the evidence that a broker has failed. No I/O, and no clock of its own.
//!
//! | verdict | needs |
//! |---|---|
//! | died | its connections are closed; an observer that has reached its listener before is refused; no observer is accepted |
//! | restarted | its connections have been closed for a moment, and its successor registers from the same host |
//! | silent | its pings have ended; another broker gets no response, and none gets one; no other broker is silent |
//! | silent | its pings have ended two seconds longer ago; another broker gets a response; no other broker is silent |
//!
//! Invariants:
//! * only a process that has contacted this controller is examined, so a copy of a cluster never probes the original;
//! * every sign of life withdraws a verdict.
//!
//! When all brokers die within a moment, they are fenced one at a time, as after expired sessions. Any order is safe:
//! the last replicas to leave the ISR held every committed record, and become eligible leader replicas. When brokers
//! return, the controller compares their logs.
//!
//! If the failed node was the active controller, the controller that takes over was pinging that node, and can fence
//! its broker without a probe.
//!
//! With `min.insync.replicas=1`, the controller waits for the session to expire if a partition has three or more
//! replicas, but only the failed broker and one other are in sync. Fencing the failed broker would leave the other to
//! acknowledge `acks=all` writes alone, although it may be failing too.
//!
//! The back-off after a false alarm is only in the active controller's memory, so a new active controller does not
//! inherit it.

use super::cause::FailoverCause;
use crate::liveness::timings::{
    ABANDONED_AFTER, BACKOFF_TIME, CALIBRATION_INTERVAL, CALIBRATION_TIME_MAX, CUT_OFF_PATIENCE, RECONNECT_TIME,
    REVIEW_INTERVAL, SILENCE_MAX, SUSPICIOUS_SILENCE, URGENT_FOR, URGENT_REVIEW_INTERVAL, WITNESS_WAIT,
};
use crate::liveness::{Case, Finding, Loss, Predecessor};
use crate::types::BrokerId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use uuid::Uuid;

/// A connection that carries the heartbeats or pings of a broker. Its owner drops it when the connection closes.
#[derive(Debug)]
pub struct OpenConnection {
    host: IpAddr,
    closed: Arc<Notify>,
}

impl OpenConnection {
    pub(crate) fn new(host: IpAddr, closed: Arc<Notify>) -> Arc<OpenConnection> {
        Arc::new(OpenConnection { host, closed })
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.closed.notify_one();
    }
}

/// The kind of a sign of life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    Heartbeat,
    Ping,
}

/// The conclusion that a process has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) incarnation: Uuid,
    pub(crate) cause: FailoverCause,
    /// The end of its connections, or its last sign of life.
    pub(crate) since: Instant,
}

/// The evidence about all brokers.
#[derive(Debug)]
pub(crate) struct Suspicions {
    local: BrokerId,
    session_timeout: Duration,
    processes: BTreeMap<BrokerId, Process>,
    /// The cause of each broker's last false failover, and when it proved false.
    backoffs: BTreeMap<BrokerId, (FailoverCause, Instant)>,
    /// Silence before this time does not count.
    attentive_since: Option<Instant>,
    cases_opened: u64,
}

#[derive(Debug)]
struct Process {
    incarnation: Uuid,
    host: Option<IpAddr>,
    /// Its connections, each with the time of its last sign.
    links: Vec<(Weak<OpenConnection>, Instant)>,
    closed_at: Option<Instant>,
    last_sign: Instant,
    sends_pings: bool,
    /// The observers that have reached its listener.
    reached_by: BTreeSet<BrokerId>,
    next_calibration: Instant,
    case: Option<OpenCase>,
    verdict: Option<Verdict>,
    /// The verdict that was carried out, and the last sign of life before it.
    failover: Option<(FailoverCause, Instant)>,
}

#[derive(Debug)]
struct OpenCase {
    number: u64,
    reason: Reason,
    opened_at: Instant,
    findings: BTreeMap<BrokerId, Finding>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    Closed,
    Silent,
    Calibration,
}

impl Process {
    fn new(incarnation: Uuid, now: Instant) -> Process {
        Process {
            incarnation,
            host: None,
            links: Vec::new(),
            closed_at: None,
            last_sign: now,
            sends_pings: false,
            reached_by: BTreeSet::new(),
            next_calibration: now,
            case: None,
            verdict: None,
            failover: None,
        }
    }

    fn is_linked(&self) -> bool {
        self.links.iter().any(|(link, used_at)| link.strong_count() > 0 && self.last_sign < *used_at + ABANDONED_AFTER)
    }

    fn convict(&mut self, cause: FailoverCause) {
        let since = self.closed_at.filter(|_| cause != FailoverCause::Silent).unwrap_or(self.last_sign);
        self.verdict = Some(Verdict { incarnation: self.incarnation, cause, since });
    }
}

impl Suspicions {
    pub(crate) fn new(local: BrokerId, session_timeout: Duration) -> Suspicions {
        Suspicions {
            local,
            session_timeout,
            processes: BTreeMap::new(),
            backoffs: BTreeMap::new(),
            attentive_since: None,
            cases_opened: 0,
        }
    }

    /// Removes the evidence from earlier terms of this controller, and adds that about its predecessor.
    pub(crate) fn activate(&mut self, predecessor: Option<Predecessor>, now: Instant) {
        self.processes.retain(|_, process| process.is_linked() && now < process.last_sign + SUSPICIOUS_SILENCE);
        let Some(Predecessor { id, incarnation, loss, last_sign, closed_at }) = predecessor else { return };
        let mut process = Process { closed_at, ..Process::new(incarnation, last_sign) };
        process.convict(match loss {
            Loss::Died => FailoverCause::Died,
            Loss::Restarted => FailoverCause::Restarted,
            Loss::Silent => FailoverCause::Silent,
        });
        self.processes.entry(id).or_insert(process);
    }

    /// Counts all silences from now, because this controller may have missed signs of life.
    pub(crate) fn forgive(&mut self, now: Instant) {
        self.attentive_since = Some(now);
    }

    /// Records a message of a registered process. Returns whether a review is due.
    pub(crate) fn record_sign(
        &mut self,
        id: (BrokerId, Uuid),
        link: &Arc<OpenConnection>,
        sign: Sign,
        now: Instant,
    ) -> bool {
        let (id, incarnation) = id;
        let process = self.processes.entry(id).or_insert_with(|| Process::new(incarnation, now));
        if process.incarnation != incarnation {
            *process = Process::new(incarnation, now);
        }
        let is_new = !process.links.iter().any(|(known, _)| known.as_ptr() == Arc::as_ptr(link));
        process.links.retain(|(known, _)| known.strong_count() > 0 && known.as_ptr() != Arc::as_ptr(link));
        process.links.push((Arc::downgrade(link), now));
        process.host = Some(link.host);
        process.closed_at = None;
        process.last_sign = now;
        process.sends_pings |= sign == Sign::Ping;
        process.verdict = None;
        is_new || process.failover.is_some()
    }

    /// Records what an observer has found.
    pub(crate) fn record_findings(&mut self, observer: BrokerId, findings: &[(u64, Finding)]) {
        for process in self.processes.values_mut() {
            let Some(case) = &mut process.case else { continue };
            let Some((_, finding)) = findings.iter().find(|(number, _)| *number == case.number) else { continue };
            case.findings.insert(observer, *finding);
            if case.reason == Reason::Calibration && *finding == Finding::Refuses {
                process.reached_by.remove(&observer);
            } else if case.reason == Reason::Calibration && *finding != Finding::Silent {
                process.reached_by.insert(observer);
            }
        }
    }

    /// The brokers that an observer should examine.
    pub(crate) fn cases_for(&self, observer: BrokerId) -> Vec<Case> {
        let cases = self.processes.iter().filter_map(|(id, process)| Some((*id, process.case.as_ref()?)));
        // Other brokers are calibrated only if this controller cannot reach the listener.
        let is_needed = |case: &OpenCase| {
            observer == self.local
                || case.reason != Reason::Calibration
                || case.findings.get(&self.local).is_some_and(|own| *own != Finding::Accepts)
        };
        let cases = cases.filter(|(id, case)| *id != observer && is_needed(case));
        cases.map(|(broker, case)| Case { number: case.number, broker }).collect()
    }

    /// Whether findings are awaited that may lead to a verdict at once.
    pub(crate) fn is_urgent(&self, now: Instant) -> bool {
        let mut cases = self.processes.values().filter_map(|process| process.case.as_ref());
        cases.any(|case| case.reason == Reason::Closed && now < case.opened_at + URGENT_FOR)
    }

    /// The brokers whose failover has proved false since the last call.
    pub(crate) fn take_returned(&mut self, now: Instant) -> Vec<BrokerId> {
        let mut returned = Vec::new();
        for (id, process) in &mut self.processes {
            let last_sign = process.last_sign;
            if let Some((cause, before)) = process.failover.take_if(|(_, before)| last_sign > *before)
                && last_sign < before + self.session_timeout
            {
                self.backoffs.insert(*id, (cause, now));
                returned.push(*id);
            }
        }
        returned
    }

    /// Opens and closes cases, and reaches verdicts. Returns the time of the next review, unless there is nothing to watch.
    pub(crate) fn review(&mut self, is_fenced: impl Fn(BrokerId) -> bool, now: Instant) -> Option<Instant> {
        self.backoffs.retain(|_, (_, since)| now < *since + BACKOFF_TIME);
        let timeout = self.session_timeout;
        self.processes.retain(|id, process| !is_fenced(*id) || now < process.last_sign + timeout);
        let ids: Vec<BrokerId> = self.processes.keys().copied().collect();
        for id in &ids {
            self.update_case(*id, is_fenced(*id), now);
        }
        for id in &ids {
            if let Some(cause) = self.judge(*id, now)
                && let Some(process) = self.processes.get_mut(id)
            {
                process.convict(cause);
            }
        }
        let due = |process: &Process| match &process.case {
            Some(case) if now < case.opened_at + URGENT_FOR => now + URGENT_REVIEW_INTERVAL,
            Some(_) => now + REVIEW_INTERVAL,
            None if process.sends_pings => (self.silent_since(process) + SUSPICIOUS_SILENCE).max(now + REVIEW_INTERVAL),
            None => now + CALIBRATION_TIME_MAX,
        };
        self.processes.values().map(due).min()
    }

    fn silent_since(&self, process: &Process) -> Instant {
        self.attentive_since.map_or(process.last_sign, |since| since.max(process.last_sign))
    }

    fn is_silent(&self, process: &Process, limit: Duration, now: Instant) -> bool {
        process.sends_pings && now >= self.silent_since(process) + limit
    }

    fn update_case(&mut self, id: BrokerId, is_fenced: bool, now: Instant) {
        let is_silent = !is_fenced && self.is_silent(&self.processes[&id], SUSPICIOUS_SILENCE, now);
        let Some(process) = self.processes.get_mut(&id) else { return };
        let is_calibrating = process.case.as_ref().is_some_and(|case| {
            case.reason == Reason::Calibration
                && now < case.opened_at + CALIBRATION_TIME_MAX
                && case.findings.get(&self.local) != Some(&Finding::Accepts)
        });
        let reason = if process.failover.is_some() || process.verdict.is_some() {
            None
        } else if !process.is_linked() {
            process.closed_at.get_or_insert(now);
            Some(Reason::Closed)
        } else if is_silent {
            Some(Reason::Silent)
        } else {
            (is_calibrating || now >= process.next_calibration).then_some(Reason::Calibration)
        };
        if reason == Some(Reason::Calibration) {
            // A JVM broker opens its listeners after its first heartbeats.
            let is_reached = !process.reached_by.is_empty();
            process.next_calibration = now + if is_reached { CALIBRATION_INTERVAL } else { CALIBRATION_TIME_MAX * 2 };
        }
        if process.case.as_ref().map(|case| case.reason) != reason {
            self.cases_opened += 1;
            let number = self.cases_opened;
            process.case = reason.map(|reason| OpenCase { number, reason, opened_at: now, findings: BTreeMap::new() });
        }
    }

    fn judge(&self, id: BrokerId, now: Instant) -> Option<FailoverCause> {
        let process = &self.processes[&id];
        let case = process.case.as_ref().filter(|case| case.reason != Reason::Calibration)?;
        let backoff = self.backoffs.get(&id).map(|(cause, _)| *cause);
        let mut others = self.processes.iter().filter(|(other, _)| **other != id).map(|(_, process)| process);
        let reports = || case.findings.iter().filter(|(observer, _)| **observer != self.local).map(|(_, found)| *found);
        let is_refused = |(observer, finding): (&BrokerId, &Finding)| {
            *finding == Finding::Refuses && process.reached_by.contains(observer)
        };
        let awaits_witness = reports().next().is_none()
            && now < case.opened_at + WITNESS_WAIT
            && others.clone().any(|other| other.sends_pings && other.is_linked());
        if case.reason == Reason::Closed
            && backoff != Some(FailoverCause::Died)
            && !awaits_witness
            && case.findings.iter().any(is_refused)
            && !case.findings.values().any(|finding| matches!(finding, Finding::Accepts | Finding::Responds))
        {
            return Some(FailoverCause::Died);
        }
        let limit = if backoff.is_some() { SILENCE_MAX * 2 } else { SILENCE_MAX };
        let is_also_silent = |other: &Process| other.case.is_some() && self.is_silent(other, SUSPICIOUS_SILENCE, now);
        let is_confirmed = if reports().any(|finding| finding == Finding::Responds) {
            self.is_silent(process, limit + CUT_OFF_PATIENCE, now)
        } else {
            self.is_silent(process, limit, now)
                && reports().any(|finding| matches!(finding, Finding::Silent | Finding::Refuses))
        };
        let is_silent = is_confirmed && !others.any(is_also_silent);
        is_silent.then_some(FailoverCause::Silent)
    }

    /// Judges a process whose successor, with the same directories and addresses, registers from `host`.
    pub(crate) fn record_successor(&mut self, (id, incarnation): (BrokerId, Uuid), host: IpAddr, now: Instant) {
        if let Some(process) = self.processes.get_mut(&id)
            && process.incarnation == incarnation
            && process.host.is_none_or(|known| known == host)
            && !process.is_linked()
            && now >= *process.closed_at.get_or_insert(now) + RECONNECT_TIME
        {
            process.convict(FailoverCause::Restarted);
        }
    }

    /// Reaches a verdict without evidence.
    #[cfg(debug_assertions)]
    pub(crate) fn convict(&mut self, (id, incarnation): (BrokerId, Uuid), cause: FailoverCause, now: Instant) {
        let process = self.processes.entry(id).or_insert_with(|| Process::new(incarnation, now));
        process.convict(cause);
    }

    /// The verdict about a broker that has not been carried out.
    pub(crate) fn verdict(&self, id: BrokerId) -> Option<Verdict> {
        self.processes.get(&id)?.verdict
    }

    /// A broker with such a verdict.
    pub(crate) fn convicted(&self) -> Option<BrokerId> {
        self.processes.iter().find(|(_, process)| process.verdict.is_some()).map(|(id, _)| *id)
    }

    /// Records that a verdict was carried out. Returns whether it still holds.
    pub(crate) fn record_failover(&mut self, id: BrokerId, verdict: Verdict, has_changed: bool) -> bool {
        let Some(process) = self.processes.get_mut(&id).filter(|known| known.incarnation == verdict.incarnation) else {
            return false;
        };
        let holds = process.verdict.take().is_some();
        if has_changed {
            process.failover = Some((verdict.cause, if holds { process.last_sign } else { verdict.since }));
            process.case = None;
        } else if holds && process.failover.is_none() {
            self.processes.remove(&id);
        }
        holds
    }
}

#[cfg(test)]
mod tests;
