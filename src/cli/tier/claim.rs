//! `klamm tier claim`.
//!
//! Invariant: without `--force`, a claim neither displaces a cluster that may be running, nor hides or deletes a record in the bucket.

use super::status::start_round;
use crate::client::Cluster;
use crate::output::report_done;
use crate::{Confirmation, FAILED, Failure, printable, usage};
use klamm_services::tier::query::{Query, Reply, ask, ask_all};
use klamm_services::tier::report::{Report, TopicReport};
use std::process::ExitCode;
use std::time::Duration;

const WAIT: Duration = Duration::from_secs(20);

pub(super) struct Claim {
    pub(super) force: bool,
    pub(super) confirmation: Confirmation,
}

impl Claim {
    pub(super) async fn run(self, cluster: &Cluster) -> Result<ExitCode, Failure> {
        cluster.metadata(Some(Vec::new())).await?;
        // Not every broker may be able to show that the cluster descends from the bucket.
        let previews = ask_all(&cluster.router(), Query::PreviewClaim).await;
        let (broker, preview) = previews
            .into_iter()
            .min_by_key(|(_, reply)| reply.is_err())
            .ok_or_else(|| usage("no broker is running"))?;
        let Reply::Warnings(mut warnings) = preview? else {
            return Err(usage("the broker has another version of Klamm"));
        };
        let is_compared = |report: &Report, waited_ms| {
            let is_fresh =
                |topic: &TopicReport| topic.compared == topic.partitions && topic.compared_age_ms < waited_ms;
            report.topics.values().all(|topic| is_fresh(topic) || topic.problem.is_some())
        };
        let report = start_round(cluster, WAIT, is_compared).await?.unwrap_or_else(|report| {
            warnings.push("Not all partitions could be compared with the bucket.".into());
            report
        });
        warnings.extend(report.topics.iter().flat_map(|(name, topic)| warnings_for(name, topic)));
        if !warnings.is_empty() && !self.force {
            warnings.iter().for_each(|warning| eprintln!("{}", printable(warning)));
            eprintln!("klamm: the bucket was not claimed. If you accept all of the above, add --force");
            return Ok(ExitCode::from(FAILED));
        }
        warnings.push(format!("This cluster becomes the only one that writes to {}.", report.url));
        if !self.confirmation.confirm(&warnings.join("\n"), "Claim the bucket?")? {
            return Ok(ExitCode::SUCCESS);
        }
        ask(&cluster.router(), broker, Query::Claim).await?;
        let is_done = |report: &Report, waited_ms| report.may_write && is_compared(report, waited_ms);
        if start_round(cluster, WAIT, is_done).await?.is_err() {
            eprintln!("klamm: claimed the bucket, but not all brokers use it yet; see klamm tier status");
            return Ok(ExitCode::from(FAILED));
        }
        report_done(format_args!("claimed {}", printable(&report.url)));
        Ok(ExitCode::SUCCESS)
    }
}

fn warnings_for(name: &str, topic: &TopicReport) -> Vec<String> {
    let mut warnings = Vec::from_iter(topic.problem.iter().map(|problem| format!("{name}: {problem}.")));
    if topic.diverging > 0 {
        warnings.push(format!(
            "{name}: this cluster lacks up to {} offsets of the bucket. They are set aside.",
            topic.diverging
        ));
    }
    if topic.expiring > 0 {
        warnings.push(format!(
            "{name}: {} offsets are deleted from the bucket. Check its retention, its mirror and its files.",
            topic.expiring
        ));
    }
    warnings
}
