//! Why a group does not read, for the console, `klamm lag`, `klamm group describe` and `klamm cluster health`.
//!
//! [`Facts::gather_all`] sends the requests, and [`diagnose`] is pure. With Apache Kafka as the coordinator, the diagnosis lacks what only
//! Klamm observes: progress, lost members and first commits.

mod facts;
mod findings;
mod progress;
mod queues;
mod remarks;
#[cfg(test)]
mod tests;
mod transactions;
mod unknown_topics;

pub use facts::{Detail, Facts, IsVisible};
pub use findings::{Applications, application_findings, troubles};
pub use remarks::diagnose;
pub use unknown_topics::{WantedTopic, explain_missing_group};

/// A part of a diagnosis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// Names the sort of statement, for programs.
    pub kind: &'static str,
    pub weight: Weight,
    /// What is known, as the rest of a sentence that begins with the group.
    pub fact: String,
    /// What that can mean, or what to do, in whole sentences. It can be empty.
    pub advice: String,
    /// The text and the address of a link to the console's page with the details.
    pub link: Option<(&'static str, String)>,
}

/// How important a remark is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// Also reported as a finding of this kind.
    Alarm(&'static str),
    /// Affects how the group's lag should be read.
    Warning,
    /// May explain a problem, but can also be intended.
    Hint,
    /// Describes the group's figures in words.
    Summary,
}

impl Remark {
    fn new(kind: &'static str, weight: Weight, fact: impl Into<String>, advice: impl Into<String>) -> Remark {
        Remark { kind, weight, fact: fact.into(), advice: advice.into(), link: None }
    }

    pub fn is_alarm(&self) -> bool {
        matches!(self.weight, Weight::Alarm(_))
    }

    /// The whole text, with a subject such as `The group`.
    pub fn text(&self, subject: &str) -> String {
        format!("{subject} {}. {}", self.fact, self.advice).trim_end().to_owned()
    }
}
