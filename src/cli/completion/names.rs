//! The names that the shell completes.

use crate::client::Cluster;
use crate::connection::profile_files;
use crate::{ConnectionOptions, Failure};
use std::time::Duration;

/// The user is waiting at the prompt.
const TIMEOUT: Duration = Duration::from_secs(2);

/// What a word of a command line names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NameKind {
    Topic,
    Group,
    Profile,
}

/// All names of a kind, sorted. None if the cluster does not respond in time.
pub(super) fn names(connection: &ConnectionOptions, kind: NameKind) -> Vec<String> {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return Vec::new() };
    let found = runtime.block_on(async { tokio::time::timeout(TIMEOUT, ask(connection, kind)).await });
    // The lookup of a host name may still be running.
    runtime.shutdown_background();
    let mut names = found.ok().and_then(Result::ok).unwrap_or_default();
    names.sort_unstable();
    names
}

async fn ask(connection: &ConnectionOptions, kind: NameKind) -> Result<Vec<String>, Failure> {
    let connect = async || Cluster::connect(connection.settings()?).await;
    Ok(match kind {
        NameKind::Profile => profile_files::all(),
        NameKind::Group => connect().await?.admin().all_groups().await?.into_keys().collect(),
        NameKind::Topic => {
            let topics = connect().await?.metadata(None).await?.topics;
            topics.into_iter().filter_map(|topic| Some(topic.name?.to_string())).collect()
        }
    })
}
