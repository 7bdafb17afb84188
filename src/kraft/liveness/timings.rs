//! The intervals and timeouts of failure detection.

use std::time::Duration;

// Pings

/// The number of connections on which a node pings. One may be waiting for a retransmission.
pub const LANES: u8 = 2;
/// The interval of a node's pings, on all its connections together.
pub const PING_INTERVAL: Duration = Duration::from_millis(200);
/// The silence after which other brokers examine a node.
pub const SUSPICIOUS_SILENCE: Duration = Duration::from_millis(700);
/// The silence after which a node counts as failed.
pub const SILENCE_MAX: Duration = Duration::from_millis(1400);
/// An observer whose timer is later than this may have missed signs of life, and counts all silences from zero.
pub const LATENESS_MAX: Duration = Duration::from_millis(250);
/// The first attempts to connect follow each other quickly, because a dying process closes its listener last or first.
pub const QUICK_ATTEMPTS: u32 = 10;
pub const QUICK_PAUSE: Duration = Duration::from_millis(25);
/// The pause between later attempts.
pub const CONNECT_PAUSE: Duration = Duration::from_millis(250);
/// A connection without a response is replaced after this time, because TCP would retransmit ever more rarely.
pub const PING_TIMEOUT: Duration = Duration::from_secs(3);
pub const PORT_TIMEOUT: Duration = Duration::from_millis(100);
/// The interval of checks while the controller is silent.
pub const PING_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A later election did not follow from the loss. The whole network may have been down.
pub const ELECTION_WITHIN: Duration = Duration::from_millis(3500);

// The verdicts of the active controller

/// How long a new case has priority: findings are then collected at short intervals.
pub const URGENT_FOR: Duration = Duration::from_millis(300);
pub const URGENT_REVIEW_INTERVAL: Duration = Duration::from_millis(10);
pub const REVIEW_INTERVAL: Duration = Duration::from_millis(50);
/// How long the controller waits for a second opinion on a refused probe.
pub const WITNESS_WAIT: Duration = Duration::from_millis(150);
/// A running broker whose connections were reset has new ones within this time.
pub const RECONNECT_TIME: Duration = Duration::from_millis(200);
/// A connection no longer counts when others have carried the signs for this long. If its process has left it while the network was down,
/// it stays open here even after the death of that process.
pub const ABANDONED_AFTER: Duration = Duration::from_secs(1);
/// How often, and for how long at most, the controller finds out who can reach a running broker.
pub const CALIBRATION_INTERVAL: Duration = Duration::from_secs(30);
pub const CALIBRATION_TIME_MAX: Duration = Duration::from_secs(1);
/// How much longer a broker may be silent if another one reaches it. Without this controller, it cannot remove a follower from an ISR.
pub const CUT_OFF_PATIENCE: Duration = Duration::from_secs(2);
/// How long a false failover raises the bar.
pub const BACKOFF_TIME: Duration = Duration::from_secs(300);
/// How long the response to a ping waits while findings are urgent.
pub const URGENT_PING_INTERVAL: Duration = Duration::from_millis(15);
/// How long a broker has for accepting a connection, and for its response.
pub const EXAMINATION_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the ports stay closed after a crash. The other nodes need about 60 ms to find them closed twice, and to agree on that.
pub const CLOSED_AFTER_CRASH: Duration = Duration::from_millis(150);

// Links between brokers

pub const PROBE_INTERVAL: Duration = Duration::from_millis(500);
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// After a failure of this length, the connections of fetchers may be dead, or wait long for their next retransmission.
pub const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// A broker that sends probes is silent after this time without a request.
pub const LINK_SILENCE_MAX: Duration = Duration::from_millis(3500);
/// The limit for a broker that sends no probes, and may be collecting garbage, or that has not sent its first one. It is the default of
/// `broker.session.timeout.ms`.
pub const PATIENT_SILENCE_MAX: Duration = Duration::from_secs(9);
/// How long a broker without probes counts as silent. It may only have nothing to fetch.
pub const PATIENT_SILENCE_LASTS: Duration = Duration::from_secs(10);
/// A direction of a link is in doubt after this time. When a fault begins, all links that it affects are in doubt before one is silent.
pub const IN_DOUBT: Duration = Duration::from_millis(2500);
/// A broker that has answered a probe within this time is alive.
pub const ANSWERED_WITHIN: Duration = Duration::from_millis(1250);
/// A broker that has answered no probe for this long is unlikely to answer another request.
pub const OVERDUE: Duration = Duration::from_millis(1750);
/// The longest step of time. After a pause of this process, requests may be waiting in its sockets.
pub const STEP_MAX: Duration = Duration::from_secs(1);
/// A link flaps if it fails again within this time.
pub const FLAPS_WITHIN: Duration = Duration::from_secs(5 * 60);
/// How long a link that flaps must work before its broker joins ISRs. Each further failure doubles the time.
pub const FIRST_HOLD: Duration = Duration::from_secs(10);
pub const HOLD_MAX: Duration = Duration::from_secs(80);
/// A broker has lost the controllers if they have answered no heartbeat for this long.
pub const ISOLATED_AFTER: Duration = Duration::from_secs(3);
/// A broker that is held back for this long is logged. The two directions of a link recover at different times.
pub const HOLD_LOGGED_AFTER: Duration = Duration::from_secs(3);

// Help for clients

/// How long after the start of a suspicion a fence is expected. It leaves time for the election of a controller, and is below the
/// shortest request timeout that the manual recommends.
pub const VERDICT_WAIT_MAX: Duration = Duration::from_millis(800);
/// A fenced broker is silent if it neither responds nor refuses a connection within this time.
pub const FENCED_SILENCE: Duration = Duration::from_millis(200);

// Leases

/// How long a lease binds its grantor. A silent node may have got one up to a ping's interval after its last ping, and its failover must
/// not wait for that.
pub const LEASE_TIME: Duration = SILENCE_MAX.saturating_sub(PING_INTERVAL);
/// How much earlier the holder lets it end, because its clock may be slower.
pub const LEASE_MARGIN: Duration = Duration::from_millis(30);
/// The interval of a broker's requests to each controller. Those to other brokers go with the probes.
pub const RENEWAL_INTERVAL: Duration = Duration::from_millis(300);
/// The first pause between the requests of a broker that waits for a lease to end or to begin. It doubles up to [`LEASE_POLL_MAX`].
pub const LEASE_POLL_MIN: Duration = Duration::from_millis(2);
/// The longest of these pauses.
pub const LEASE_POLL_MAX: Duration = Duration::from_millis(100);
