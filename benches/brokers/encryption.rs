//! Rows with clients that use TLS, for brokers whose command contains `{tls}`, the port, and `{identity}`, a PEM file with certificate and
//! key.

use crate::Result;
use crate::certificates::Authority;
use crate::link;
use crate::peer::{Peer, Served};
use crate::produce::Load;
use crate::report::Better::Higher;
use crate::report::Bound::Ratio;
use crate::report::Compared::Best;
use crate::rows::{Bench, CPU_PER_GB, Row, cost, figure, row};
use crate::wire::BATCH_64K;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

const CONNECTIONS: usize = 4;
const HANDSHAKES_EACH: usize = 500;

/// The client configuration, created with the brokers' certificate.
static CLIENT: OnceLock<Arc<ClientConfig>> = OnceLock::new();

pub const ROWS: &[Row] = &[
    encrypted("tls-64k", "produce 64 KiB requests under TLS, 8 in flight", COST, |b, p| {
        p.encrypted(|| b.produce_gb(p, &Load::single(BATCH_64K, 8)))
    }),
    encrypted("tls-fetch-1", "fetch of just-written data under TLS, 1 consumer", COST, |b, p| {
        p.encrypted(|| b.fetch(p, 1))
    }),
    encrypted(
        "tls-handshakes",
        "new connections under TLS, 4 at a time, with one request each",
        &[
            cost("CPU µs/connection", &[Ratio("kafka", 1.0 / 3.0)]),
            figure("connections", "per s", Higher, Best, &[Ratio("kafka", 3.0)]),
        ],
        |_, p| {
            let served = p.encrypted(|| run_handshakes(p))?;
            Ok(vec![served.processor_micros_per_request(), served.requests_per_second()])
        },
    ),
];

const COST: &[crate::report::Figure] = &[cost(CPU_PER_GB, &[Ratio("kafka", 0.5)])];

const fn encrypted(
    key: &'static str,
    title: &'static str,
    figures: &'static [crate::report::Figure],
    measure: fn(&mut Bench, &Peer) -> Result<Vec<f64>>,
) -> Row {
    Row { needs_tls: true, ..row(key, title, figures, measure) }
}

/// Warms up a Java virtual machine for these rows.
pub fn warm_up(bench: &mut Bench, peer: &Peer) -> Result<()> {
    ROWS.iter().try_for_each(|row| (row.measure)(bench, peer).map(drop))
}

/// Creates a certificate for all brokers of a run.
pub fn prepare(root: &Path) -> Result<PathBuf> {
    let (authority, identity) = (Authority::new("an authority for measurements"), root.join("identity.pem"));
    authority.sign_broker(&identity, 1);
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem().as_bytes())?)?;
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let mut config = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    // Measure complete handshakes.
    config.resumption = rustls::client::Resumption::disabled();
    CLIENT.get_or_init(|| Arc::new(config));
    Ok(identity)
}

/// The client side of a new TLS connection.
pub fn client() -> Result<ClientConnection> {
    let config = CLIENT.get().ok_or("no certificate has been created")?;
    let mut client = ClientConnection::new(config.clone(), "localhost".try_into()?)?;
    client.set_buffer_limit(None);
    Ok(client)
}

/// Opens connections that send one ApiVersions request each.
fn run_handshakes(peer: &Peer) -> Result<Served> {
    const API_VERSIONS: &[u8] = &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    let (begun, processor_time) = (Instant::now(), peer.processor_time()?);
    let connect = || -> std::result::Result<(), String> {
        let mut ready = Vec::new();
        for _ in 0..HANDSHAKES_EACH {
            let mut link = peer.connect().map_err(|e| e.to_string())?;
            link.send(API_VERSIONS).map_err(|e| e.to_string())?;
            while link.next_frame().is_none() {
                link::wait_for_answers(std::iter::once(&link), &mut ready).map_err(|e| e.to_string())?;
                link.fill().map_err(|e| e.to_string())?;
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(connect)).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("no thread panics"))
    })?;
    let processor_time = peer.processor_time()? - processor_time;
    Ok(Served { requests: (CONNECTIONS * HANDSHAKES_EACH) as u64, bytes: 0, time: begun.elapsed(), processor_time })
}
