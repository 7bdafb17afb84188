//! Request statistics: the number of requests and their latency, from receiving the last byte to sending the response.
//!
//! Source: `RequestChannel.Metrics`.

use crate::api::Call;
use crate::runtime::metrics::{Distribution, Histogram, PerThread};
use crate::wire::api::{APIS, Api, ApiKey};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// Equal requests that arrived together and whose responses have not been sent yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) received_at: Instant,
    /// How long they waited for records, replicas, the disk or other clients.
    pub(super) waited: Duration,
    pub(super) count: u64,
}

impl Answered {
    pub(super) fn new(call: &Call<'_>, waited: Duration) -> Answered {
        Answered { api: call.api, version: call.version, received_at: call.received_at, waited, count: 1 }
    }

    /// Adds `other` if it differs only in the number of requests. Returns whether it did.
    pub(super) fn merge(&mut self, other: &Answered) -> bool {
        let kind = |answered: &Answered| (answered.api, answered.version, answered.received_at, answered.waited);
        let is_alike = kind(self) == kind(other);
        self.count += if is_alike { other.count } else { 0 };
        is_alike
    }
}

/// An upper bound for the number of versions of an API.
const VERSIONS_MAX: usize = 32;

/// Latencies of one API version, recorded by one thread.
#[derive(Debug, Default)]
struct Times {
    /// Requests that waited for nothing.
    quick: Histogram,
    /// Requests that waited: latencies with and without their waits.
    waiting: Histogram,
    local_time: Histogram,
}

/// Latencies by API, in the order of [`APIS`], and by version. Unused entries take no memory.
#[derive(Debug)]
struct ByApi(Box<[OnceLock<Box<Times>>]>);

impl Default for ByApi {
    fn default() -> Self {
        ByApi((0..APIS.len() * VERSIONS_MAX).map(|_| OnceLock::new()).collect())
    }
}

/// Statistics of all requests since startup.
#[derive(Debug, Default)]
pub(super) struct Requests(PerThread<ByApi>);

/// Statistics of the requests of one API since startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestStatistics {
    /// The API.
    pub api: ApiKey,
    /// The number of requests for each version that was used.
    pub versions: Vec<(i16, u64)>,
    /// Latencies.
    pub total: Distribution,
    /// Latencies without waits for records, replicas, the disk and other clients.
    pub local_time: Distribution,
}

impl Requests {
    /// Records requests whose responses were sent at `sent`.
    #[inline]
    pub(super) fn record(&self, answered: &Answered, sent: Instant) {
        let Answered { api, version, received_at, waited, count } = *answered;
        let times = &self.0.mine().0[api.row() * VERSIONS_MAX + version as usize % VERSIONS_MAX];
        let times = times.get_or_init(Box::default);
        let total = sent.saturating_duration_since(received_at);
        if waited.is_zero() {
            times.quick.record(total, count);
        } else {
            times.waiting.record(total, count);
            times.local_time.record(total.saturating_sub(waited), count);
        }
    }

    /// The statistics of each API that was used.
    pub(super) fn read(&self) -> Vec<RequestStatistics> {
        let read = |(row, api): (usize, &Api)| {
            let (mut versions, mut total, mut local_time) =
                (Vec::new(), Distribution::default(), Distribution::default());
            for version in 0..VERSIONS_MAX {
                let mut used =
                    self.0.all().filter_map(|by_api| by_api.0[row * VERSIONS_MAX + version].get()).peekable();
                if used.peek().is_none() {
                    continue;
                }
                let before = total.count();
                for times in used {
                    [&times.quick, &times.waiting].into_iter().for_each(|times| total.add(times));
                    [&times.quick, &times.local_time].into_iter().for_each(|times| local_time.add(times));
                }
                let count = total.count() - before;
                versions.extend((count > 0).then_some((version as i16, count)));
            }
            (!versions.is_empty()).then_some(RequestStatistics { api: api.key, versions, total, local_time })
        };
        APIS.iter().enumerate().filter_map(read).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_version_and_time() {
        assert!(APIS.iter().all(|api| (*api.versions.end() as usize) < VERSIONS_MAX));
        let (requests, received_at) = (Requests::default(), Instant::now());
        let answered = Answered { api: ApiKey::Fetch, version: 12, received_at, waited: Duration::ZERO, count: 3 };
        requests.record(&answered, received_at + Duration::from_millis(2));
        let waited = Duration::from_millis(90);
        requests
            .record(&Answered { version: 4, waited, count: 1, ..answered }, received_at + Duration::from_millis(100));
        let read = requests.read();
        let [fetch] = &read[..] else { panic!("{read:?}") };
        assert_eq!((fetch.api, &fetch.versions[..]), (ApiKey::Fetch, &[(4, 1), (12, 3)][..]));
        let within = |times: &Distribution| times.count_within(Duration::from_millis(20));
        assert_eq!((fetch.total.count(), within(&fetch.total), within(&fetch.local_time)), (4, 3, 4));
    }
}
