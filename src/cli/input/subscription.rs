//! The topics that `klamm consume` reads: given by name, or by patterns that later topics can match, too.
//!
//! Invariant: no pattern matches an internal topic.

use crate::client::{Cluster, Partition};
use crate::{Failure, usage};
use regex::Regex;
use std::time::Duration;
use tokio::time::Instant;

/// How often patterns are matched against the topics of the cluster.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub struct Subscription {
    names: Vec<String>,
    patterns: Vec<Regex>,
    /// The selected partitions of each topic, or none for all.
    indexes: Vec<i32>,
    /// The result of the last match, sorted.
    partitions: Vec<Partition>,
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
        cluster: &mut Cluster,
        words: &[String],
        syntax: Syntax,
        indexes: &[i32],
    ) -> Result<Subscription, Failure> {
        let mut subscription = Subscription {
            names: Vec::new(),
            patterns: Vec::new(),
            indexes: indexes.to_vec(),
            partitions: Vec::new(),
            matched_at: Instant::now(),
            refresh_at: Instant::now() + REFRESH_INTERVAL,
        };
        for word in words {
            match syntax {
                // Checked alone first, so that an error shows what the user wrote.
                Syntax::Patterns => subscription.patterns.push(pattern(word).and(pattern(&format!("^(?:{word})$")))?),
                Syntax::Names if word.starts_with('^') => subscription.patterns.push(pattern(word)?),
                Syntax::Names => subscription.names.push(word.clone()),
            }
        }
        subscription.partitions = subscription.find(cluster).await?;
        Ok(subscription)
    }

    pub(crate) fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }

    /// The selected partitions, sorted.
    pub(crate) fn partitions(&self) -> &[Partition] {
        &self.partitions
    }

    pub(crate) fn topics(&self) -> Vec<String> {
        let mut topics: Vec<String> = self.partitions.iter().map(|(topic, _)| topic.clone()).collect();
        topics.dedup();
        topics
    }

    pub(crate) fn refresh_at(&self) -> Instant {
        self.refresh_at
    }

    /// Matches the patterns again if that is due. If the partitions have changed, returns the new ones.
    ///
    /// # Errors
    /// The cluster has not responded for the client's timeout.
    pub(crate) async fn refresh(&mut self, cluster: &mut Cluster) -> Result<Option<Vec<Partition>>, Failure> {
        if !self.has_patterns() || Instant::now() < self.refresh_at {
            return Ok(None);
        }
        self.refresh_at = Instant::now() + REFRESH_INTERVAL;
        let mut found = match self.find(cluster).await {
            Err(Failure::Client(error))
                if error.is_retriable() && self.matched_at.elapsed() < cluster.settings().timeout =>
            {
                return Ok(None);
            }
            found => found?,
        };
        self.matched_at = Instant::now();
        if found == self.partitions {
            return Ok(None);
        }
        let known = std::mem::replace(&mut self.partitions, found.clone());
        found.retain(|partition| known.binary_search(partition).is_err());
        Ok(Some(found))
    }

    async fn find(&self, cluster: &mut Cluster) -> Result<Vec<Partition>, Failure> {
        let mut topics = Vec::new();
        for name in &self.names {
            let topic = cluster.current_topic(name).await.inspect_err(|_| {
                if name.contains(['*', '+', '|', '[']) {
                    eprintln!("klamm: to read all topics that match a regular expression, add --regex");
                }
            })?;
            let exists = |wanted: &&i32| topic.partitions.iter().any(|found| found.partition_index == **wanted);
            if let Some(missing) = self.indexes.iter().find(|wanted| !exists(wanted)) {
                return Err(usage(format!("topic {name} has no partition {missing}")));
            }
            topics.push((name.clone(), topic));
        }
        if self.has_patterns() {
            for topic in cluster.metadata(None).await?.topics {
                let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
                if !topic.is_internal && self.patterns.iter().any(|pattern| pattern.is_match(&name)) {
                    topics.push((name, topic));
                }
            }
        }
        let mut partitions = Vec::new();
        for (name, topic) in topics {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let wanted = indexes.filter(|index| self.indexes.is_empty() || self.indexes.contains(index));
            partitions.extend(wanted.map(|index| (name.clone(), index)));
        }
        partitions.sort_unstable();
        partitions.dedup();
        Ok(partitions)
    }
}
