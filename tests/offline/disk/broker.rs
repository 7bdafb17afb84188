//! Runs a broker in the test process, on a disk that the test controls.

use std::path::Path;
use std::time::Duration;

use klamm::broker::{Broker, Error};
use klamm::internal::config::{BrokerConfig, Flags};
use klamm::internal::runtime::{Clock, Disk};
use tokio::runtime::{Builder, Runtime};

/// The configuration of a broker with this data directory.
pub fn config(data: &Path, overrides: &[&str]) -> BrokerConfig {
    let flags = Flags {
        listen: vec!["127.0.0.1:0".into()],
        admin_listen: Some("127.0.0.1:0".into()),
        data_dir: Some(data.display().to_string()),
        overrides: overrides.iter().map(|setting| (*setting).to_owned()).collect(),
        ..Flags::default()
    };
    BrokerConfig::load(None, &flags).expect("the configuration is valid")
}

pub struct InProcess {
    runtime: Runtime,
    broker: Broker,
    address: String,
}

impl InProcess {
    pub fn start(config: BrokerConfig, disk: Disk) -> InProcess {
        let runtime =
            Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime can be created");
        let broker = runtime.block_on(Broker::start_with(config, Clock::system(), disk)).expect("the broker starts");
        let address = broker.bound()[0].address.to_string();
        InProcess { runtime, broker, address }
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// `host:port` of the health checks.
    pub fn console(&self) -> String {
        self.broker.admin_address().expect("the broker has an admin listener").to_string()
    }

    /// Stops the broker; panics if the stop is not clean.
    pub fn stop(self) {
        self.try_stop().expect("the broker stops cleanly");
    }

    /// Stops the broker and returns the error if the stop is not clean.
    pub fn try_stop(self) -> Result<(), Error> {
        self.runtime.block_on(self.broker.shutdown())
    }

    /// Waits until the broker fails, and returns the reason.
    pub fn failed(&self, within: Duration) -> String {
        let failed = async { tokio::time::timeout(within, self.broker.failed()).await };
        self.runtime.block_on(failed).expect("the broker fails")
    }
}
