//! Reads the numbers in OpenTelemetry's `MetricsData`.
//!
//! The messages have only the fields that are needed. Labels, timestamps and histograms are skipped.
//!
//! Source: `opentelemetry/proto/metrics/v1/metrics.proto`.

use super::{Error, Figures};
use crate::record::Compression;
use prost::Message;
use std::io::{ErrorKind, Read};

#[derive(Message)]
pub(super) struct MetricsData {
    #[prost(message, repeated, tag = "1")]
    pub resources: Vec<ResourceMetrics>,
}

#[derive(Message)]
pub(super) struct ResourceMetrics {
    #[prost(message, repeated, tag = "2")]
    pub scopes: Vec<ScopeMetrics>,
}

#[derive(Message)]
pub(super) struct ScopeMetrics {
    #[prost(message, repeated, tag = "2")]
    pub metrics: Vec<Metric>,
}

#[derive(Message)]
pub(super) struct Metric {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, optional, tag = "5")]
    pub gauge: Option<Points>,
    #[prost(message, optional, tag = "7")]
    pub sum: Option<Points>,
}

#[derive(Message)]
pub(super) struct Points {
    #[prost(message, repeated, tag = "1")]
    pub points: Vec<Point>,
}

#[derive(Message)]
pub(super) struct Point {
    #[prost(double, optional, tag = "4")]
    pub fraction: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    pub integer: Option<i64>,
}

/// The figures in a push. `bytes_max` limits its size after decompression.
pub(super) fn read(payload: &[u8], compression: Compression, bytes_max: usize) -> Result<Figures, Error> {
    let mut figures = Figures::default();
    if payload.is_empty() {
        return Ok(figures);
    }
    let failed = |error: std::io::Error| match error.kind() {
        ErrorKind::FileTooLarge => Error::TooLarge,
        _ => Error::Malformed(error.to_string()),
    };
    let mut unpacked = Vec::new();
    let reader = compression.open(payload, bytes_max).map_err(failed)?.unwrap_or_else(|| Box::new(payload));
    if reader.take(bytes_max as u64 + 1).read_to_end(&mut unpacked).map_err(failed)? > bytes_max {
        return Err(Error::TooLarge);
    }
    let data = MetricsData::decode(&*unpacked).map_err(|error| Error::Malformed(error.to_string()))?;
    for metric in data.resources.iter().flat_map(|resource| &resource.scopes).flat_map(|scope| &scope.metrics) {
        let points = metric.gauge.iter().chain(&metric.sum).flat_map(|list| &list.points);
        let values = points.filter_map(|point| point.fraction.or(point.integer.map(|integer| integer as f64)));
        values.for_each(|value| figures.add(&metric.name, value));
    }
    Ok(figures)
}
