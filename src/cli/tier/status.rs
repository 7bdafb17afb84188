//! `klamm tier status` and `klamm tier flush`.

use crate::client::Cluster;
use crate::output::{Output, Table, cells, report_done};
use crate::{FAILED, Failure, printable, usage};
use klamm_services::tier::query::{Query, ask_all, gather};
use klamm_services::tier::report::Report;
use std::process::ExitCode;
use std::time::{Duration, Instant};

pub(super) const POLL_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn print(cluster: &Cluster, output: Output) -> Result<ExitCode, Failure> {
    let report = current(cluster).await?;
    let mut bucket = Table::new(&["url", "access", "backup", "backup age seconds", "cache bytes", "dollars a month"]);
    let access = if report.may_write { "read-write" } else { "read-only" };
    let age = report.backup_age_ms().map(|age| age / 1000);
    bucket.row(cells![
        &*report.url,
        access,
        report.has_backup,
        age,
        report.cache_bytes,
        in_cents(report.monthly_dollars())
    ]);
    let mut problems = Table::new(&["broker", "problem"]);
    report.problems.iter().for_each(|(broker, problem)| problems.row(cells![*broker, &**problem]));
    output.print_all(&[("bucket", bucket), ("topics", topics(&report)), ("problems", problems)])?;
    for (name, _) in report.topics.iter().filter(|(_, topic)| topic.set_aside > topic.given_up) {
        eprintln!("klamm: the bucket has records of {} that were set aside; see klamm tier verify", printable(name));
    }
    let has_cause = !report.problems.is_empty() || report.topics.values().any(|topic| report.cause(topic).is_some());
    if !report.is_healthy() && !has_cause {
        let cause = if report.may_write {
            "the last backup is missing or old"
        } else {
            "a broker does not write to the bucket"
        };
        eprintln!("klamm: {cause}. If that lasts, see the brokers' logs");
    }
    Ok(if report.is_healthy() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

/// The table for one topic; `None` if it uses no bucket, or no broker reports one.
pub(crate) async fn of_topic(cluster: &Cluster, name: &str) -> Option<Table> {
    let mut report = tokio::time::timeout(Duration::from_secs(2), gather(&cluster.router())).await.ok()?.ok()?;
    report.topics.retain(|topic, _| topic == name);
    (!report.topics.is_empty()).then(|| topics(&report))
}

fn topics(report: &Report) -> Table {
    let mut table = Table::new(&[
        "topic",
        "tiered",
        "local bytes",
        "bucket bytes",
        "pending bytes",
        "lag seconds",
        "backup age seconds",
        "dollars a month",
        "cause",
    ]);
    for (name, topic) in &report.topics {
        table.row(cells![
            &**name,
            topic.is_tiered,
            topic.local_bytes,
            topic.bucket_bytes,
            topic.pending_bytes,
            topic.lag_ms / 1000,
            topic.complete_age_ms().map(|age| age / 1000),
            in_cents(report.dollars_of(topic)),
            report.cause(topic)
        ]);
    }
    table
}

fn in_cents(dollars: f64) -> f64 {
    (dollars * 100.0).round() / 100.0
}

pub(super) async fn flush(cluster: &Cluster, wait: Duration) -> Result<ExitCode, Failure> {
    if !current(cluster).await?.has_backup {
        return Err(usage("the brokers have no `backup = true` in [tier]"));
    }
    let is_done = |report: &Report, waited_ms| {
        let is_checked = report.topics.values().all(|topic| topic.compared_age_ms < waited_ms);
        is_checked && report.is_healthy() && report.backup_age_ms().is_some_and(|age| age < waited_ms)
    };
    match start_round(cluster, wait, is_done).await? {
        Ok(_) => report_done("the backup is complete"),
        Err(report) => {
            causes(&report).iter().for_each(|cause| eprintln!("klamm: {}", printable(cause)));
            eprintln!("klamm: the backup is not complete; see klamm tier status");
            return Ok(ExitCode::from(FAILED));
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Lets all brokers begin their next round. Returns the first report that passes a test, which also gets the milliseconds since the
/// call, or else the last one.
pub(super) async fn start_round(
    cluster: &Cluster,
    wait: Duration,
    is_done: impl Fn(&Report, u64) -> bool,
) -> Result<Result<Report, Report>, Failure> {
    // Only the rounds after a flush check the manifests.
    request_flush(cluster).await?;
    let since = Instant::now();
    let mut next_flush = Duration::ZERO;
    loop {
        // The pause before a flush is the margin for the time that the reports take.
        tokio::time::sleep(POLL_PAUSE).await;
        if since.elapsed() >= next_flush {
            next_flush = 4 * since.elapsed();
            request_flush(cluster).await?;
        }
        let waited = since.elapsed();
        let report = current(cluster).await?;
        if is_done(&report, waited.as_millis() as u64) {
            return Ok(Ok(report));
        }
        if waited >= wait {
            return Ok(Err(report));
        }
    }
}

fn causes(report: &Report) -> Vec<String> {
    let of_topics = report.topics.iter().filter_map(|(name, topic)| Some(format!("{name}: {}", report.cause(topic)?)));
    report
        .problems
        .iter()
        .map(|(broker, problem)| format!("broker {broker}: {problem}"))
        .chain(of_topics)
        .take(10)
        .collect()
}

async fn current(cluster: &Cluster) -> Result<Report, Failure> {
    // Brokers may have left or returned.
    cluster.metadata(Some(Vec::new())).await?;
    Ok(gather(&cluster.router()).await?)
}

async fn request_flush(cluster: &Cluster) -> Result<(), Failure> {
    for (_, reply) in ask_all(&cluster.router(), Query::Flush).await {
        reply.map(drop).or_else(|error| if error.code().is_some() { Err(error) } else { Ok(()) })?;
    }
    Ok(())
}
