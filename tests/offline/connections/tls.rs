//! TLS listeners: connections without a login or without TLS, and the exchange of certificates.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::connect;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::secured::{NOTHING_MORE, Secured};
use crate::support::vitals::memory;
use crate::support::wait_until;

type Encrypted = StreamOwned<ClientConnection, TcpStream>;

/// An ApiVersions request, version 0.
const API_VERSIONS: &[u8] = &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];

fn connect_with_tls(secured: &Secured) -> Encrypted {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_slice(secured.authority.pem().as_bytes()).unwrap();
    roots.add(authority).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = config.with_root_certificates(roots).with_no_client_auth();
    let client = ClientConnection::new(Arc::new(config), ServerName::try_from("localhost").unwrap()).unwrap();
    StreamOwned::new(client, connect(&secured.broker.address_of("SASL_SSL")))
}

/// Sends a request and checks the response.
fn call(client: &mut Encrypted) {
    client.write_all(API_VERSIONS).unwrap();
    let mut length = [0; 4];
    client.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    client.read_exact(&mut answer).unwrap();
    assert_eq!(answer[..6], [0, 0, 0, 7, 0, 0]);
}

#[test]
fn connections_without_tls_use_little_memory_and_do_not_affect_others() {
    let secured = Secured::start(NOTHING_MORE);
    let address = secured.broker.address_of("SASL_SSL");
    let mut healthy = connect_with_tls(&secured);
    call(&mut healthy);
    let before = memory(secured.broker.process_id()).anonymous;
    // Half of the connections send the start of a client hello that announces 16 KiB.
    let silent: Vec<TcpStream> = (0..300).map(|_| connect(&address)).collect();
    let half: Vec<TcpStream> = (0..300)
        .map(|_| {
            let mut stream = connect(&address);
            stream.write_all(&[&[0x16, 3, 1, 0x40, 0, 1, 0, 0x3f, 0xfc][..], &[7; 2000]].concat()).unwrap();
            stream
        })
        .collect();
    call(&mut connect_with_tls(&secured));
    let each = (memory(secured.broker.process_id()).anonymous - before) / 600;
    assert!(each < 48 << 10, "{each} bytes for each connection");
    for first in [&b"GET / HTTP/1.1\r\n\r\n"[..], API_VERSIONS, &[0x16, 3, 1, 0, 4, 1, 0, 0, 0], &[0xff; 5000]] {
        let mut stream = connect(&address);
        // The broker may have closed the connection already.
        let _ = stream.write_all(first);
        let mut received = Vec::new();
        let _ = stream.read_to_end(&mut received);
        let is_alert = received.first() == Some(&0x15);
        assert!(received.is_empty() || first[0] == 0x16 && is_alert, "{first:?}: {received:?}");
    }
    call(&mut healthy);
    let log = secured.broker.log();
    assert!(log.contains("speaks HTTP") && log.contains("does not speak TLS"), "{log}");
    drop((silent, half));
}

#[test]
fn a_listener_gets_another_key_store_at_run_time_and_keeps_it_after_a_restart() {
    const LOCATION: &str = "listener.name.sasl_ssl.ssl.keystore.location";
    let mut secured = Secured::start(NOTHING_MORE);
    let shown = |secured: &Secured| {
        let mut client = connect_with_tls(secured);
        call(&mut client);
        client.conn.peer_certificates().unwrap()[0].clone()
    };
    let klamm = |secured: &Secured, words: &str| {
        Shell::new(&secured.broker.address_of("PLAINTEXT")).run(&format!("klamm config {words}"))
    };
    let before = shown(&secured);
    let other = secured.file("other.pem");
    for (change, reason) in [
        (format!("1 {LOCATION}={}", other.display()), "No such file"),
        (format!("1 {LOCATION}=/dev/zero"), "is not a file"),
        (format!("1 {LOCATION}={}", secured.file("expired.pem").display()), "has expired"),
        (format!("1 {}=x", LOCATION.replace("sasl_ssl", "SASL_SSL")), "in lower case"),
        (format!("'' {LOCATION}=x"), "broker id must be specified"),
        ("1 listener.name.nope.ssl.keystore.type=PEM".into(), "no listener NOPE with TLS"),
    ] {
        let refused = klamm(&secured, &format!("set broker {change}"));
        assert!(!refused.succeeded && refused.errors.contains(reason), "{change}: {}", refused.errors);
    }
    secured.authority.sign_broker(&other, 500);
    let password = "listener.name.sasl_ssl.ssl.truststore.password=sesame";
    let changed = klamm(&secured, &format!("set broker 1 {LOCATION}={} {password}", other.display()));
    assert!(changed.succeeded && !changed.errors.contains("unknown"), "{}", changed.errors);
    wait_until("new connections get the new certificate", || shown(&secured) != before);
    let after = shown(&secured);
    let described = klamm(&secured, "show broker 1").output;
    assert!(
        described.contains(LOCATION) && !(changed.output + &described + &secured.broker.log()).contains("sesame"),
        "{described}"
    );

    secured.broker.kill();
    secured.broker.restart();
    assert_eq!(shown(&secured), after);
    secured.broker.kill();
    std::fs::remove_file(&other).unwrap();
    secured.broker.restart();
    assert!(connect_with_tls(&secured).write_all(API_VERSIONS).is_err(), "the stores of the file do not apply again");
    assert!(secured.broker.log().contains("refusing all clients of a listener"));
    let (status, health) = Console::of(&secured.broker).get("/healthz");
    assert!(status == 503 && health.contains(r#""closed_listeners":["SASL_SSL"]"#), "{health}");
    assert!(klamm(&secured, &format!("set broker 1 {LOCATION}=")).succeeded);
    wait_until("the listener accepts clients", || connect_with_tls(&secured).write_all(API_VERSIONS).is_ok());
    assert_eq!(shown(&secured), before);
    assert_eq!(Console::of(&secured.broker).get("/readyz").0, 200);
}

#[test]
fn certificates_can_be_exchanged_without_closing_connections() {
    let secured = Secured::start(NOTHING_MORE);
    let mut old = connect_with_tls(&secured);
    call(&mut old);
    let file = secured.file("broker.pem");
    let shown = || {
        let mut client = connect_with_tls(&secured);
        call(&mut client);
        client.conn.peer_certificates().unwrap()[0].clone()
    };
    let before = shown();
    // An invalid certificate changes nothing.
    std::fs::write(&file, "nothing").unwrap();
    secured.broker.signal(Signal::HUP);
    wait_until("the failure is logged", || secured.broker.log().contains("certificate files cannot be used"));
    assert_eq!(shown(), before);
    secured.authority.sign_broker(&file, 5);
    secured.broker.signal(Signal::HUP);
    wait_until("new connections get the new certificate", || shown() != before);
    wait_until("the expiry warning is logged", || secured.broker.log().contains("expires soon"));
    call(&mut old);
    old.sock.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
}
