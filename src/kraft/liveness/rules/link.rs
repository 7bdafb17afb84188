//! The state of the link to one other broker, in both directions. This is pure: time passes only in [`Link::advance`].

use crate::liveness::DiskStatus;
use crate::liveness::timings::{
    ANSWERED_WITHIN, FIRST_HOLD, FLAPS_WITHIN, HOLD_MAX, IN_DOUBT, LINK_SILENCE_MAX, OVERDUE, PATIENT_SILENCE_LASTS,
    PATIENT_SILENCE_MAX, STEP_MAX,
};
use crate::peers::{LinkFaults, Missing};
use crate::types::BrokerId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The other end of a broken link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherEnd {
    /// Its requests do not arrive.
    Silent,
    /// Its requests arrive, but it does not respond to probes.
    Unreachable,
}

/// What has arrived from a broker since the last step.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Arrivals {
    /// A fetch or a probe, with the time for which it may wait here.
    pub(crate) fetch: Option<Duration>,
    /// The response to a probe of this broker.
    pub(crate) has_answered: bool,
}

/// The link to one process of another broker.
#[derive(Debug, Default)]
pub struct Link {
    has_probes: bool,
    /// The time since its last request, while both brokers were active.
    pub silence: Duration,
    /// The wait of that request; `None` before the first one.
    wait: Option<Duration>,
    /// The time since its last response to a probe.
    unanswered: Duration,
    /// The time for which the link has worked since its last failure; `None` if it has not failed lately.
    repaired_for: Option<Duration>,
    /// How long it must work before its broker joins ISRs.
    hold: Duration,
    /// From its last response.
    pub(crate) disk: Option<DiskStatus>,
}

impl Link {
    /// The link to a broker that sends and gets probes.
    pub(crate) fn with_probes() -> Link {
        Link { has_probes: true, ..Link::default() }
    }

    /// Lets time pass while both brokers are active.
    pub(crate) fn advance(&mut self, elapsed: Duration, arrivals: Arrivals) {
        let step = elapsed.min(STEP_MAX);
        let was_silent = self.missing().is_some();
        self.silence = if arrivals.fetch.is_some() { Duration::ZERO } else { self.silence + step };
        self.wait = arrivals.fetch.or(self.wait);
        if !self.has_probes {
            return;
        }
        self.unanswered = if arrivals.has_answered { Duration::ZERO } else { self.unanswered + step };
        if self.missing().is_none() {
            self.repaired_for = self.repaired_for.map(|time| time + step).filter(|time| *time < FLAPS_WITHIN);
        } else if !was_silent {
            let flaps = self.repaired_for.replace(Duration::ZERO).is_some();
            self.hold = if flaps { (2 * self.hold).clamp(FIRST_HOLD, HOLD_MAX) } else { Duration::ZERO };
        }
    }

    /// Ends the silence, because one of the brokers is fenced or stopping. The controllers have removed it from the ISRs.
    pub(crate) fn suspend(&mut self) {
        self.silence = Duration::ZERO;
        self.wait = None;
    }

    /// Why the broker joins only ISRs that need it, although its requests arrive.
    pub(crate) fn reason_to_hold_back(&self) -> Option<&'static str> {
        if self.silence >= IN_DOUBT {
            None
        } else if self.is_unreachable() {
            Some("this broker cannot reach its listener")
        } else if self.has_slow_disk() {
            Some("its disk is far slower than those of the others")
        } else {
            self.is_on_probation().then_some("the link to it has failed repeatedly")
        }
    }

    /// Whether the broker has just answered a probe.
    fn is_answering(&self) -> bool {
        self.has_probes && self.unanswered < ANSWERED_WITHIN
    }

    /// Whether the broker has just sent a probe or answered one.
    pub fn is_alive(&self) -> bool {
        self.is_answering() || (self.has_probes && self.wait.is_some() && self.silence < ANSWERED_WITHIN)
    }

    /// The state of the other end; `None` if the link works in both directions.
    pub fn broken_end(&self) -> Option<OtherEnd> {
        if self.missing() == Some(Missing::Probes) {
            return Some(OtherEnd::Silent);
        }
        // If both directions fail, the silence can begin a moment later.
        (self.unanswered >= LINK_SILENCE_MAX && !self.is_in_doubt()).then_some(OtherEnd::Unreachable)
    }

    /// The time since the last request or the last response, whichever is longer.
    pub fn broken_for(&self) -> Duration {
        self.silence.max(self.unanswered)
    }

    fn missing(&self) -> Option<Missing> {
        if self.has_probes {
            let limit = if self.wait.is_some() { LINK_SILENCE_MAX } else { PATIENT_SILENCE_MAX };
            return (self.silence >= limit).then_some(Missing::Probes);
        }
        let limit = self.wait? + PATIENT_SILENCE_MAX;
        (limit..limit + PATIENT_SILENCE_LASTS).contains(&self.silence).then_some(Missing::Fetches)
    }

    fn is_in_doubt(&self) -> bool {
        let wait = self.wait.filter(|_| !self.has_probes).unwrap_or_default();
        self.silence >= IN_DOUBT + wait
    }

    fn is_unreachable(&self) -> bool {
        self.unanswered >= IN_DOUBT
    }

    fn has_slow_disk(&self) -> bool {
        self.disk.is_some_and(|disk| disk.has_given_way)
    }

    /// How long the broker's disk takes, if it has said so lately.
    fn disk_delay(&self) -> Option<Duration> {
        self.disk.filter(|_| self.unanswered < OVERDUE).map(|disk| Duration::from_millis(disk.delay_ms.into()))
    }

    fn is_on_probation(&self) -> bool {
        self.repaired_for.is_some_and(|time| time < self.hold)
    }
}

/// The faults of the links to all other active brokers.
pub(crate) fn faults(links: &BTreeMap<BrokerId, &Link>) -> LinkFaults {
    let those = |is: fn(&Link) -> bool| links.iter().filter(|(_, link)| is(link)).map(|(id, _)| *id).collect();
    let silent: BTreeMap<_, _> = links.iter().filter_map(|(id, link)| Some((*id, link.missing()?))).collect();
    // Of two brokers, each would blame itself for a link that has failed in both directions.
    let is_own_fault = links.len() > 1 || links.values().all(|link| link.is_answering());
    LinkFaults {
        is_cut_off: !silent.is_empty() && is_own_fault && links.values().all(|link| link.is_in_doubt()),
        // Of two brokers, the other one gives way, because nobody reaches it.
        cannot_connect: links.len() > 1 && links.values().all(|link| link.broken_end() == Some(OtherEnd::Unreachable)),
        silent,
        unreachable: those(|link| link.unanswered >= OVERDUE),
        held_back: those(|link| link.is_unreachable() || link.is_on_probation() || link.has_slow_disk()),
        disk_delays: links.iter().filter_map(|(id, link)| Some((*id, link.disk_delay()?))).collect(),
        answering: those(|link| link.missing().is_some() && link.is_answering()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(250);
    const BOTH_WAYS: Arrivals = Arrivals { fetch: Some(Duration::ZERO), has_answered: true };
    const NOTHING: Arrivals = Arrivals { fetch: None, has_answered: false };
    const ONLY_ANSWERS: Arrivals = Arrivals { fetch: None, has_answered: true };
    const ONLY_FETCHES: Arrivals = Arrivals { fetch: Some(Duration::ZERO), has_answered: false };

    fn pass(link: &mut Link, milliseconds: u32, arrivals: Arrivals) {
        (0..milliseconds / 250).for_each(|_| link.advance(STEP, arrivals));
    }

    /// A link that has worked, and then has these arrivals.
    fn after(milliseconds: u32, arrivals: Arrivals) -> Link {
        let mut link = Link::with_probes();
        link.advance(STEP, BOTH_WAYS);
        pass(&mut link, milliseconds, arrivals);
        link
    }

    fn faults_of(links: &[&Link]) -> LinkFaults {
        faults(&(2..).map(BrokerId).zip(links.iter().copied()).collect())
    }

    #[test]
    fn a_broker_is_silent_after_three_and_a_half_seconds_until_its_next_request() {
        assert_eq!(after(3250, NOTHING).missing(), None);
        let mut link = after(3500, NOTHING);
        assert_eq!(link.missing(), Some(Missing::Probes));
        link.advance(STEP, BOTH_WAYS);
        assert_eq!(faults_of(&[&link]), LinkFaults::default());
    }

    #[test]
    fn a_pause_of_this_process_is_no_fault_of_others() {
        let mut link = after(500, NOTHING);
        link.advance(Duration::from_secs(60), NOTHING);
        assert_eq!(faults_of(&[&link]), LinkFaults::default());
    }

    #[test]
    fn a_broker_that_was_just_unfenced_has_more_time_for_its_first_probe() {
        let mut link = after(3500, NOTHING);
        link.suspend();
        pass(&mut link, 8750, NOTHING);
        assert_eq!(link.missing(), None);
        pass(&mut link, 250, NOTHING);
        assert_eq!(link.missing(), Some(Missing::Probes));
    }

    #[test]
    fn a_broker_without_probes_has_a_session_after_the_wait_of_its_last_fetch() {
        let mut link = Link::default();
        pass(&mut link, 12_000, NOTHING);
        assert_eq!(link.missing(), None, "it has never fetched");
        link.advance(STEP, Arrivals { fetch: Some(Duration::from_secs(5)), has_answered: false });
        pass(&mut link, 13_750, NOTHING);
        assert_eq!(faults_of(&[&link]), LinkFaults::default());
        pass(&mut link, 250, NOTHING);
        assert_eq!(link.missing(), Some(Missing::Fetches));
        pass(&mut link, 10_000, NOTHING);
        assert_eq!(faults_of(&[&link]), LinkFaults::default(), "it has nothing to fetch");
    }

    #[test]
    fn a_broker_is_cut_off_if_no_other_one_reaches_it() {
        let is_cut_off = |links: &[&Link]| faults_of(links).is_cut_off;
        let broken = after(3500, NOTHING);
        assert!(!is_cut_off(&[&broken, &after(3500, BOTH_WAYS)]));
        assert!(is_cut_off(&[&broken, &after(2750, NOTHING)]), "the last probes arrived at different times");
        assert!(!is_cut_off(&[&after(3250, NOTHING), &after(3250, NOTHING)]));
        assert!(!is_cut_off(&[&broken]), "the only other broker sees the same");
        assert!(is_cut_off(&[&after(3500, ONLY_ANSWERS)]));
    }

    #[test]
    fn a_broker_whose_listener_is_unreachable_is_held_back_before_it_gives_way() {
        let mut link = after(2500, ONLY_FETCHES);
        assert!(faults_of(&[&link]).held_back.contains(&BrokerId(2)) && link.reason_to_hold_back().is_some());
        link.advance(STEP, BOTH_WAYS);
        assert_eq!(faults_of(&[&link]), LinkFaults::default());
    }

    #[test]
    fn a_broker_cannot_connect_if_several_others_reach_it_and_none_answers() {
        let cannot_connect = |links: &[&Link]| faults_of(links).cannot_connect;
        let one_way = after(3500, ONLY_FETCHES);
        assert!(cannot_connect(&[&one_way, &one_way]));
        assert!(!cannot_connect(&[&one_way]));
        assert!(!cannot_connect(&[&one_way, &after(3500, BOTH_WAYS)]));
        assert!(!cannot_connect(&[&one_way, &after(3500, NOTHING)]));
    }

    #[test]
    fn a_link_that_flaps_must_work_for_longer_after_each_failure() {
        let mut link = after(0, NOTHING);
        let fail_and_recover = |link: &mut Link| {
            pass(link, 20_000, NOTHING);
            let mut steps = 0;
            while !faults_of(&[&*link]).held_back.is_empty() {
                link.advance(STEP, BOTH_WAYS);
                steps += 1;
            }
            (steps * STEP).as_secs()
        };
        assert_eq!([(); 6].map(|()| fail_and_recover(&mut link)), [0, 10, 20, 40, 80, 80]);
        pass(&mut link, 300_000, BOTH_WAYS);
        assert_eq!(fail_and_recover(&mut link), 0);
    }
}
