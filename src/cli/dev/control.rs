//! The HTTP requests with which tests control a cluster of `klamm dev`. They have a port of their own, because any node may be down.
//!
//! Invariant: a web page cannot send them. It needs a preflight for `X-Requested-By`, or else has its own name in `Host`.

use crate::broker::{Cluster, ClusterError, FaultRule};
use axum::Router;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use tokio::net::TcpListener;

const USAGE: &str = "use POST /nodes/ID/ACTION with stop, kill, restart, cut-off or reconnect, POST or DELETE /fail-next, or GET /leader/TOPIC/PARTITION\n";

type Response = (StatusCode, String);

/// Listens on a free port of this machine.
pub(super) async fn serve(cluster: Weak<Cluster>) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, Router::new().fallback(respond).with_state(cluster)).into_future());
    Ok(address)
}

async fn respond(State(cluster): State<Weak<Cluster>>, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()?.split(':').next());
    if !matches!(host, Some("127.0.0.1" | "localhost")) {
        return (StatusCode::FORBIDDEN, "use the address in KLAMM_CONTROL\n".into());
    }
    if method != Method::GET && !headers.contains_key("x-requested-by") {
        return (StatusCode::FORBIDDEN, "send the header X-Requested-By with any value\n".into());
    }
    let Some(cluster) = cluster.upgrade() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the cluster is stopping\n".into());
    };
    // In a task, so that a change is completed if its client leaves.
    match tokio::spawn(run(cluster, method, uri)).await {
        Ok(Some(Ok(response))) => response,
        Ok(Some(Err(error))) => (StatusCode::CONFLICT, format!("{error}\n")),
        Ok(None) => (StatusCode::NOT_FOUND, USAGE.into()),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}

/// `None` for an unknown request.
async fn run(cluster: Arc<Cluster>, method: Method, uri: Uri) -> Option<Result<Response, ClusterError>> {
    let path: Vec<&str> = uri.path().split('/').skip(1).collect();
    let changed = match (method, &path[..]) {
        (Method::GET, ["leader", topic, partition]) => {
            let leader = cluster.leader(topic, partition.parse().ok()?).await;
            return Some(leader.map(|id| (StatusCode::OK, format!("{id}\n"))));
        }
        (Method::POST, ["fail-next"]) => {
            let Query(parameters) = Query::try_from_uri(&uri).ok()?;
            match FaultRule::parse(parameters) {
                Ok(rule) => cluster.inject(rule),
                Err(reason) => {
                    return Some(Ok((StatusCode::BAD_REQUEST, format!("could not inject the fault: {reason}\n"))));
                }
            }
            Ok(())
        }
        (Method::DELETE, ["fail-next"]) => {
            cluster.clear_faults();
            Ok(())
        }
        (Method::POST, ["nodes", id, action]) => {
            let id = id.parse().ok()?;
            match *action {
                "stop" => cluster.stop(id).await,
                "kill" => cluster.kill(id).await,
                "restart" => cluster.restart(id).await,
                "cut-off" => cluster.cut_off(id).await,
                "reconnect" => cluster.reconnect(id).await,
                _ => return None,
            }
        }
        _ => return None,
    };
    Some(changed.map(|()| (StatusCode::NO_CONTENT, String::new())))
}
