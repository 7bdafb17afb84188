//! Reaches the registry of a broker through a Kafka connection, so that a command needs no URL and no second login.
//!
//! It has its own thread, because decoders block while they wait for a schema.

use crate::client::{Cluster, Destination, Error, Settings};
use crate::tools::schema::{Registry, Transport};
use crate::wire::extensions::schemas::RestRequest;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// `None` if the broker has no registry.
type Reply = Result<Option<(u16, String)>, Error>;
type Job = (RestRequest, SyncSender<Reply>);

#[derive(Debug)]
struct Tunnel(SyncSender<Job>);

/// The registry of the cluster; `None` if it has none. Blocks.
pub(crate) fn built_in_registry(settings: &Settings) -> Result<Option<Registry>, Error> {
    let ((sender, jobs), settings) = (sync_channel(0), settings.clone());
    std::thread::spawn(move || serve(&jobs, &settings));
    let tunnel = Tunnel(sender);
    match tunnel.ask("GET", "/", "") {
        // A broker without a registry takes the query for a request about its disks.
        Err(Error::Refused(_) | Error::Unsupported { .. }) => Ok(None),
        reply => Ok(reply?.map(|_| Registry::built_in(tunnel))),
    }
}

impl Tunnel {
    fn ask(&self, method: &str, target: &str, body: &str) -> Reply {
        let (sender, reply) = sync_channel(1);
        let _ = self.0.send((RestRequest { method: method.into(), target: target.into(), body: body.into() }, sender));
        reply.recv().map_err(|_| Error::Usage("could not start a thread for the schema registry".into()))?
    }
}

impl Transport for Tunnel {
    fn send(&self, method: &str, path: &str, body: &str) -> Result<(u16, String), String> {
        self.ask(method, path, body)
            .map_err(|error| error.to_string())?
            .ok_or_else(|| "it has no listen under [registry]".into())
    }
}

fn serve(jobs: &Receiver<Job>, settings: &Settings) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return };
    let connected = runtime.block_on(Cluster::connect(settings.clone()));
    for (request, reply) in jobs {
        let _ = reply.send(runtime.block_on(async {
            let cluster = connected.clone()?;
            // This replaces a connection that has ended meanwhile.
            cluster.metadata(Some(Vec::new())).await?;
            let broker = cluster.find(Destination::AnyBroker).await?;
            cluster.router().query(broker, &request, "could not reach the schema registry").await
        }));
    }
}
