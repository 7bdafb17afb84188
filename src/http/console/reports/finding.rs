//! An entry in the first page's list of what needs attention.

use serde::{Deserialize, Serialize};

/// How much harm a finding does, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::console) enum Harm {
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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::console) struct Finding {
    pub(in crate::console) harm: Harm,
    /// The name by which programs recognize it.
    kind: String,
    pub(in crate::console) problem: String,
    pub(in crate::console) next_step: String,
    /// The page with the details.
    pub(in crate::console) link: Option<String>,
}

impl Harm {
    pub(in crate::console) fn finding(
        self,
        kind: &'static str,
        problem: impl Into<String>,
        next_step: impl Into<String>,
    ) -> Finding {
        Finding { harm: self, kind: kind.into(), problem: problem.into(), next_step: next_step.into(), link: None }
    }
}

impl Finding {
    pub(in crate::console) fn at(self, link: impl Into<String>) -> Finding {
        Finding { link: Some(link.into()), ..self }
    }
}
