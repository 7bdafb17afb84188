//! Runs a history on this thread, in paused time.

use std::cell::Cell;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use tokio::time::Instant;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

thread_local! {
    static PANICS: Cell<usize> = const { Cell::new(0) };
}

/// Runs a history. With `KLAMM_TEST_LOG`, a filter such as `info`, the log of all nodes is printed.
pub(super) fn simulate<T>(history: impl Future<Output = T>) -> T {
    count_panics();
    let has_threads = Arc::new(AtomicBool::new(false));
    let started = has_threads.clone();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        // Sockets are polled after each task. Otherwise, the time would advance while bytes wait in a socket pair.
        .event_interval(1)
        .on_thread_start(move || started.store(true, Ordering::Relaxed))
        .build()
        .unwrap();
    let result = runtime.block_on(async {
        let _log = std::env::var("KLAMM_TEST_LOG").ok().map(|filter| {
            let format = tracing_subscriber::fmt().with_timer(Since(Instant::now())).with_ansi(false);
            tracing::subscriber::set_default(format.with_env_filter(EnvFilter::new(filter)).with_test_writer().finish())
        });
        history.await
    });
    assert_eq!(PANICS.get(), 0, "a task has panicked");
    assert!(!has_threads.load(Ordering::Relaxed), "seeds do not repeat unless nodes use `runtime::spawn_blocking`");
    result
}

/// A node survives the panic of a connection's task, but the history must fail.
fn count_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.set(PANICS.get() + 1);
            print(panic);
        }));
    });
    PANICS.set(0);
}

/// The simulated time in the log.
struct Since(Instant);

impl FormatTime for Since {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        write!(out, "{:6} ms:", self.0.elapsed().as_millis())
    }
}
