//! The sizes of replicas and the free space of brokers (DescribeLogDirs).

use super::{Admin, ask_each};
use crate::wire::extensions::REPORT_TAG;
use crate::{Destination, Error};
use bytes::Bytes;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use std::time::Duration;
use tokio::time::timeout;

/// The response to a query for a [report](REPORT_TAG).
pub enum ReportResponse {
    Report(Bytes),
    /// The broker has no reports.
    LogDirectories(DescribeLogDirsResponse),
}

impl Admin {
    /// Asks a broker for a report. A broker without reports describes the replicas of `topics` instead, or all of them.
    pub async fn report(
        &self,
        broker: i32,
        query: Bytes,
        topics: Option<Vec<DescribableLogDirTopic>>,
    ) -> Result<ReportResponse, Error> {
        let request =
            DescribeLogDirsRequest::default().with_topics(topics).with_unknown_tagged_field(REPORT_TAG, query);
        let mut response = self.ask(Destination::Broker(broker), |_| request).await?;
        Ok(match response.unknown_tagged_fields.remove(&REPORT_TAG) {
            Some(report) => ReportResponse::Report(report),
            None => ReportResponse::LogDirectories(response),
        })
    }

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
