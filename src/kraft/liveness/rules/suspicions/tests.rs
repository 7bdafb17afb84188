//! The evidence that ends a session early, and the evidence that does not.

use super::{OpenConnection, Sign, Suspicions};
use crate::liveness::FailoverCause;
use crate::liveness::Finding;
use crate::types::BrokerId;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

const CONTROLLER: i32 = 100;
const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const SUSPECT: (BrokerId, Uuid) = (BrokerId(1), Uuid::from_u128(1));

/// A controller with the brokers 1, 2 and 3. Broker 1 is the suspect.
struct Cluster {
    suspicions: Suspicions,
    links: BTreeMap<i32, Arc<OpenConnection>>,
    now: Instant,
}

impl Cluster {
    fn new(sign: Sign) -> Cluster {
        let suspicions = Suspicions::new(BrokerId(CONTROLLER), Duration::from_secs(9));
        let links = (1..=3).map(|id| (id, OpenConnection::new(HOST, Arc::default()))).collect();
        let mut cluster = Cluster { suspicions, links, now: Instant::now() };
        cluster.suspicions.record_sign(SUSPECT, &cluster.links[&1], sign, cluster.now);
        cluster.pass(0, &[2, 3]);
        cluster
    }

    /// Lets time pass, after which these brokers ping. Returns the verdict about the suspect.
    fn pass(&mut self, milliseconds: u64, pinging: &[i32]) -> Option<FailoverCause> {
        self.now += Duration::from_millis(milliseconds);
        for id in pinging {
            let process = (BrokerId(*id), Uuid::from_u128(*id as u128));
            self.suspicions.record_sign(process, &self.links[id], Sign::Ping, self.now);
        }
        self.suspicions.review(|_| false, self.now);
        self.suspicions.verdict(SUSPECT.0).map(|verdict| verdict.cause)
    }

    fn find(&mut self, observer: i32, finding: Finding) -> Option<FailoverCause> {
        let cases = self.suspicions.cases_for(BrokerId(observer));
        let case = cases.iter().find(|case| case.broker == SUSPECT.0).expect("the observer is asked");
        self.suspicions.record_findings(BrokerId(observer), &[(case.number, finding)]);
        self.pass(0, &[])
    }

    fn close(&mut self) {
        self.links.remove(&1);
        assert_eq!(self.pass(0, &[]), None, "a closed connection is no evidence");
    }
}

#[test]
fn a_refused_probe_counts_after_an_accepted_one_and_a_second_opinion() {
    let mut cluster = Cluster::new(Sign::Heartbeat);
    cluster.find(CONTROLLER, Finding::Accepts);
    cluster.close();
    assert_eq!(cluster.find(CONTROLLER, Finding::Refuses), None);
    assert_eq!(cluster.find(2, Finding::Accepts), None);
    assert_eq!(cluster.pass(200, &[2, 3]), None);
    assert_eq!(cluster.find(2, Finding::Refuses), Some(FailoverCause::Died));
}

#[test]
fn a_connection_that_was_abandoned_in_an_outage_does_not_hide_a_death() {
    let mut cluster = Cluster::new(Sign::Ping);
    cluster.find(CONTROLLER, Finding::Accepts);
    let _abandoned = cluster.links.insert(1, OpenConnection::new(HOST, Arc::default()));
    cluster.pass(1000, &[1, 2, 3]);
    cluster.close();
    cluster.find(CONTROLLER, Finding::Refuses);
    assert_eq!(cluster.find(2, Finding::Refuses), Some(FailoverCause::Died));
}

#[test]
fn behind_a_firewall_only_a_witness_that_has_reached_the_broker_counts() {
    let mut cluster = Cluster::new(Sign::Heartbeat);
    cluster.find(CONTROLLER, Finding::Refuses);
    cluster.find(2, Finding::Responds);
    cluster.close();
    cluster.find(CONTROLLER, Finding::Refuses);
    assert_eq!(cluster.find(3, Finding::Refuses), None);
    assert_eq!(cluster.pass(5000, &[2, 3]), None, "a broker without pings keeps its session for silence");
    assert_eq!(cluster.find(2, Finding::Refuses), Some(FailoverCause::Died));
}

#[test]
fn silence_needs_a_witness_and_no_other_silent_broker() {
    let mut cluster = Cluster::new(Sign::Ping);
    assert_eq!(cluster.pass(1500, &[2]), None);
    assert_eq!(cluster.find(2, Finding::Silent), None, "3 is silent, too");
    cluster.find(3, Finding::Responds);
    assert_eq!(cluster.pass(0, &[3]), None);
    assert_eq!(cluster.find(3, Finding::Silent), Some(FailoverCause::Silent));
    assert_eq!(cluster.pass(0, &[1]), None, "a sign of life withdraws the verdict");
}

#[test]
fn a_late_controller_counts_silence_from_zero() {
    let mut cluster = Cluster::new(Sign::Ping);
    cluster.pass(1000, &[2, 3]);
    cluster.suspicions.forgive(cluster.now);
    cluster.pass(1000, &[2, 3]);
    assert_eq!(cluster.find(2, Finding::Silent), None);
    assert_eq!(cluster.pass(400, &[2, 3]), Some(FailoverCause::Silent));
}

#[test]
fn a_false_failover_doubles_the_limit_once() {
    let mut cluster = Cluster::new(Sign::Ping);
    for limit in [1400, 2800, 2800] {
        cluster.pass(limit - 1, &[2, 3]);
        assert_eq!(cluster.find(2, Finding::Silent), None);
        assert_eq!(cluster.pass(1, &[2, 3]), Some(FailoverCause::Silent));
        let verdict = cluster.suspicions.verdict(SUSPECT.0).unwrap();
        assert!(cluster.suspicions.record_failover(SUSPECT.0, verdict, true));
        assert_eq!(cluster.suspicions.take_returned(cluster.now), []);
        cluster.pass(100, &[1, 2, 3]);
        assert_eq!(cluster.suspicions.take_returned(cluster.now), [SUSPECT.0]);
    }
}

#[test]
fn a_copy_does_not_count_as_a_restart() {
    let mut cluster = Cluster::new(Sign::Heartbeat);
    let register = |cluster: &mut Cluster, after_ms, host| {
        cluster.pass(after_ms, &[2, 3]);
        cluster.suspicions.record_successor(SUSPECT, host, cluster.now);
        cluster.pass(0, &[])
    };
    assert_eq!(register(&mut cluster, 1000, HOST), None, "the original is connected");
    cluster.close();
    assert_eq!(register(&mut cluster, 50, HOST), None, "the original may be reconnecting");
    assert_eq!(register(&mut cluster, 200, Ipv4Addr::new(127, 0, 0, 2).into()), None);
    assert_eq!(register(&mut cluster, 0, HOST), Some(FailoverCause::Restarted));
}
