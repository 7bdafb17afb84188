//! A tagged field of DescribeLogDirs, with which the console of one broker asks another for its rates, clients and history.
//!
//! The request has the query, and the response the report, both in JSON. Apache Kafka and earlier versions of Klamm ignore the field, and
//! describe their log directories instead.

/// The tag of the field in the request and in the response.
pub const REPORT_TAG: i32 = 10_007;
