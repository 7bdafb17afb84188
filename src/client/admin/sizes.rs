//! The sizes of replicas and the free space of brokers (DescribeLogDirs).

use super::{Admin, ask_each};
use crate::client::{Destination, Error};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use std::time::Duration;
use tokio::time::timeout;

impl Admin {
    /// The log directories of a broker, with all their replicas.
    pub async fn log_directories(&self, broker: i32) -> Result<DescribeLogDirsResponse, Error> {
        self.ask(Destination::Broker(broker), |_| DescribeLogDirsRequest::default().with_topics(None)).await
    }

    /// The log directories of those brokers that respond within `time_max`. The others count as down.
    pub async fn available_log_directories(
        &self,
        brokers: Vec<i32>,
        time_max: Duration,
    ) -> Vec<(i32, DescribeLogDirsResponse)> {
        let ask = |broker: i32| async move {
            let Ok(response) = timeout(time_max, self.log_directories(broker)).await else { return Ok(Vec::new()) };
            response.map(|response| vec![(broker, response)])
        };
        ask_each(brokers, ask).await.found
    }
}
