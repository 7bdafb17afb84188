//! The advice while no controller is active, for the log and for `klamm cluster health`.

use std::time::Duration;

/// The steps for the likely causes.
pub const NO_MAJORITY: &str = "Start a majority of the controllers. If they run, check the network between them, the lookup of their \
                               names, and their disks.";
/// How long no controller must have been active before `klamm cluster recover` is advised. It can split a cluster that still works.
pub const RECOVERY_ADVISED_AFTER: Duration = Duration::from_secs(60);
