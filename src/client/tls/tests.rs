//! TLS handshakes between Klamm's client and listener: which certificates each side accepts.

use super::*;
use crate::config::{ClientAuth, TlsConfig, TlsVersion};
use crate::security::Tls;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints,
};
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

const HOUR: Duration = Duration::from_secs(3600);

/// A certificate with its key and parameters.
struct Signed {
    certificate: Certificate,
    params: CertificateParams,
    key: KeyPair,
}

impl Signed {
    /// Certificate and key, as in a PEM file.
    fn pem(&self) -> String {
        self.certificate.pem() + &self.key.serialize_pem()
    }

    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.params, &self.key)
    }
}

/// The parameters of a certificate with a common name and DNS names.
fn named(common_name: &str, names: &[&str]) -> CertificateParams {
    let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

fn authority(common_name: &str) -> CertificateParams {
    let mut params = named(common_name, &["localhost"]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

fn expired(mut params: CertificateParams) -> CertificateParams {
    params.not_before = (SystemTime::now() - 2 * HOUR).into();
    params.not_after = (SystemTime::now() - HOUR).into();
    params
}

fn self_signed(params: CertificateParams) -> Signed {
    let key = KeyPair::generate().unwrap();
    Signed { certificate: params.self_signed(&key).unwrap(), params, key }
}

fn signed_by(issuer: &Signed, params: CertificateParams) -> Signed {
    let key = KeyPair::generate().unwrap();
    Signed { certificate: params.signed_by(&key, &issuer.issuer()).unwrap(), params, key }
}

fn store(pem: impl Into<String>) -> Store {
    Store::Text { pem: Password(pem.into()), key_password: None }
}

/// The result of a handshake on both sides.
struct Handshake {
    client: Result<(), String>,
    server: Result<(), String>,
}

/// Connects to a listener. `server` and `client` are a key store and a trust store each.
async fn shake_hands(
    host: &str,
    server: (&str, Option<&str>),
    client: (&str, Option<&str>),
    version: TlsVersion,
) -> Handshake {
    let config = TlsConfig {
        identity: store(server.0),
        trusted: server.1.map(store),
        client_auth: if server.1.is_some() { ClientAuth::Required } else { ClientAuth::None },
        versions: vec![version],
        cipher_suites: Vec::new(),
        principal_rules: "DEFAULT".into(),
    };
    let acceptor = TlsAcceptor::from(Tls::load(config).unwrap().server());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let stores = Stores { trusted: Some(store(client.0)), identity: client.1.map(store) };
    let settings = TlsSettings { stores, ..TlsSettings::default() };
    let accepted = async { acceptor.accept(listener.accept().await.unwrap().0).await };
    let address = format!("{host}:9093");
    let (server, client) = tokio::join!(accepted, connect(socket, &address, &settings));
    Handshake { client: client.map(drop), server: server.map(drop).map_err(|error| error.to_string()) }
}

/// The error of the client for a server with this certificate, if it refuses it.
async fn refusal(host: &str, server: &Signed, trusted: &str) -> Option<String> {
    shake_hands(host, (&server.pem(), None), (trusted, None), TlsVersion::Tls13).await.client.err()
}

#[tokio::test]
async fn a_server_whose_own_certificate_is_in_the_trust_store_is_accepted() {
    let unknown = self_signed(authority("unknown"));
    for server in [
        self_signed(authority("as openssl req -x509 makes it")),
        self_signed(named("without extensions", &["localhost"])),
        signed_by(&unknown, named("signed by an authority that is not trusted", &["localhost"])),
    ] {
        let trusted = server.certificate.pem();
        assert_eq!(refusal("localhost", &server, &trusted).await, None);
        let error = refusal("elsewhere", &server, &trusted).await.unwrap();
        assert!(error.contains("certificate not valid for name \"elsewhere\""), "{error}");
        assert!(error.contains("connect by a name that the certificate contains"), "{error}");
        // The same names and another key.
        let other = self_signed(server.params.clone());
        let error = refusal("localhost", &other, &trusted).await.unwrap();
        assert!(error.contains("invalid peer certificate"), "{error}");
    }
    let old = self_signed(expired(authority("old")));
    let error = refusal("localhost", &old, &old.certificate.pem()).await.unwrap();
    assert!(error.contains("Expired"), "{error}");
}

#[tokio::test]
async fn the_common_name_counts_where_a_certificate_has_no_dns_names() {
    let root = self_signed(authority("root"));
    let trusted = root.certificate.pem();
    for (host, common_name, names, is_accepted) in [
        ("localhost", "localhost", &[][..], true),
        ("LocalHost", "localhost", &[], true),
        ("a.kafka.example", "*.kafka.example", &[], true),
        ("localhost", "localhost", &["127.0.0.1"], true),
        ("localhost", "elsewhere", &[], false),
        ("localhost", "localhost", &["elsewhere"], false),
        ("127.0.0.1", "127.0.0.1", &[], false),
        ("a.b.kafka.example", "*.kafka.example", &[], false),
        ("kafka.example", "*.example", &[], false),
    ] {
        let server = signed_by(&root, named(common_name, names));
        let refused = refusal(host, &server, &trusted).await;
        assert_eq!(refused.is_none(), is_accepted, "{host} at {common_name}, {names:?}: {refused:?}");
    }
    let mut limited = authority("limited");
    let permitted_subtrees = vec![GeneralSubtree::DnsName("kafka.example".into())];
    limited.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    let limited = self_signed(limited);
    let server = signed_by(&limited, named("localhost", &[]));
    assert!(refusal("localhost", &server, &limited.certificate.pem()).await.is_some());
}

#[tokio::test]
async fn a_client_whose_own_certificate_is_in_the_trust_store_is_accepted_and_signs_no_others() {
    let (server, unknown) = (self_signed(authority("server")), self_signed(authority("unknown")));
    let trusts = server.certificate.pem();
    let enters = async |client: &Signed, trusted: &str, version| {
        let (server, client) = (server.pem(), client.pem());
        shake_hands("localhost", (&server, Some(trusted)), (&trusts, Some(&client)), version).await.server
    };
    let clients = [
        self_signed(authority("as openssl req -x509 makes it")),
        self_signed(named("without extensions", &[])),
        signed_by(&unknown, named("signed by an authority that is not trusted", &[])),
    ];
    for client in &clients {
        for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
            assert_eq!(enters(client, &client.certificate.pem(), version).await, Ok(()));
        }
        let error = enters(client, &trusts, TlsVersion::Tls13).await.unwrap_err();
        assert!(error.contains("UnknownIssuer"), "{error}");
    }
    for client in &clients[1..] {
        let forged = signed_by(client, named("somebody else", &[]));
        assert!(enters(&forged, &client.certificate.pem(), TlsVersion::Tls13).await.is_err());
    }
    let old = self_signed(expired(named("old", &[])));
    let error = enters(&old, &old.certificate.pem(), TlsVersion::Tls13).await.unwrap_err();
    assert!(error.contains("Expired"), "{error}");
}

/// `openssl req -x509 -CA` makes such certificates.
#[tokio::test]
async fn a_certificate_that_may_sign_others_is_accepted_for_its_purpose() {
    let root = self_signed(authority("root"));
    let mut params = authority("server");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let (server, trusted) = (signed_by(&root, params), root.certificate.pem());
    assert_eq!(refusal("localhost", &server, &trusted).await, None);
    let pem = server.pem();
    let as_client = shake_hands("localhost", (&pem, Some(&trusted)), (&trusted, Some(&pem)), TlsVersion::Tls13);
    let error = as_client.await.server.unwrap_err();
    assert!(error.contains("InvalidPurpose"), "{error}");
}

/// `openssl x509 -req` makes them by default, and so does the recipe in Apache Kafka's documentation.
#[tokio::test]
async fn certificates_of_version_1_are_accepted_from_an_authority_in_the_trust_store() {
    let of_openssl = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/key-stores");
    let read = |name: &str| std::fs::read_to_string(of_openssl.join(name)).unwrap();
    let own = read("version-1.pem") + &read("plain.key");
    // The other authority has the same name.
    let (root, other) = (read("authority.pem"), self_signed(authority("root")).certificate.pem());
    for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
        let done = shake_hands("localhost", (&own, Some(&root)), (&root, Some(&own)), version).await;
        assert_eq!((done.client, done.server), (Ok(()), Ok(())));
        let done = shake_hands("localhost", (&own, Some(&other)), (&root, Some(&own)), version).await;
        assert!(done.server.unwrap_err().contains("UnknownIssuer"));
        let done = shake_hands("localhost", (&own, None), (&other, None), version).await;
        assert!(done.client.unwrap_err().contains("UnknownIssuer"));
    }
}
