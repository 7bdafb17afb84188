//! `klamm schema check --topic`: tests the records that a topic has stored.
//!
//! Invariant: exit code 0 means that all committed records were read, and have passed.

use crate::Failure;
use crate::client::Cluster;
use crate::output::progress::Progress;
use crate::output::{Table, cells, gaps};
use crate::record::RecordView;
use crate::tools::scan::{self, Examined, Flow, Gap, Limits, Scan, Selection, Source, Verdict, Visitor, Wait};
use crate::tools::schema::{Breach, Checker, Part, SubjectRules, Tagged};
use crate::types::text::plural;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const RULES_MAX: usize = 100;
const OTHER_RULES: &str = "other rules";

/// What the records must match.
pub(super) enum Rules {
    /// As under a contract with `content`.
    Subject(SubjectRules),
    /// A JSON Schema that is not registered, whichever version a record names.
    Draft(Part, Checker),
}

struct Tester {
    rules: Rules,
    broken: BTreeMap<String, Broken>,
    progress: Progress,
}

/// The records that break one rule, and the first of them.
struct Broken {
    records: u64,
    partition: i32,
    offset: i64,
}

/// The rules that are broken, and whether the topic has passed.
pub(super) async fn test(cluster: &Cluster, topic: &str, rules: Rules) -> Result<(Table, bool), Failure> {
    let mut scan = Scan::new(cluster.router(), Selection::new(Source::topic(topic, &[])), None).await?;
    let progress = Progress::new(Some(scan.cursor().offsets_left()));
    let mut tester = Tester { rules, broken: BTreeMap::new(), progress };
    let limits = Limits { transaction_wait: cluster.settings().timeout, ..Limits::default() };
    let verdict = scan.run(limits, &mut tester).await?;
    drop(tester.progress);
    gaps::report(verdict.gaps(), "not checked");
    let mut broken = Vec::from_iter(tester.broken);
    broken.sort_by_key(|(_, broken)| Reverse(broken.records));
    let failed: u64 = broken.iter().map(|(_, broken)| broken.records).sum();
    eprintln!("klamm: checked {} of {topic}; {failed} did not pass", plural(scan.progress().records, "record"));
    let mut table = Table::new(&["records", "partition", "offset", "rule"]);
    for (rule, Broken { records, partition, offset }) in broken {
        table.row(cells![records, partition, offset, rule]);
    }
    Ok((table, failed == 0 && verdict == Verdict::Complete))
}

impl Rules {
    fn check(&self, record: &RecordView<'_>) -> Result<(), Breach> {
        let (part, checker) = match self {
            Rules::Subject(rules) => return rules.check(record),
            Rules::Draft(part, checker) => (*part, checker),
        };
        let Some(bytes) = (if part == Part::Key { record.key } else { record.value }) else { return Ok(()) };
        let tagged = Tagged::find(part, bytes, record.headers);
        let checked = checker.check(tagged.as_ref().map_or(bytes, Tagged::data));
        checked.map_err(|violation| Breach::of_violation(part, "the file", &violation))
    }
}

impl Visitor for Tester {
    type Item = ();
    type Error = Failure;

    fn examine(&mut self, record: &scan::Record<'_>) -> Result<Examined<()>, Failure> {
        self.progress.add(1);
        if let Err(Breach { rule, .. }) = self.rules.check(record.stored) {
            let is_left_out = self.broken.len() >= RULES_MAX && !self.broken.contains_key(&rule);
            let first = Broken { records: 0, partition: record.partition.1, offset: record.offset };
            self.broken.entry(if is_left_out { OTHER_RULES.into() } else { rule }).or_insert(first).records += 1;
        }
        Ok(Examined::NoMatch)
    }

    fn take(&mut self, (): ()) -> Result<(), Failure> {
        Ok(())
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Failure> {
        gaps::stop_at_failure(gap)
    }

    fn waits(&mut self, wait: Wait<'_>) {
        gaps::report_waiting(wait);
    }
}
