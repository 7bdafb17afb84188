//! What only each broker itself measures: rates, sizes, clients, history and its own findings. A page gathers and joins their reports.
//!
//! Invariants:
//! * a report is only built for a page that is being shown;
//! * a page names each broker whose report it lacks.

mod gather;
mod local;
mod report;

pub(super) use gather::Reports;
pub(super) use report::{Load, Query, Report, TopicClient, TopicFigures, TopicProducer};
