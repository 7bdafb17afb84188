//! How a command reaches its cluster: options, profiles, and partitions without a leader.

pub(super) mod offline;
pub(super) mod options;
pub(super) mod profile_files;
pub(super) mod suggestions;

use super::failure::{Failure, HINT_WITH_CLUSTER, explain, explain_with_hint};
use crate::client::{Cluster, DamagedBatch, Destination, Error};
use crate::types::Offset;
use klamm_services::recovery::query::Query;
use options::ConnectionOptions;
use std::pin::{Pin, pin};
use std::process::ExitCode;

/// Connects to the cluster, runs `work`, and reports an error. Returns the exit code.
pub(super) fn with_cluster(
    connection: &ConnectionOptions,
    work: impl AsyncFnOnce(&mut Cluster) -> Result<ExitCode, Failure>,
) -> ExitCode {
    run_to_end(async {
        let settings = connection.settings()?;
        connection.report(&settings);
        let mut cluster = Cluster::connect(settings).await?;
        let mut done = work(&mut cluster).await;
        if let Err(Failure::Client(Error::Damaged(damaged))) = &done
            && let Ok(Some(())) = request_check(&cluster, damaged).await
        {
            eprintln!(
                "klamm: the broker now checks the segment, and repairs it if there is a good copy. Before you skip records, read \
                 again, and run `klamm cluster health`"
            );
        }
        if let Err(failure) = &mut done {
            suggestions::add_suggestion(&cluster, failure).await;
        }
        Ok(done.unwrap_or_else(|failure| explain_with_hint(&failure, HINT_WITH_CLUSTER)))
    })
}

/// Tells the leader of a damaged batch, which it has sent without reading it. That needs ClusterAction.
async fn request_check(cluster: &Cluster, damaged: &DamagedBatch) -> Result<Option<()>, Error> {
    let (router, (topic, index)) = (cluster.router(), &damaged.partition);
    let leader = router.find(Destination::Leader(topic, *index)).await?;
    Query::Check(damaged.partition.clone(), Offset(damaged.offset)).ask(&router, leader).await
}

/// Runs a command, and reports an error. Returns the exit code.
pub(super) fn run_to_end(done: impl Future<Output = Result<ExitCode, Failure>>) -> ExitCode {
    block_on(pin!(done))
}

/// Takes any future, so that the runtime's code is compiled once for all commands.
fn block_on(done: Pin<&mut dyn Future<Output = Result<ExitCode, Failure>>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.map_err(Failure::from).and_then(|runtime| runtime.block_on(done)) {
        Ok(code) => code,
        Err(failure) => explain(&failure),
    }
}
