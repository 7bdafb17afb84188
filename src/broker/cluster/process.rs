//! One run of a node, on threads of its own, so that it can end like a process.
//!
//! Invariant: after its end, a run has no open port, and changes no file.

use super::network::{CutOff, Relay};
use crate::config::BrokerConfig;
use crate::liveness::wait_after_crash;
use crate::runtime::{Change, Clock, Disk, DiskWatcher, on_blocking_pool};
use crate::{Broker, BuildError, Error};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

const WORKERS: usize = 2;

pub(super) struct Process {
    runtime: Option<Runtime>,
    starting: Option<JoinHandle<Result<Broker, Error>>>,
    broker: Option<Broker>,
    end: Arc<End>,
}

/// Keeps threads that outlast the runtime, such as the cleaner's, from the files of the next run.
#[derive(Debug, Default)]
struct End(AtomicBool);

impl DiskWatcher for End {
    fn before(&self, _: &Change<'_>) -> io::Result<()> {
        if self.0.load(Ordering::Acquire) { Err(io::Error::other("the node has ended")) } else { Ok(()) }
    }
}

impl Process {
    /// Begins the start, which needs a majority of the nodes to finish.
    pub(super) async fn spawn(config: BrokerConfig, relays: &[Relay], cut_off: &CutOff) -> Result<Process, BuildError> {
        wait_after_crash(&config).await;
        let runtime = runtime(config.node_id.0).map_err(BuildError::NoThreads)?;
        let threads = runtime.handle().clone();
        let mut process = Process { runtime: Some(runtime), starting: None, broker: None, end: Arc::default() };
        let _entered = threads.enter();
        for relay in relays {
            let opened = relay.clone().open(cut_off.clone());
            opened.map_err(|source| Error::Listen { address: relay.advertised.to_string(), source })?;
        }
        let disk = Disk::watched(process.end.clone()).without_syncs();
        process.starting = Some(tokio::spawn(Broker::start_with(config, Clock::system(), disk)));
        Ok(process)
    }

    /// Waits for the start. Returns the broker unless an earlier call has.
    pub(super) async fn finish_start(&mut self) -> Result<Option<&Broker>, Error> {
        let Some(starting) = &mut self.starting else { return Ok(None) };
        let started = starting.await;
        self.starting = None;
        self.broker = Some(started.map_err(|error| Error::Cluster(error.to_string()))??);
        Ok(self.broker())
    }

    /// `None` before the start has finished.
    pub(super) fn broker(&self) -> Option<&Broker> {
        self.broker.as_ref()
    }

    pub(super) fn has_failed_to_start(&self) -> bool {
        self.starting.is_none() && self.broker.is_none()
    }

    pub(super) async fn stop(mut self) -> Result<(), Error> {
        let (Some(broker), Some(runtime)) = (self.broker.take(), &self.runtime) else { return Ok(()) };
        let stopped = runtime.spawn(broker.shutdown()).await;
        self.kill().await;
        stopped.map_err(|error| Error::Cluster(error.to_string()))?
    }

    pub(super) async fn kill(mut self) {
        let (runtime, broker) = (self.runtime.take(), self.broker.take());
        broker.iter().for_each(|broker| broker.supervisor.stop.cancel());
        on_blocking_pool(move || drop(runtime)).await;
        let Some(broker) = broker else { return };
        if let Some(controller) = &broker.controller {
            controller.quorum().shutdown().await;
        }
        on_blocking_pool(move || broker.partitions.abandon()).await;
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.broker = None;
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
        self.end.0.store(true, Ordering::Release);
    }
}

/// A runtime whose log lines name the node.
fn runtime(node: i32) -> io::Result<Runtime> {
    let entered = tracing::error_span!(target: klamm_base::log_target!(), "cluster", node);
    let left = entered.clone();
    Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .thread_name(format!("klamm-node-{node}"))
        .on_thread_start(move || _ = entered.with_subscriber(|(span, log)| log.enter(span)))
        .on_thread_stop(move || _ = left.with_subscriber(|(span, log)| log.exit(span)))
        .enable_all()
        .build()
}
