//! Which dead letters were sent. The committed offsets of a consumer group store that, with their metadata.
//!
//! Invariants:
//! * a run with conditions neither repeats dead letters of earlier runs, nor hides the others from later ones;
//! * a dead letter at the offset of a lost one does not count as sent, nor does one that was left because its topic is missing.

use crate::filter::Filter;
use crate::record::RecordView;
use crate::wire::dead_letter_headers as header;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;

/// The default of `offset.metadata.max.bytes`, less room for offsets that grow during a run.
const METADATA_BYTES_MAX: usize = 4000;
/// Of the conditions of all runs. Any client of the group can write the metadata.
const WEIGHT_MAX: usize = 2 * Filter::WEIGHT_MAX;

/// The conditions to store for a run that leaves the dead letters of these missing topics for a later one.
pub fn except_topics(conditions: &[String], topics: &BTreeSet<String>) -> Vec<String> {
    let exceptions = topics.iter().map(|topic| format!("header.{}!={topic}", header::TOPIC));
    conditions.iter().cloned().chain(exceptions).collect()
}

/// The dead letters of one partition that were sent: all before an offset, and those that runs with conditions have selected.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    next_offset: i64,
    runs: Vec<Run>,
    /// No dead letter that was sent has a later leader epoch. `None` if it was not stored.
    epoch: Option<i32>,
    /// Of all conditions that were parsed.
    weight: usize,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Run {
    #[serde(rename = "where")]
    conditions: Vec<String>,
    until: i64,
    /// The stored metadata is a list of runs, so an extra run that selects nothing holds the epoch of the progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    epoch: Option<i32>,
    #[serde(skip)]
    filters: Vec<Filter>,
}

impl Run {
    fn selects(&self, offset: i64, letter: &RecordView<'_>) -> bool {
        offset < self.until && self.filters.iter().all(|filter| filter.matches(letter))
    }
}

impl Progress {
    /// The progress from a committed offset and its metadata. Metadata of other programs is ignored.
    pub fn load(offset: i64, metadata: &str) -> Progress {
        let mut progress = Progress { next_offset: offset, ..Progress::default() };
        for Run { conditions, until, epoch, .. } in serde_json::from_str::<Vec<Run>>(metadata).unwrap_or_default() {
            match epoch {
                Some(_) => progress.epoch = epoch,
                None => progress.add(&conditions, until),
            }
        }
        progress
    }

    /// Removes what concerns dead letters that the log has lost, as after an unclean election. New ones reuse their offsets, with a later
    /// leader epoch. `offsets` are those of the log, and `epoch_at` reads the leader epoch of the first batch from an offset on.
    ///
    /// # Errors
    /// Those of `epoch_at`.
    pub async fn fit_to_log<E>(
        &mut self,
        offsets: Range<i64>,
        mut epoch_at: impl AsyncFnMut(i64) -> Result<Option<i32>, E>,
    ) -> Result<(), E> {
        if offsets.is_empty() {
            return Ok(());
        }
        let latest = epoch_at(offsets.end - 1).await?;
        if latest > self.epoch && self.epoch.is_some() {
            let mut unknown = offsets.start..offsets.end - 1;
            while !unknown.is_empty() {
                let middle = unknown.start.midpoint(unknown.end);
                if epoch_at(middle).await?.is_none_or(|epoch| Some(epoch) > self.epoch) {
                    unknown.end = middle;
                } else {
                    unknown.start = middle + 1;
                }
            }
            self.next_offset = self.next_offset.min(unknown.start);
            self.runs.iter_mut().for_each(|run| run.until = run.until.min(unknown.start));
        }
        self.epoch = self.epoch.max(latest);
        Ok(())
    }

    /// The offset to commit. All dead letters before it were sent.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The metadata to commit.
    pub fn metadata(&self) -> String {
        let epoch = self.epoch.map(|epoch| Run { epoch: Some(epoch), ..Run::default() });
        serde_json::to_string(&self.runs.iter().chain(&epoch).collect::<Vec<_>>())
            .expect("runs have only numbers and text")
    }

    /// Whether brokers accept the metadata. Check it before sending, with the run added.
    pub fn fits(&self) -> bool {
        self.metadata().len() <= METADATA_BYTES_MAX && self.weight <= WEIGHT_MAX
    }

    /// Whether the dead letter at this offset was sent.
    pub fn is_sent(&self, offset: i64, letter: &RecordView<'_>) -> bool {
        offset < self.next_offset || self.runs.iter().any(|run| run.selects(offset, letter))
    }

    /// Whether a run has selected this dead letter by its headers alone. Its origin, which may be gone by now, need not be read then.
    pub fn is_sent_by_headers(&self, offset: i64, letter: &RecordView<'_>) -> bool {
        let is_on_headers = |run: &&Run| run.filters.iter().all(Filter::reads_only_headers);
        self.runs.iter().filter(is_on_headers).any(|run| run.selects(offset, letter))
    }

    /// Whether brokers accept the metadata after a run with these conditions.
    pub fn has_room_for(&self, conditions: &[String], until: i64) -> bool {
        let mut after = self.clone();
        after.add(conditions, until);
        after.fits()
    }

    /// Records that all dead letters before `until` that match these conditions were sent.
    pub fn add(&mut self, conditions: &[String], until: i64) {
        if conditions.is_empty() {
            self.next_offset = self.next_offset.max(until);
        } else if let Some(run) = self.runs.iter_mut().find(|run| run.conditions == conditions) {
            run.until = run.until.max(until);
        } else if until > self.next_offset
            && let Some(filters) = conditions.iter().map(|text| self.parse(text)).collect()
        {
            self.runs.push(Run { conditions: conditions.to_vec(), until, epoch: None, filters });
        }
        self.runs.retain(|run| run.until > self.next_offset);
        if conditions.is_empty() && self.runs.is_empty() {
            self.weight = 0;
        }
    }

    /// The [weight](Filter::weight) of the conditions.
    pub fn weight(&self) -> usize {
        self.weight
    }

    /// `None` if the condition is invalid, or earlier ones have exceeded the limit.
    fn parse(&mut self, condition: &str) -> Option<Filter> {
        if self.weight > WEIGHT_MAX {
            return None;
        }
        let filter = Filter::parse(condition).ok();
        // Refusing a condition takes time, too.
        self.weight += filter.as_ref().map_or(Filter::WEIGHT_MAX / 10, Filter::weight);
        filter
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use klamm_test_kit::caps::{Caps, hostile_json, runs_of};
    use proptest::prelude::*;

    /// Stores and loads the progress, and fits it to a log whose offsets have these epochs.
    fn reloaded(progress: &Progress, epochs: &[i32]) -> Progress {
        let mut progress = Progress::load(progress.next_offset(), &progress.metadata());
        let epoch_at = async |offset: i64| Ok::<_, ()>(epochs.get(offset as usize).copied());
        assert_eq!(progress.fit_to_log(0..epochs.len() as i64, epoch_at).now_or_never(), Some(Ok(())));
        progress
    }

    #[test]
    fn dead_letters_at_the_offsets_of_lost_ones_do_not_count_as_sent() {
        let mut progress = reloaded(&Progress::default(), &[0, 0, 1, 1, 1]);
        progress.add(&[], 3);
        progress.add(&["key=a".into()], 5);
        let ends = |epochs: &[i32]| {
            let fitted = reloaded(&progress, epochs);
            (fitted.next_offset(), fitted.runs[0].until)
        };
        assert_eq!(ends(&[0, 0, 1, 1, 1, 2]), (3, 5), "a new leader has lost nothing");
        assert_eq!(ends(&[0, 0]), (3, 5), "a replica can be behind");
        assert_eq!(ends(&[0, 0, 1, 1, 2, 2]), (3, 4));
        assert_eq!(ends(&[0, 2]), (1, 1));
        assert_eq!(reloaded(&Progress::load(3, "[]"), &[0, 1, 2]).next_offset(), 3, "without a stored epoch");
    }

    #[test]
    fn metadata_cannot_make_a_reader_compile_many_large_expressions() {
        let run = |index: usize| serde_json::json!({"where": [format!("key~{index}\\w{{100}}")], "until": 9});
        let progress = Progress::load(0, &(0..100).map(run).collect::<serde_json::Value>().to_string());
        assert!(progress.runs.len() <= 3 && !progress.fits(), "{}", progress.runs.len());
    }

    /// The metadata of runs with random conditions.
    fn metadata() -> impl Strategy<Value = String> {
        const TOKENS: &[&str] = &["(", ")", "[?@", "]", "..*", "a", "|", "{99}", r"\w", "(?i)", r"\p{Any}"];
        let start = prop::sample::select(vec!["$", "key~"]);
        let run = (start, runs_of(TOKENS, &[1, 1, 1, 14, 300]), any::<i64>())
            .prop_map(|(start, rest, until)| serde_json::json!({"where": [start.to_owned() + &rest], "until": until}));
        prop::collection::vec(run, 0..6).prop_map(|runs| serde_json::Value::from(runs).to_string())
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn any_metadata_stays_within_the_caps(metadata in prop_oneof![3 => metadata(), 1 => hostile_json()]) {
            Caps { stack_kib: 512, memory_mib: 64 }.run(|| drop(Progress::load(0, &metadata)));
        }
    }
}
