//! An entry in the list of what needs attention, which the console and `klamm cluster health` show.
//!
//! Invariant: brokers of different versions exchange findings as JSON. Fields and kinds keep their names and meanings.

use serde::{Deserialize, Serialize};

/// How much harm a finding does, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Harm {
    /// Clients fail now.
    Outage,
    /// Clients will fail, or records can be lost, unless somebody acts.
    Risk,
    /// Records are processed late.
    Delay,
    /// Nothing fails.
    Notice,
}

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// How much harm it does.
    pub harm: Harm,
    /// The code by which programs recognize it.
    pub kind: String,
    /// What is wrong.
    pub problem: String,
    /// What to do.
    pub next_step: String,
    /// The console's page with the details.
    pub link: Option<String>,
    /// Whether `klamm cluster health` exits with 1 because of it. Otherwise, it is a note there.
    #[serde(default)]
    pub fails_health: bool,
}

impl Harm {
    /// A finding that is only a note for `klamm cluster health`.
    pub fn finding(self, kind: &'static str, problem: impl Into<String>, next_step: impl Into<String>) -> Finding {
        let (problem, next_step) = (problem.into(), next_step.into());
        Finding { harm: self, kind: kind.into(), problem, next_step, link: None, fails_health: false }
    }
}

impl Finding {
    /// The same with a link to a page of the console.
    #[must_use]
    pub fn at(self, link: impl Into<String>) -> Finding {
        Finding { link: Some(link.into()), ..self }
    }

    /// The same as a fault, which fails `klamm cluster health`.
    #[must_use]
    pub fn failing(self) -> Finding {
        Finding { fails_health: true, ..self }
    }
}
