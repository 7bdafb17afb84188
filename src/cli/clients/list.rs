//! `klamm client list`: the clients that are connected to any broker.

use crate::client::Cluster;
use crate::client::admin::ask_each;
use crate::output::{Output, Table, cells};
use crate::{FAILED, Failure, printable};
use klamm_services::applications::query::{Origin, Query};
use std::collections::BTreeMap;
use std::process::ExitCode;

/// Exits with 1 if the list lacks a broker.
pub(super) async fn list(cluster: &Cluster, output: Output) -> Result<ExitCode, Failure> {
    let admin = &cluster.admin();
    let ask = |broker: i32| async move {
        let origins: Option<Vec<(Origin, usize)>> = Query::Clients.ask(admin, broker).await?;
        origins.ok_or_else(|| crate::client::Error::Usage("it is Apache Kafka or an older Klamm".into()))
    };
    let reported = ask_each(cluster.router().brokers(), ask).await;
    let mut connections = BTreeMap::<Origin, usize>::new();
    for (origin, count) in reported.found {
        *connections.entry(origin).or_default() += count;
    }
    let mut table = Table::new(&["address", "client id", "user", "software", "listener", "connections"]);
    for (Origin { address, client_id, user, software, listener }, count) in connections {
        table.row(cells![address, client_id, user, software, listener, count]);
    }
    output.print(&table)?;
    for (broker, error) in &reported.errors {
        eprintln!("klamm: the list lacks the clients of broker {broker}: {}", printable(error));
    }
    Ok(if reported.errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}
