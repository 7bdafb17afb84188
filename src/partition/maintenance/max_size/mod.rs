//! Keeps the data directory below `[storage] max_size`. A round measures it, and frees space in the order of its worth: files that wait
//! for their deletion, preallocated space, and then the segments that [`plan`] chooses.
//!
//! Invariants:
//! * no record goes while something worth less could go instead;
//! * if the spared data exceeds [`SPARED_MAX`], records are refused, and none goes, because that would not help;
//! * the next round begins before the growth of the logs can have passed a threshold.
//!
//! Called by the task of retention.

mod plan;
pub(crate) mod report;
mod survey;
mod thresholds;

use super::{Maintenance, log_failure};
use crate::runtime::logging::{error, info, warn};
use crate::storage::{DirectoryUsage, Log, Refused};
use crate::types::TimestampMs;
use report::{Shortened, SizeRecord, SizeReport};
use std::collections::HashSet;
use std::sync::Arc;
use survey::{Chosen, Survey, bytes};
use thresholds::{Sizes, Thresholds};

/// These are percentages of the limit.
const SPARED_MAX: u64 = 80;
/// Above this, an ordinary topic gives way before those with a longer retention.
const ORDINARY_MAX: u64 = 10;
/// Above this, the records that wait for a bucket are uploaded early.
const FOR_BUCKET_MAX: u64 = 25;
/// Below this free space, the growth of other programs counts towards the next round.
const WATCHED_FREE_MAX: u64 = 15;

/// The least growth between two rounds.
const GROWTH_BYTES_MIN: u64 = 64 << 10;
/// A smaller change of the size that was reached is not worth a sync.
const SAVED_BYTES_MIN: u64 = 256 << 10;
/// The time between two log lines about one shortened topic.
const LOG_INTERVAL_MS: i64 = 3_600_000;

impl Maintenance {
    /// Runs a round, if there is a limit. Blocks on the disk.
    pub(super) fn limit_size(&self) {
        let Some(usage) = DirectoryUsage::measure(&self.partitions.reserve) else { return };
        let previous = self.partitions.size_report();
        let mut record = previous.as_ref().map_or_else(|| self.saved_size_record(), |report| report.record.clone());
        let free_bytes = usage.free_bytes.saturating_add(usage.leaving_bytes);
        let sizes = Sizes { max_bytes: usage.max_bytes, used_bytes: usage.bytes, free_bytes };
        let reached_bytes = record.thresholds.reached_bytes();
        update_thresholds(&mut record, &sizes, usage.disk_bytes);
        let limit_bytes = record.thresholds.limit_bytes(&sizes);
        let survey = Survey::new(&self.partitions, &usage, limit_bytes / 100 * ORDINARY_MAX);
        let spared_bytes = usage.bytes.saturating_sub(survey.removable.bytes() + survey.preallocated_bytes());
        let thresholds = record.thresholds.above_spared(&sizes, spared_bytes);
        let refused = self.refused_records(sizes.max_bytes, spared_bytes, survey.unsettled_bytes);
        let mut report = SizeReport {
            max_bytes: sizes.max_bytes,
            limit_bytes,
            used_bytes: usage.bytes + usage.leaving_bytes,
            trigger_bytes: thresholds.trigger_bytes,
            spared_bytes,
            is_refusing: refused != Refused::Nothing,
            spared_topics: survey.spared_topics.clone(),
            unstable_topic: survey.unstable_topic.clone(),
            other_bytes: usage.bytes.saturating_sub(survey.log_bytes()),
            record,
        };
        log_changes(previous.as_deref(), &report);
        let limit = self.partitions.reserve.size_limit();
        limit.set_limit_bytes(limit_bytes);
        limit.set_refused(refused);
        if report.is_refusing && self.partitions.config().cluster.is_some() {
            // A follower that catches up would copy much more until the next regular check.
            self.partitions.check_space();
        }

        let bucket_room_bytes = self.request_uploads(&survey, &report);
        let must_shorten = usage.bytes > thresholds.trigger_bytes && !report.is_refusing;
        if report.used_bytes > thresholds.trigger_bytes {
            report.used_bytes = usage.bytes;
            if must_shorten {
                self.release_preallocated(&survey, &mut report);
                let surplus_bytes = report.used_bytes.saturating_sub(thresholds.target_bytes);
                self.shorten(&survey.removable.choose(surplus_bytes), &mut report);
            }
            self.delete_files(TimestampMs(i64::MAX));
        }
        self.update_shortened(&mut report.record);
        if must_shorten || report.record.thresholds.reached_bytes().abs_diff(reached_bytes) > SAVED_BYTES_MIN {
            self.save_size_record(&report.record);
        }
        self.schedule_next_round(&report, &sizes, bucket_room_bytes);
        self.partitions.size_report.send_replace(Some(Arc::new(report)));
    }

    fn saved_size_record(&self) -> SizeRecord {
        self.partitions.directory.lock().as_ref().and_then(|directory| directory.size_record()).unwrap_or_default()
    }

    /// A refusal ends a little lower than it begins, so that it does not begin again with the next record.
    fn refused_records(&self, max_bytes: u64, spared_bytes: u64, unsettled_bytes: u64) -> Refused {
        let limit = self.partitions.reserve.size_limit();
        let most = |is_refusing: bool| (SPARED_MAX - u64::from(is_refusing)) * (max_bytes / 100);
        if spared_bytes.saturating_sub(unsettled_bytes) > most(limit.refuses_all()) {
            Refused::All
        } else if spared_bytes > most(limit.refuses_producers()) {
            Refused::FromProducers
        } else {
            Refused::Nothing
        }
    }

    /// Returns how much more may wait for the bucket.
    fn request_uploads(&self, survey: &Survey, report: &SizeReport) -> u64 {
        if self.partitions.config().tier.url.is_none() {
            return u64::MAX;
        }
        // Beside a topic with a long retention, producers would wait as soon as an ordinary topic must keep a tenth.
        let part = if survey.has_long_retention { ORDINARY_MAX / 2 } else { FOR_BUCKET_MAX };
        let most = if report.is_refusing { 0 } else { report.limit_bytes / 100 * part };
        let waiting = survey.for_bucket.bytes();
        if waiting <= most {
            return most - waiting;
        }
        for (partition, segments) in survey.for_bucket.choose(waiting - most / 2) {
            partition.request_upload(segments[segments.len() - 1].end);
        }
        most / 2
    }

    fn release_preallocated(&self, survey: &Survey, report: &mut SizeReport) {
        for (partition, bytes) in &survey.preallocated {
            match partition.log().release_preallocated() {
                Ok(()) => report.used_bytes = report.used_bytes.saturating_sub(*bytes),
                Err(error) => log_failure(partition, &error, "could not release preallocated space"),
            }
        }
    }

    fn shorten(&self, chosen: &Chosen<'_>, report: &mut SizeReport) {
        let now = self.partitions.now();
        let logs = chosen.iter().map(|(partition, segments)| (&**partition.log(), segments[segments.len() - 1].end));
        let logs = Vec::from_iter(logs);
        let timestamps = Vec::from_iter(logs.iter().map(|(log, end)| log.largest_timestamp_below(*end)));
        for (((partition, segments), timestamp), count) in
            chosen.iter().zip(timestamps).zip(Log::shorten_together(&logs, now))
        {
            // Readers below the new log start must get an error.
            partition.wake_all();
            let count = count.inspect_err(|error| log_failure(partition, error, "could not delete old segments"));
            let removed = &segments[..count.unwrap_or(0).min(segments.len())];
            report.used_bytes = report.used_bytes.saturating_sub(bytes(removed));
            let Some(written_at) = removed.iter().map(|segment| segment.written_at).max() else { continue };
            // Records that were copied or imported are older than their files.
            let complete_since = timestamp.map_or(written_at, |timestamp| timestamp.min(written_at));
            let topic_id = partition.topic_id();
            let new = Shortened { topic_id, complete_since, led_since: None, logged_at: TimestampMs::NONE };
            let shortened = report.record.shortened.entry(partition.topic_partition().topic.clone()).or_insert(new);
            if shortened.topic_id != topic_id {
                *shortened = new;
            }
            shortened.complete_since = shortened.complete_since.max(complete_since);
        }
        let topic_ids = HashSet::<_>::from_iter(chosen.iter().map(|(partition, _)| partition.topic_id()));
        for (topic, shortened) in &mut report.record.shortened {
            if now.0.saturating_sub(shortened.logged_at.0) > LOG_INTERVAL_MS && topic_ids.contains(&shortened.topic_id)
            {
                shortened.logged_at = now;
                let (seconds, limit_bytes) = (shortened.reach(now).as_secs(), report.limit_bytes);
                info!(%topic, seconds, limit_bytes, "shortened a topic for max_size; it now reaches back only so many seconds");
            }
        }
    }

    /// Removes the topics whose own retention has caught up.
    fn update_shortened(&self, record: &mut SizeRecord) {
        let now = self.partitions.now();
        record.shortened.retain(|_, one| self.partitions.retains_more(one.topic_id, one.reach(now)));
        for one in record.shortened.values_mut().filter(|one| self.partitions.leads_any(one.topic_id)) {
            one.led_since = Some(one.complete_since);
        }
    }

    fn save_size_record(&self, record: &SizeRecord) {
        if let Some(directory) = &*self.partitions.directory.lock()
            && let Err(error) = directory.save_size_record(record)
        {
            warn!(%error, "could not write klamm.size");
        }
    }

    fn schedule_next_round(&self, report: &SizeReport, sizes: &Sizes, bucket_room_bytes: u64) {
        let (percent, free_bytes) =
            (report.limit_bytes / 100, sizes.reachable_bytes().saturating_sub(report.used_bytes));
        let room_bytes = bucket_room_bytes
            .min(report.trigger_bytes.saturating_sub(report.used_bytes))
            .min((SPARED_MAX * (report.max_bytes / 100)).saturating_sub(report.spared_bytes))
            .max(percent.min(free_bytes / 4))
            .max(GROWTH_BYTES_MIN);
        let free_bytes_min = free_bytes.saturating_sub(room_bytes).min(WATCHED_FREE_MAX * percent);
        self.partitions.reserve.size_limit().allow_growth(room_bytes, free_bytes_min);
    }
}

fn update_thresholds(record: &mut SizeRecord, sizes: &Sizes, disk_bytes: u64) {
    // What the directory has reached on a larger disk does not fit this one. Some file systems report a size that varies.
    if disk_bytes < record.disk_bytes / 10 * 9 {
        record.thresholds = Thresholds::default();
        record.disk_bytes = 0;
    }
    record.disk_bytes = record.disk_bytes.max(disk_bytes);
    record.thresholds = record.thresholds.next(sizes);
}

fn log_changes(previous: Option<&SizeReport>, report: &SizeReport) {
    let SizeReport { max_bytes, limit_bytes, .. } = *report;
    if report.is_refusing && !previous.is_some_and(|previous| previous.is_refusing) {
        error!(
            limit_bytes = max_bytes,
            bytes = report.spared_bytes,
            topics = report.spared_names(),
            "records that must be kept fill four fifths of max_size; rejecting new ones. Run `klamm cluster health`"
        );
    }
    if limit_bytes < max_bytes && previous.is_none_or(|previous| previous.limit_bytes == previous.max_bytes) {
        warn!(
            limit_bytes = max_bytes,
            bytes = limit_bytes,
            "the disk would be full before max_size is reached; keeping to the bytes that it has room for. Enlarge it, or remove other files"
        );
    }
}
