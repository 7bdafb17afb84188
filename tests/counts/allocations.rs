//! Counts the allocations of a broker that runs in this process, on its own threads, and the bytes that a thread holds.

use klamm::internal::runtime::{Clock, Disk};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use klamm::broker::Broker;
use klamm::internal::config::{BrokerConfig, Flags};
use tokio::runtime::{Builder, Runtime};

use crate::scenarios::Target;
use crate::support::console::Console;

struct Counting;

/// What the threads of a broker have allocated.
#[derive(Default)]
struct Totals {
    blocks: AtomicU64,
    bytes: AtomicU64,
}

thread_local! {
    /// The counter for the blocks that this thread allocates, if any.
    static COUNT: Cell<Option<&'static Totals>> = const { Cell::new(None) };
    /// The bytes that this thread allocated, less those that it freed. Blocks of other threads can make it negative.
    static LIVE: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

/// Returns the most bytes that this thread had allocated at the same time during `work`.
pub fn peak_bytes(work: impl FnOnce()) -> usize {
    LIVE.set(0);
    PEAK.set(0);
    work();
    PEAK.get() as usize
}

/// The bytes that all threads have allocated and not freed, without read buffers.
static HEAP_BYTES: AtomicUsize = AtomicUsize::new(0);
/// Each thread that has read from a socket keeps such a buffer, up to a limit. How many have done so depends on the machine's load.
const READ_BUFFER_BYTES: usize = 512 << 10;

pub fn heap_bytes() -> usize {
    HEAP_BYTES.load(Ordering::Relaxed)
}

fn count_release(size: usize) {
    if size != READ_BUFFER_BYTES {
        HEAP_BYTES.fetch_sub(size, Ordering::Relaxed);
    }
    LIVE.set(LIVE.get().wrapping_sub_unsigned(size));
}

fn count_allocation(size: usize) {
    if size != READ_BUFFER_BYTES {
        HEAP_BYTES.fetch_add(size, Ordering::Relaxed);
    }
    LIVE.set(LIVE.get().wrapping_add_unsigned(size));
    PEAK.set(PEAK.get().max(LIVE.get()));
    let _ = COUNT.try_with(|count| {
        if let Some(count) = count.get() {
            count.blocks.fetch_add(1, Ordering::SeqCst);
            count.bytes.fetch_add(size as u64, Ordering::SeqCst);
        }
    });
}

// SAFETY: every call goes to the system's allocator unchanged, and the counter allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count_release(layout.size());
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // The block may be copied, so both sizes count for a moment.
        count_allocation(size);
        count_release(layout.size());
        unsafe { System.realloc(block, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// A broker in this process, whose allocations are counted.
pub struct Counted {
    pub target: Target,
    count: &'static Totals,
    broker: Option<Broker>,
    runtime: Runtime,
    pub data: tempfile::TempDir,
}

impl Counted {
    pub fn start(settings: &str) -> Counted {
        Counted::start_with(settings, Vec::new())
    }

    /// `overrides` have the form `KEY=VALUE`, with Kafka's names.
    pub fn start_with(settings: &str, overrides: Vec<String>) -> Counted {
        Counted::start_with_admin(settings, overrides, "")
    }

    /// Also serves metrics at `admin_listen`, unless that is empty.
    pub fn start_with_admin(settings: &str, overrides: Vec<String>, admin_listen: &str) -> Counted {
        Counted::start_with_clock(settings, overrides, admin_listen, Clock::system())
    }

    pub fn start_with_clock(settings: &str, overrides: Vec<String>, admin_listen: &str, clock: Clock) -> Counted {
        let count: &'static Totals = Box::leak(Box::default());
        let runtime = runtime_of(count);
        let data = crate::support::files::memory_directory::make();
        let flags = Flags {
            listen: vec!["127.0.0.1:0".into()],
            data_dir: Some(data.path().display().to_string()),
            admin_listen: Some(admin_listen.into()),
            overrides,
            ..Flags::default()
        };
        let config = BrokerConfig::parse("klamm.toml", settings, &flags).expect("the configuration is valid");
        let broker = runtime.block_on(Broker::start_with(config, clock, Disk::system())).expect("the broker starts");
        let target = Target { address: broker.bound()[0].address.to_string(), process_id: std::process::id() };
        Counted { target, count, broker: Some(broker), runtime, data }
    }

    pub fn console(&self) -> Console {
        let address = self.broker.as_ref().and_then(Broker::admin_address).expect("the broker serves metrics");
        Console::at(&address.to_string())
    }

    /// The number of blocks allocated so far.
    pub fn allocations(&self) -> u64 {
        self.count.blocks.load(Ordering::SeqCst)
    }

    /// The size of all blocks allocated so far.
    pub fn allocated_bytes(&self) -> u64 {
        self.count.bytes.load(Ordering::SeqCst)
    }
}

fn runtime_of(count: &'static Totals) -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().on_thread_start(move || COUNT.set(Some(count)));
    builder.build().expect("the runtime can be built")
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(broker) = self.broker.take() {
            let _ = self.runtime.block_on(broker.shutdown());
        }
    }
}
