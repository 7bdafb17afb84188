//! Observes the log cleaner of Klamm or Apache Kafka through its files.

use std::path::Path;

use crate::support::requests::Topic;
use crate::support::wait_until;

/// Waits until `cleaner-offset-checkpoint` shows that partition 0 is clean up to its active segment.
pub fn wait_until_cleaned(data: &Path, topic: &Topic) {
    wait_until("the log is cleaned", || {
        let active = segments(data, topic).pop();
        active.is_some() && cleaned_to(data, topic) == active
    });
}

/// The offset up to which partition 0 has been cleaned, if there is a checkpoint.
pub fn cleaned_to(data: &Path, topic: &Topic) -> Option<i64> {
    let begins = format!("{} 0 ", topic.name.0);
    let text = std::fs::read_to_string(data.join("cleaner-offset-checkpoint")).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix(&begins)?.parse().ok())
}

/// The base offsets of the segments of partition 0, in order.
pub fn segments(data: &Path, topic: &Topic) -> Vec<i64> {
    let Ok(entries) = std::fs::read_dir(data.join(format!("{}-0", topic.name.0))) else { return Vec::new() };
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut bases: Vec<i64> = names.filter_map(|name| name.strip_suffix(".log")?.parse().ok()).collect();
    bases.sort_unstable();
    bases
}
