//! The places at which a simulation replaces the operating system. Only builds with debug assertions have this module.
//!
//! A simulation runs whole nodes on one thread, in paused time. On that thread, connections take its network, no work goes to other
//! threads, and new ids follow from its seed. It can freeze the tasks of a process, and plant a fault in the code to test its own checks.
//! `broker/tests/simulation` implements it.

use super::host_names::{HostNames, LookupError};
use crate::types::BrokerId;
use futures_util::future::{BoxFuture, Either};
use parking_lot::Mutex;
use std::any::Any;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use uuid::Uuid;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Simulation>>> = const { RefCell::new(None) };
    /// The process whose task is running.
    static PROCESS: RefCell<Option<Arc<Freezer>>> = const { RefCell::new(None) };
}

/// The surroundings of simulated nodes.
pub trait Simulation: Send + Sync {
    /// Opens a connection for the node that has this client id.
    fn connect(self: Arc<Self>, client_id: &str, address: SocketAddr) -> DuplexStream;

    /// Opens a connection and closes it. `ConnectionRefused` means that no process listens.
    fn probe(self: Arc<Self>, client_id: &str, address: SocketAddr) -> BoxFuture<'static, std::io::Result<()>>;

    /// Asks the name server.
    fn look_up(self: Arc<Self>, host: &str) -> BoxFuture<'static, Result<Vec<SocketAddr>, LookupError>>;

    /// Waits until the failure detector of this node should lie, and returns the accused node. The active controller then fails over from
    /// that broker, as if it had died or were silent; a follower stops following that leader.
    fn false_accusation(self: Arc<Self>, accuser: BrokerId) -> BoxFuture<'static, BrokerId>;

    /// Whether the latest false accusation is that of a death.
    fn fakes_death(&self) -> bool;

    /// Waits for the next connection to an address.
    fn accept(&self, address: SocketAddr) -> BoxFuture<'static, (TcpStream, SocketAddr)>;

    /// Waits for the turn of blocking work of this type, and for as long as its syncs take on the disk of its process.
    fn delay_blocking(self: Arc<Self>, process: Option<Arc<Freezer>>, work: &'static str) -> BoxFuture<'static, ()>;

    /// How long a request waits before it goes to the active controller. tokio wakes the requests that have waited for an election in a
    /// random order, so requests of different APIs need different delays.
    fn request_delay(&self, api_key: i16) -> Duration;

    /// An id in place of a random one.
    fn new_id(&self) -> Uuid;

    /// The number of entries after which a node takes a snapshot of its metadata.
    fn snapshot_interval(&self, node: BrokerId) -> u64;

    /// Receives the `Quorum` of a node, which votes long before the node has started.
    fn observe_quorum(self: Arc<Self>, node: BrokerId, quorum: &dyn Any);

    /// The fault that all nodes have in their code.
    fn planted_fault(&self) -> Option<PlantedFault>;
}

/// A fault that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedFault {
    /// The high watermark waits for the fastest follower instead of the whole ISR.
    CommitsWithOneFollower,
    /// If no member of the ISR can lead, the controller elects any replica.
    ElectsOutsideIsr,
    /// A follower does not name the epoch of its last record, so that no leader finds a divergence.
    NeverTruncates,
    /// A deletion of records is acknowledged before the followers have it.
    DeletesOnLeaderOnly,
    /// The disk only pretends to sync segments.
    IgnoresSyncs,
    /// A node leads and coordinates without proof that nobody has replaced it.
    ActsWithoutProof,
    /// A follower fetches no partition while one of them waits for a sync.
    FetcherWaitsForSyncs,
    /// A node whose disk hangs gives way although those of the others hang too.
    GivesWayToStuckPeers,
}

/// Suspends the tasks of one process, as SIGSTOP does. Their timers expire meanwhile, and their sockets receive bytes.
#[derive(Debug, Default)]
pub struct Freezer {
    /// While the process is frozen: the tasks that are ready to run.
    ready: Mutex<Option<Vec<Waker>>>,
    spawned: Mutex<Vec<AbortHandle>>,
    names: Arc<HostNames>,
}

/// A task that runs only while its process is not frozen.
pub struct InProcess<F> {
    task: Pin<Box<F>>,
    process: Arc<Freezer>,
}

impl Freezer {
    pub fn freeze(&self) {
        self.ready.lock().get_or_insert_default();
    }

    pub fn thaw(&self) {
        let ready = self.ready.lock().take();
        ready.into_iter().flatten().for_each(Waker::wake);
    }

    /// Drops the tasks that are left when the process exits.
    pub fn abort_tasks(&self) {
        std::mem::take(&mut *self.spawned.lock()).iter().for_each(AbortHandle::abort);
    }

    pub fn is_frozen(&self) -> bool {
        self.ready.lock().is_some()
    }
}

impl<F> InProcess<F> {
    pub fn new(task: F, process: Arc<Freezer>) -> InProcess<F> {
        InProcess { task: Box::pin(task), process }
    }

    /// A task of the process that is running. Without one, the task stays as it is, and costs no allocation.
    pub(super) fn inherit(task: F) -> Either<InProcess<F>, F> {
        match process() {
            Some(process) => Either::Left(InProcess::new(task, process)),
            None => Either::Right(task),
        }
    }
}

impl<F: Future> Future for InProcess<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let InProcess { task, process } = self.get_mut();
        if let Some(ready) = &mut *process.ready.lock() {
            ready.push(context.waker().clone());
            return Poll::Pending;
        }
        PROCESS.set(Some(process.clone()));
        let polled = task.as_mut().poll(context);
        PROCESS.set(None);
        polled
    }
}

/// Lets a new task end with the process that is running.
pub(super) fn adopt(task: AbortHandle) {
    if let Some(process) = process() {
        process.spawned.lock().push(task);
    }
}

/// The addresses that the running process has looked up.
pub(super) fn host_names() -> Option<Arc<HostNames>> {
    Some(process()?.names.clone())
}

/// The process whose task is running.
pub(super) fn process() -> Option<Arc<Freezer>> {
    PROCESS.with_borrow(Clone::clone)
}

/// The simulation that runs on this thread.
pub fn current() -> Option<Arc<dyn Simulation>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Whether the simulation on this thread has planted this fault.
pub fn has_planted(fault: PlantedFault) -> bool {
    current().is_some_and(|simulation| simulation.planted_fault() == Some(fault))
}

/// Begins or ends a simulation on this thread.
pub fn set_current(simulation: Option<Arc<dyn Simulation>>) {
    CURRENT.set(simulation);
    // A task may have panicked.
    PROCESS.set(None);
}
