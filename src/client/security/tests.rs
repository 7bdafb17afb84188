//! Certificates in all their files, and the names in them; what may be done.

use super::*;
use crate::config::{ClientAuth, Password, Store, TlsConfig, TlsVersion};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use std::path::Path;
use std::time::{Duration, SystemTime};

fn certificate(name: &[(DnType, &str)]) -> (rcgen::Certificate, KeyPair) {
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.distinguished_name = DistinguishedName::new();
    name.iter().for_each(|(kind, value)| params.distinguished_name.push(kind.clone(), *value));
    params.not_after = (SystemTime::now() + Duration::from_secs(1000)).into();
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap(), key)
}

fn config(path: &Path, password: Option<&str>, key_password: Option<&str>) -> TlsConfig {
    let secret = |text: Option<&str>| text.map(|text| Password(text.into()));
    TlsConfig {
        identity: Store::File {
            path: path.into(),
            key_path: None,
            password: secret(password),
            key_password: secret(key_password),
        },
        trusted: None,
        client_auth: ClientAuth::None,
        versions: vec![TlsVersion::Tls13],
        cipher_suites: Vec::new(),
        principal_rules: "DEFAULT".into(),
    }
}

#[cfg(feature = "key-stores")]
#[test]
fn key_stores_of_every_kind_are_read() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name);
    let (certificate, key) = certificate(&[(DnType::CommonName, "broker")]);
    std::fs::write(file("certificate"), certificate.pem()).unwrap();
    std::fs::write(file("key"), key.serialize_pem()).unwrap();
    std::fs::write(file("plain.pem"), key.serialize_pem() + &certificate.pem()).unwrap();
    let load = |name: &str, password, key_password| Tls::load(config(&file(name), password, key_password));
    let loaded = load("plain.pem", None, None).unwrap();
    let end = SystemTime::UNIX_EPOCH + Duration::from_millis(loaded.lockout().unwrap().end.0 as u64);
    let left = end.duration_since(SystemTime::now()).unwrap();
    assert!((900..=1000).contains(&left.as_secs()), "{left:?}");

    let of_openssl = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/key-stores");
    let read = |name: &str| std::fs::read(of_openssl.join(name)).unwrap();
    std::fs::write(file("encrypted.pem"), [read("default.key"), read("certificate.pem")].concat()).unwrap();
    ["new.p12", "old.jks"].into_iter().for_each(|name| std::fs::write(file(name), read(name)).unwrap());
    load("encrypted.pem", None, Some("sesame")).unwrap();
    load("new.p12", Some("sesame"), None).unwrap();
    load("old.jks", Some("sesame"), Some("sesame")).unwrap();
    std::fs::write(file("java.jks"), [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2]).unwrap();
    for (name, password, expected) in [
        ("encrypted.pem", None, "set ssl.key.password"),
        ("encrypted.pem", Some("wrong"), "password is wrong (ssl.key.password)"),
        ("new.p12", Some("wrong"), "password is wrong (ssl.keystore.password"),
        ("new.p12", None, "set ssl.keystore.password"),
        ("java.jks", None, "keytool -importkeystore"),
        ("certificate", None, "no private key found"),
        ("key", None, "no PEM or PKCS#12 certificate found"),
        ("nowhere", None, "No such file"),
    ] {
        let message = load(name, password, password).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    let (other, _) = self::certificate(&[]);
    std::fs::write(file("mixed.pem"), other.pem() + &key.serialize_pem()).unwrap();
    let message = load("mixed.pem", None, None).unwrap_err().to_string();
    assert!(message.contains("the private key does not belong to the certificate"), "{message}");
}

/// Writes a file without a change of its modification time.
fn write_unnoticed(path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
    std::fs::File::options().write(true).open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
}

/// Like a renewed certificate that only root may read, until its owner or mode changes.
#[test]
fn files_that_could_not_be_used_are_read_again_though_they_have_not_changed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pem");
    let (certificate, key) = certificate(&[]);
    let good = key.serialize_pem() + &certificate.pem();
    write_unnoticed(&path, &good);
    let tls = Tls::load(config(&path, None, None)).unwrap();
    assert!(!tls.reload_if_changed().unwrap());
    std::fs::write(&path, good.replace("BEGIN", "begin")).unwrap();
    assert!(tls.reload_if_changed().is_err());
    assert!(!tls.reload_if_changed().unwrap(), "the same error is not returned twice");
    assert!(tls.reload().is_err(), "an explicit reload returns it again");
    write_unnoticed(&path, &good.replace("BEGIN", "begin"));
    assert!(!tls.reload_if_changed().unwrap());
    write_unnoticed(&path, &good);
    assert!(tls.reload_if_changed().unwrap());
    assert!(!tls.reload_if_changed().unwrap());
}

#[test]
fn certificate_and_key_in_two_files_are_renewed_together() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name);
    let write = |directory: &Path, (certificate, key): &(rcgen::Certificate, KeyPair)| {
        std::fs::create_dir_all(directory).unwrap();
        std::fs::write(directory.join("tls.crt"), certificate.pem()).unwrap();
        std::fs::write(directory.join("tls.key"), key.serialize_pem()).unwrap();
    };
    let first = certificate(&[]);
    let second = certificate(&[]);
    let third = certificate(&[]);
    write(directory.path(), &first);
    let tls = Tls::load(config(&file("tls.crt"), None, None)).unwrap();
    for renewed in [&second, &third] {
        std::fs::write(file("tls.crt"), renewed.0.pem()).unwrap();
        assert!(!tls.reload_if_changed().unwrap(), "the key may follow");
        std::fs::write(file("tls.key"), renewed.1.serialize_pem()).unwrap();
        assert!(tls.reload_if_changed().unwrap());
    }
    std::fs::write(file("tls.key"), first.1.serialize_pem()).unwrap();
    assert!(!tls.reload_if_changed().unwrap());
    let message = tls.reload_if_changed().unwrap_err().to_string();
    assert!(message.contains("the private key does not belong to the certificate"), "{message}");

    // Kubernetes swaps the link to a directory.
    let mounted = file("mounted");
    write(&mounted.join("1"), &first);
    write(&mounted.join("2"), &second);
    let link = |target: &str| {
        std::os::unix::fs::symlink(target, mounted.join("new")).unwrap();
        std::fs::rename(mounted.join("new"), mounted.join("..data")).unwrap();
    };
    link("1");
    for name in ["tls.crt", "tls.key"] {
        std::os::unix::fs::symlink(format!("..data/{name}"), mounted.join(name)).unwrap();
    }
    let tls = Tls::load(config(&mounted.join("tls.crt"), None, None)).unwrap();
    link("2");
    assert!(tls.reload_if_changed().unwrap());
}

#[test]
fn cipher_suites_have_kafkas_names() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pem");
    let (certificate, key) = certificate(&[]);
    std::fs::write(&path, key.serialize_pem() + &certificate.pem()).unwrap();
    let with = |suites: &[&str]| {
        let cipher_suites = suites.iter().map(|name| name.to_string()).collect();
        Tls::load(TlsConfig { cipher_suites, ..config(&path, None, None) })
    };
    assert!(with(&["TLS_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"]).is_ok());
    let message = with(&["TLS_RSA_WITH_RC4_128_MD5"]).unwrap_err().to_string();
    assert!(
        message.contains("'TLS_RSA_WITH_RC4_128_MD5' is not supported") && message.contains("TLS_AES_128_GCM_SHA256"),
        "{message}"
    );
}

/// As `new X500Principal(…).getName()` returns them in Java 17.
#[test]
fn names_in_certificates_are_written_as_java_writes_them() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("pem");
    let email = DnType::CustomDnType(vec![1, 2, 840, 113549, 1, 9, 1]);
    for (name, expected) in [
        (
            &[(DnType::CountryName, "US"), (DnType::OrganizationName, "Sun, Inc."), (DnType::CommonName, "Duke")][..],
            "CN=Duke,O=Sun\\, Inc.,C=US",
        ),
        (&[(DnType::CommonName, " #a+b=\"c\"<d>;\\ ")], "CN=\\ \\#a\\+b\\=\\\"c\\\"\\<d\\>\\;\\\\\\ "),
        (&[(DnType::CommonName, "Jürgen"), (email, "a@b")], "1.2.840.113549.1.9.1=#0c03614062,CN=Jürgen"),
    ] {
        let (certificate, key) = certificate(name);
        std::fs::write(&path, key.serialize_pem() + &certificate.pem()).unwrap();
        let tls = Tls::load(config(&path, None, None)).unwrap();
        assert_eq!(tls.principal(&[certificate.der().clone()]).unwrap().name(), expected);
        assert_eq!(tls.principal(&[]), Some(Principal::anonymous()));
    }
}

#[test]
fn the_bit_fields_are_those_of_a_kafka_without_an_authorizer() {
    // Taken from DescribeCluster and Metadata answers of Apache Kafka 4.3 without an authorizer.
    let anonymous = Principal::anonymous();
    let host = "10.0.0.1".parse().unwrap();
    let allowed = |resource| Authorizer::off().allowed(&anonymous, host, resource);
    assert_eq!(allowed(Resource::Topic("t")), 0b1101_1111_1000);
    assert_eq!(allowed(Resource::Cluster), 0b1_1111_1010_0000);
    assert_eq!(anonymous.to_string(), "User:ANONYMOUS");
}
