//! Checks some records against a contract, and collects what they break.
//!
//! Invariant: memory is bounded, however many records are bad.

use super::TopicContract;
use crate::record::{RecordObserver, RecordView};
use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;
use std::time::Instant;

/// As in Kafka's own responses about invalid records.
const LISTED_MAX: usize = 100;
const RULES_MAX: usize = 16;
const OTHER_RULES: &str = "other rules";

/// How a record breaks a contract. Neither text quotes a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// A clause about this record, with version, path and rule.
    pub message: String,
    /// The same for all records that break this rule.
    pub rule: String,
}

/// A check of the records of a batch or a request.
#[derive(Debug)]
pub struct Inspection {
    pub(super) contract: Arc<TopicContract>,
    began: Instant,
    bytes: Cell<usize>,
    found: RefCell<Found>,
}

/// The records that have broken the contract.
#[derive(Debug, Default)]
pub struct Found {
    pub count: u64,
    /// The first ones, each with its position.
    pub listed: Vec<(i32, String)>,
    pub(super) rules: Vec<BrokenRule>,
}

#[derive(Debug)]
pub(super) struct BrokenRule {
    pub(super) rule: String,
    pub(super) records: u64,
    /// The position of the first one.
    pub(super) first: i32,
}

impl Inspection {
    pub fn new(contract: Arc<TopicContract>) -> Inspection {
        Inspection { contract, began: Instant::now(), bytes: Cell::new(0), found: RefCell::default() }
    }

    /// Checks the record at this position, and returns whether it passes.
    pub fn check(&self, index: i32, record: &RecordView<'_>) -> bool {
        self.bytes.update(|bytes| bytes + record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len));
        self.contract.checker.check(record).map_err(|breach| self.found.borrow_mut().add(index, breach)).is_ok()
    }

    /// Ends the check, and returns whether all records have passed.
    pub fn finish(&self) -> bool {
        self.contract.record_speed(self.bytes.get(), self.began.elapsed());
        self.found().count == 0
    }

    pub fn found(&self) -> Ref<'_, Found> {
        self.found.borrow()
    }
}

impl RecordObserver for Inspection {
    fn observe(&self, index: i32, record: &RecordView<'_>) {
        self.check(index, record);
    }
}

impl Found {
    /// A sentence for the producer.
    pub fn summary(&self) -> String {
        let Some((index, first)) = self.listed.first() else { return String::new() };
        match self.count {
            1 => format!("Record {index} breaks the topic's contract: {first}."),
            count => format!("{count} records break the topic's contract. In record {index}, {first}."),
        }
    }

    #[cold]
    fn add(&mut self, index: i32, Breach { message, rule }: Breach) {
        self.count += 1;
        if self.listed.len() < LISTED_MAX {
            self.listed.push((index, message));
        }
        let is_left_out = self.rules.len() >= RULES_MAX && self.rules.iter().all(|known| known.rule != rule);
        let rule = if is_left_out { OTHER_RULES.to_owned() } else { rule };
        match self.rules.iter_mut().find(|known| known.rule == rule) {
            Some(known) => known.records += 1,
            None => self.rules.push(BrokenRule { rule, records: 1, first: index }),
        }
    }
}
