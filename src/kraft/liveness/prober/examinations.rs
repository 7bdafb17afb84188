//! Examines suspected brokers at their listeners, until the controller closes their cases.

use crate::client::{Connection, Probe, Settings, probe};
use crate::liveness::messages::{Case, Finding};
use crate::liveness::thread::OwnedTask;
use crate::liveness::timings::{CONNECT_PAUSE, EXAMINATION_TIMEOUT, QUICK_ATTEMPTS, QUICK_PAUSE};
use crate::types::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

type Latest = Arc<Mutex<Option<Finding>>>;

/// The running examinations of one observer. Dropping it ends them.
pub struct Examinations {
    client_id: String,
    /// With these, an accepted probe is followed by a request.
    settings: Option<Settings>,
    running: BTreeMap<u64, (OwnedTask, Latest)>,
}

impl Examinations {
    /// For a controller, which may have no login for the listeners of brokers.
    pub fn by_probes(client_id: String) -> Examinations {
        Examinations { client_id, settings: None, running: BTreeMap::new() }
    }

    /// For a broker, which connects to the others with these settings.
    pub(crate) fn by_requests(settings: Settings) -> Examinations {
        Examinations { client_id: settings.client_id.clone(), settings: Some(settings), running: BTreeMap::new() }
    }

    /// Starts examinations for new cases, and ends all that have none.
    pub fn update(&mut self, cases: &[Case], address_of: impl Fn(BrokerId) -> Option<String>) {
        self.running.retain(|number, _| cases.iter().any(|case| case.number == *number));
        for case in cases {
            if !self.running.contains_key(&case.number)
                && let Some(address) = address_of(case.broker)
            {
                let latest = Latest::default();
                let examination = examine(self.client_id.clone(), address, self.settings.clone(), latest.clone());
                self.running
                    .insert(case.number, (OwnedTask(crate::runtime::spawn(examination).abort_handle()), latest));
            }
        }
    }

    /// The latest finding of each case that has one.
    pub fn findings(&self) -> Vec<(u64, Finding)> {
        self.running.iter().filter_map(|(number, (_, latest))| Some((*number, (*latest.lock())?))).collect()
    }
}

async fn examine(client_id: String, address: String, settings: Option<Settings>, latest: Latest) {
    let mut previous = Probe::Unknown;
    for attempt in 0..u32::MAX {
        let probed = probe(&client_id, &address, EXAMINATION_TIMEOUT).await;
        let finding = match (probed, &settings) {
            (Probe::Refused, _) => (previous == Probe::Refused).then_some(Finding::Refuses),
            (Probe::Unknown, _) => Some(Finding::Silent),
            (Probe::Accepted, None) => Some(Finding::Accepts),
            (Probe::Accepted, Some(settings)) => {
                if previous != Probe::Accepted {
                    *latest.lock() = Some(Finding::Accepts);
                }
                let opened = timeout(EXAMINATION_TIMEOUT, Connection::open(&address, settings)).await;
                Some(if matches!(opened, Ok(Ok(_))) { Finding::Responds } else { Finding::Silent })
            }
        };
        if finding.is_some() {
            *latest.lock() = finding;
        }
        previous = probed;
        let is_quick = attempt < QUICK_ATTEMPTS && finding != Some(Finding::Responds);
        sleep(if is_quick { QUICK_PAUSE } else { CONNECT_PAUSE }).await;
    }
}
