//! An entry in the first page's list of what needs attention.

use serde::Serialize;

/// How much harm a finding does, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Harm {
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
#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) harm: Harm,
    /// The name by which programs recognize it.
    kind: &'static str,
    pub(super) problem: String,
    pub(super) next_step: String,
    /// The page with the details.
    pub(super) link: Option<String>,
}

impl Harm {
    pub(super) fn finding(
        self,
        kind: &'static str,
        problem: impl Into<String>,
        next_step: impl Into<String>,
    ) -> Finding {
        Finding { harm: self, kind, problem: problem.into(), next_step: next_step.into(), link: None }
    }
}

impl Finding {
    pub(super) fn at(self, link: impl Into<String>) -> Finding {
        Finding { link: Some(link.into()), ..self }
    }
}
