//! The figures that clients push to this broker. Without any, there are no such metrics.
//!
//! A broker keeps the latest figures of up to 16,384 clients, and exports those of the first 500 in order of client ID.
//! If a client dies, its figures disappear after a minute or three push intervals, whichever is longer.
//!
//! librdkafka does not report errors, retries or when a consumer last polled. Of its consumers, only share consumers
//! report throttling and the time between polls.

use super::super::RunningBroker;
use super::Page;
use crate::client_metrics::{FIGURES, Unit};
use std::fmt;
use tokio::time::Instant;

/// The number of clients that get series.
const CLIENTS_MAX: usize = 500;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let broker = running.context.services.broker.as_ref();
    let reports = broker.map(|broker| broker.client_metrics.reports(Instant::now())).unwrap_or_default();
    if reports.is_empty() {
        return Ok(());
    }
    page.gauge(
        "klamm_reporting_clients",
        "Clients that push metrics to this broker; the first 500 have series",
        reports.len(),
    )?;
    for figure in FIGURES {
        let samples = reports.iter().take(CLIENTS_MAX).filter_map(|report| {
            let labels = [("client_id", report.client_id.as_str()), ("client_instance_id", report.instance.as_str())];
            Some((labels, report.figures.get(figure.name)?))
        });
        let name = format!("klamm_client_{}", figure.name);
        let help = format!("{}, as the client reports it", figure.title);
        match figure.unit {
            Unit::Count => page.counters(&name, &help, samples.map(|(labels, value)| (labels, value as u64)))?,
            Unit::Seconds | Unit::Ratio => page.gauges(&name, &help, samples)?,
        }
    }
    Ok(())
}
