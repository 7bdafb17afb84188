//! The background tasks that the parts of a node hand to its supervisor.

use std::pin::Pin;

/// A task that runs until the node stops. If it ends earlier, the node fails.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;
