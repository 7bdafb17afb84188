//! Gathers the reports of the brokers for a page, and joins them. The functions that ask block the calling thread.

use super::local;
use super::report::{Query, Report};
use crate::client::admin::{ReportResponse, ask_each};
use crate::console::brokers;
use crate::console::html::chart::{Chart, Gap, Unit};
use crate::console::request::{Absence, PageRequest};
use crate::metadata::ClusterImage;
use crate::types::{BrokerId, GroupId, PartitionIndex, TimestampMs};
use bytes::Bytes;
use futures_util::future::join;
use kafka_protocol::messages::DescribeLogDirsResponse;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The limit for each list of clients from another broker.
const CLIENTS_MAX: usize = 2000;

/// The reports of the brokers that have sent one.
#[derive(Default)]
pub(in crate::console) struct Reports {
    by_broker: BTreeMap<i32, Report>,
    /// The brokers that were asked, but have sent no report.
    silent: BTreeSet<i32>,
    /// The sizes of the partitions that those lead, by topic, if they have described their log directories.
    other_sizes: HashMap<String, BTreeMap<i32, u64>>,
}

impl Reports {
    /// Asks all brokers that are not down.
    pub fn from_all(request: &PageRequest, query: &Query) -> Reports {
        let services = request.services();
        let down = brokers::down(&services.image(), services.config.node_id);
        request.missing_brokers.lock().extend(down.into_iter().map(|broker| (broker, Absence::Down)));
        Reports::from_brokers(request, services.router.brokers(), query)
    }

    /// Asks these brokers in parallel.
    pub fn from_brokers(request: &PageRequest, asked: impl IntoIterator<Item = i32>, query: &Query) -> Reports {
        let image = request.services().image();
        let node_id = request.services().config.node_id.0;
        let mut reports = Reports { silent: asked.into_iter().collect(), ..Reports::default() };
        let includes_own = reports.silent.remove(&node_id);

        let limited = Query { clients_max: Some(CLIENTS_MAX), ..query.clone() };
        let encoded = &Bytes::from(serde_json::to_vec(&limited).expect("a query has only strings as keys"));
        let topics = &sized_topics(&image, query);
        let ask = |broker: i32| async move {
            let response = request.admin.report(broker, encoded.clone(), topics.clone()).await;
            response.map(|response| vec![(broker, response)])
        };
        let others = ask_each(reports.silent.iter().copied().collect(), ask);
        // This broker builds its report while the others build theirs.
        let own = async { includes_own.then(|| local::build(&request.running, query)) };
        let (others, own) = request.wait(join(others, own));

        let mut missing: BTreeMap<i32, Absence> = others.errors.keys().map(|id| (*id, Absence::Failed)).collect();
        reports.by_broker.extend(own.map(|report| (node_id, report)));
        for (broker, response) in brokers::record_failures(request, others) {
            missing.extend(reports.add(&image, broker, response).map(|absence| (broker, absence)));
        }
        request.missing_brokers.lock().extend(missing);
        reports
    }

    /// Adds the response of another broker. Returns what the page lacks of it.
    fn add(&mut self, image: &ClusterImage, broker: i32, response: ReportResponse) -> Option<Absence> {
        let report: Report = match response {
            ReportResponse::Report(json) => match serde_json::from_slice(&json) {
                Ok(report) => report,
                Err(_) => return Some(Absence::Unsupported),
            },
            ReportResponse::LogDirectories(described) => {
                self.add_sizes(image, broker, &described);
                return Some(Absence::Unsupported);
            }
        };
        let absence = report.is_truncated.then_some(Absence::Truncated);
        self.silent.remove(&broker);
        self.by_broker.insert(broker, report);
        absence
    }

    fn add_sizes(&mut self, image: &ClusterImage, broker: i32, described: &DescribeLogDirsResponse) {
        for replicas in described.results.iter().flat_map(|directory| &directory.topics) {
            let Some(topic) = image.topic(replicas.name.as_str()) else { continue };
            let sizes = self.other_sizes.entry(topic.name.to_string()).or_default();
            for replica in replicas.partitions.iter().filter(|replica| !replica.is_future_key) {
                let partition = topic.partition(PartitionIndex(replica.partition_index));
                if partition.is_some_and(|partition| partition.leader == Some(BrokerId(broker))) {
                    sizes.insert(replica.partition_index, u64::try_from(replica.partition_size).unwrap_or(0));
                }
            }
        }
    }

    /// The reports with their brokers, ordered by broker.
    pub fn by_broker(&self) -> impl Iterator<Item = (i32, &Report)> {
        self.by_broker.iter().map(|(broker, report)| (*broker, report))
    }

    pub fn all(&self) -> impl Iterator<Item = &Report> {
        self.by_broker.values()
    }

    pub fn get(&self, broker: i32) -> Option<&Report> {
        self.by_broker.get(&broker)
    }

    /// The brokers that may have traffic, but have sent no report.
    pub fn silent(&self) -> &BTreeSet<i32> {
        &self.silent
    }

    /// The sizes of a topic's partitions whose leaders have sent no report.
    pub fn other_sizes(&self, topic: &str) -> Option<&BTreeMap<i32, u64>> {
        self.other_sizes.get(topic)
    }

    /// Whether its coordinator reports that the lag of a group is growing.
    pub fn is_growing(&self, group: &GroupId) -> bool {
        self.all().any(|report| report.growing_groups.contains(group.as_str()))
    }

    /// A chart that joins a series of each broker with `combine`. Brokers sample at different moments and their clocks may differ, so
    /// the series are aligned at their last values.
    pub fn chart(
        &self,
        name: &str,
        unit: Unit,
        series: impl Fn(&Report) -> Vec<f64>,
        combine: fn(f64, f64) -> f64,
    ) -> Chart {
        let all: Vec<(i32, Vec<f64>)> = self.by_broker().map(|(broker, report)| (broker, series(report))).collect();
        let length = all.iter().map(|(_, series)| series.len()).max().unwrap_or(0);
        let mut values = vec![0.0; length];
        for (_, series) in &all {
            for (joined, value) in values[length - series.len()..].iter_mut().zip(series) {
                *joined = combine(*joined, *value);
            }
        }
        // Brokers that started together differ by one sample.
        let late = all.iter().filter(|(_, series)| series.len() + 1 < length);
        let gap = late.clone().map(|(_, series)| length - series.len()).max();
        let gap = gap.map(|values| Gap { brokers: late.map(|(broker, _)| *broker).collect(), values });
        let end = TimestampMs(self.all().map(|report| report.sampled_at_ms).max().unwrap_or(0));
        Chart::new(name, unit, end, values).with_gap(gap)
    }
}

/// The topics whose sizes a broker without reports describes instead; `None` for all.
fn sized_topics(image: &ClusterImage, query: &Query) -> Option<Vec<DescribableLogDirTopic>> {
    let named = query.topic.as_deref().and_then(|name| image.topic(name)).map(|topic| {
        DescribableLogDirTopic::default()
            .with_topic(crate::client::topic_name(topic.name.as_str()))
            .with_partitions((0..).take(topic.partitions.len()).collect())
    });
    (!query.all_topics).then(|| Vec::from_iter(named))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn series_are_joined_at_their_ends_and_a_broker_that_started_later_is_named() {
        let report = |sampled_at_ms, lags: &[i64]| Report { sampled_at_ms, lags: lags.into(), ..Report::default() };
        let by_broker = [(1, report(7, &[1, 2, 3, 4])), (2, report(9, &[10, 20, 30])), (3, report(8, &[100]))];
        let reports = Reports { by_broker: by_broker.into(), ..Reports::default() };
        let series = |report: &Report| report.lags.iter().map(|lag| *lag as f64).collect();
        let chart = serde_json::to_value(reports.chart("", Unit::Records, series, |a, b| a + b)).unwrap();
        assert_eq!(chart["values"], json!([1.0, 12.0, 23.0, 134.0]));
        assert_eq!(chart["end_ms"], 9);
        assert_eq!(chart["gap"], json!({"brokers": [3], "values": 3}));
    }
}
