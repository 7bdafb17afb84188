//! Reads `differences.toml`, whose head explains its format.

use std::path::Path;

use serde::Deserialize;

use crate::differential::known_differences::{Found, matches};
use crate::support::cluster::three_nodes;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    /// Names of tests and scenarios.
    pub slow: Vec<String>,
    difference: Vec<Difference>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Difference {
    reason: String,
    #[serde(default)]
    fields: Vec<Field>,
    #[serde(default)]
    tests: Vec<FailingTest>,
}

/// A field of a scenario's response that has another value in a cluster.
#[derive(Debug, Deserialize)]
pub struct Field {
    pub scenario: String,
    step: String,
    path: String,
    single: String,
    three: String,
}

/// A test that only holds for a single broker.
#[derive(Debug, Deserialize)]
pub struct FailingTest {
    pub name: String,
    /// A part of its panic message.
    pub message: String,
}

impl Table {
    pub fn read() -> Table {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/three_nodes/differences.toml");
        let table: Table = toml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        for Difference { reason, fields, tests } in &table.difference {
            assert!(!reason.is_empty() && fields.len() + tests.len() > 0, "incomplete: {reason} {fields:?} {tests:?}");
        }
        table
    }

    pub fn fields(&self) -> impl Iterator<Item = &Field> {
        self.difference.iter().flat_map(|difference| &difference.fields)
    }

    pub fn tests(&self) -> impl Iterator<Item = &FailingTest> {
        self.difference.iter().flat_map(|difference| &difference.tests)
    }

    /// Whether this test or scenario is left to the long run.
    pub fn postpones(&self, name: &str) -> bool {
        !three_nodes::is_requested() && self.slow.iter().any(|pattern| matches(pattern, name))
    }
}

impl Field {
    pub fn explains(&self, found: &Found) -> bool {
        matches(&self.scenario, found.scenario)
            && matches(&self.step, &found.step)
            && matches(&self.path, &found.field)
            && matches(&self.single, &found.expected)
            && matches(&self.three, &found.actual)
    }
}
