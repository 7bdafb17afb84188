//! The warnings of recovery and truncation.

use super::*;
use parking_lot::Mutex;
use std::fmt::{Debug, Write};
use tracing::field::Field;
use tracing::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::Registry;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

struct Warnings(Arc<Mutex<String>>);

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::WARN {
            event.record(&mut |_: &Field, value: &dyn Debug| write!(self.0.lock(), "{value:?} ").unwrap());
        }
    }
}

/// The warnings and errors that `work` logs on this thread.
fn warnings(work: impl FnOnce()) -> String {
    // With a single subscriber, `tracing` disables a message for all threads if one without a subscriber logs it first.
    let _second = Dispatch::new(Registry::default());
    let text = Arc::new(Mutex::new(String::new()));
    tracing::subscriber::with_default(Registry::default().with(Warnings(text.clone())), work);
    text.lock().clone()
}

#[test]
fn recovery_warns_of_an_index_only_if_it_lacks_entries() {
    for (bytes, is_reported) in [(10, false), (5000, true)] {
        let disk = Disk::new(1 << 20);
        let (directory, log) = disk.open();
        append(&log, &[batch(1, bytes), batch(1, bytes)]);
        log.flush_and_move_recovery_point().unwrap();
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        append(&log, &[batch(1, 5000)]);
        drop((directory, log));
        disk.files(".index").iter().for_each(|path| std::fs::write(path, "").unwrap());
        let logged = warnings(|| drop(disk.open()));
        assert_eq!(logged.contains("index does not lead"), is_reported, "{logged}");
    }
}

#[test]
fn a_log_that_is_copied_again_is_not_reported_as_lost_records() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    append(&log, &[batch(1, 10)]);
    let logged = warnings(|| drop(disk.truncate(&directory, &log, Truncation::SetAsideAndStartAt(Offset(0)))));
    assert!(logged.contains("before copying it again") && !logged.contains("does not have"), "{logged}");
}
