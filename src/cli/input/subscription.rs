//! The topics that `klamm consume` reads: given by name, or by patterns that later topics can match, too.

use crate::client::{Cluster, Partition};
use crate::tools::scan::Source;
use crate::{Failure, usage};
use regex::Regex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How often a member of a group looks for new partitions, and for new topics that match.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub struct Subscription {
    source: Source,
    /// The result of the last match.
    partitions: BTreeSet<Partition>,
    matched_at: Instant,
    refresh_at: Instant,
}

/// How to read the words that select topics.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// Names, and patterns that start with `^`, as in kcat.
    Names,
    Patterns,
}

pub(crate) fn pattern(text: &str) -> Result<Regex, Failure> {
    Regex::new(text).map_err(|error| {
        // The lines before the reason repeat the expression.
        let message = error.to_string();
        let reason = message.lines().last().unwrap_or_default().trim_start_matches("error: ");
        let hint = if text.starts_with('*') { "; write .* for any text" } else { "" };
        usage(format!("'{text}' is not a valid regular expression: {reason}{hint}"))
    })
}

impl Subscription {
    /// # Errors
    /// A pattern is invalid. A named topic, or a selected partition of it, does not exist.
    pub async fn new(
        cluster: &Cluster,
        words: &[String],
        syntax: Syntax,
        indexes: &[i32],
    ) -> Result<Subscription, Failure> {
        let mut names = Vec::new();
        let mut patterns = Vec::new();
        for word in words {
            match syntax {
                // Checked alone first, so that an error shows what the user wrote.
                Syntax::Patterns => patterns.push(pattern(word).and(pattern(&format!("^(?:{word})$")))?),
                Syntax::Names if word.starts_with('^') => patterns.push(pattern(word)?),
                Syntax::Names => names.push(word.clone()),
            }
        }
        let looks_like_pattern = names.iter().any(|name| name.contains(['*', '+', '|', '[']));
        let source = Source::Topics { names, patterns, indexes: indexes.to_vec() };
        let partitions = source.partitions(&cluster.router()).await.inspect_err(|_| {
            if looks_like_pattern {
                eprintln!("klamm: to read all topics that match a regular expression, add --regex");
            }
        })?;
        let now = Instant::now();
        Ok(Subscription { source, partitions, matched_at: now, refresh_at: now + REFRESH_INTERVAL })
    }

    pub(crate) fn source(&self) -> &Source {
        &self.source
    }

    pub(crate) fn partitions(&self) -> &BTreeSet<Partition> {
        &self.partitions
    }

    pub(crate) fn topics(&self) -> Vec<String> {
        let mut topics: Vec<String> = self.partitions.iter().map(|(topic, _)| topic.clone()).collect();
        topics.dedup();
        topics
    }

    pub(crate) fn is_due(&self) -> bool {
        Instant::now() >= self.refresh_at
    }

    /// Looks up the topics again, and returns whether the partitions have changed.
    ///
    /// # Errors
    /// The cluster has not responded for the client's timeout.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<bool, Failure> {
        self.refresh_at = Instant::now() + REFRESH_INTERVAL;
        let found = match self.source.partitions(&cluster.router()).await {
            Err(error) if error.is_retriable() && self.matched_at.elapsed() < cluster.settings().timeout => {
                return Ok(false);
            }
            found => found?,
        };
        self.matched_at = Instant::now();
        let has_changed = found != self.partitions;
        self.partitions = found;
        Ok(has_changed)
    }
}
