//! Power failures and kills at each step of the first start with the directory of an earlier release. The next start finishes the
//! conversion, and has all data.

use std::fs;
use std::path::Path;

use klamm::internal::runtime::Disk;

use crate::disk::broker::{InProcess, config};
use crate::disk::image::{self, Crash};
use crate::disk::recorder::{Event, Recorder};
use crate::disk::{memory_directory, point};
use crate::released::{SETTINGS, copy_release, expect_all};
use crate::support::files::directory::contents;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::{mark_as_original, rounds};

#[test]
fn the_conversion_of_a_directory_without_checksums_survives_a_crash_at_each_step() {
    crash_at_each_step("f1ea16c8");
}

#[test]
fn the_conversion_of_a_directory_with_obsolete_files_survives_a_crash_at_each_step() {
    crash_at_each_step("bc0de13f");
}

#[test]
fn the_conversion_of_a_directory_with_a_journal_survives_a_crash_at_each_step() {
    crash_at_each_step("786935e6-killed");
}

fn crash_at_each_step(release: &str) {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).unwrap();
    let data = root.path().join("data");
    copy_release(release, &data);
    mark_as_original(&data);
    let recorder = Recorder::new(&data);
    let existing = recorder.count();
    let broker = InProcess::start(config(&data, SETTINGS), recorder.disk());
    let started = recorder.count();
    broker.stop();
    let events = recorder.take();
    let writes_format =
        |event: &Event| matches!(event, Event::Write { bytes, .. } if bytes.starts_with(b"klamm.format.version=3"));
    assert!(events[existing..started].iter().any(writes_format), "the start converts the directory");
    // A sync of the file system is recorded as one event for each file.
    let is_step = |at: &usize| !matches!(events[at - 1..=*at], [Event::Sync { covers, .. }, Event::Sync { covers: next, .. }] if covers == next);
    for at in (existing..=started).filter(is_step).filter(|at| point().is_none_or(|only| only == *at)) {
        let crashes = [Crash::Kill].into_iter().chain(std::iter::repeat_n(Crash::PowerCut, rounds(1)));
        for (attempt, crash) in crashes.enumerate() {
            let image = tempfile::tempdir_in(memory_directory()).unwrap();
            let random = &mut Random::new(seed, (at * 1000 + attempt) as u64);
            image::make(&events[..at], events.get(at), crash, random, image.path());
            println!("{crash:?} at point {at}");
            expect_converted(image.path());
        }
    }
}

fn expect_converted(data: &Path) {
    let broker = InProcess::start(config(data, SETTINGS), Disk::system());
    expect_all(&mut Client::connect(broker.address()), 0);
    broker.stop();
    assert!(fs::read_to_string(data.join("meta.properties")).unwrap().starts_with("klamm.format.version=3\n"));
    let is_unfinished = |path: &&std::path::PathBuf| {
        path.to_string_lossy().ends_with("-stray") || path.to_string_lossy().ends_with(".lost")
    };
    assert_eq!(contents(data).keys().find(is_unfinished), None, "nothing is set aside");
}
