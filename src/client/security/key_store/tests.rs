//! Stores as tools and people make them.

use super::*;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

/// An authority, and a certificate that it signed.
struct Made {
    authority: CertifiedIssuer<'static, KeyPair>,
    certificate: rcgen::Certificate,
    key: KeyPair,
}

fn make(name: &str) -> Made {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, format!("authority of {name}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &authority).unwrap();
    Made { authority, certificate, key }
}

fn in_settings(pem: impl Into<String>) -> Store {
    Store::Text { pem: Password(pem.into()), key_password: None }
}

fn in_file(path: &Path, password: Option<&str>) -> Store {
    let password = password.map(|text| Password(text.into()));
    Store::File { path: path.into(), key_path: None, password: password.clone(), key_password: password }
}

/// A file that openssl wrote; the script `make` beside it has the commands.
fn made_by_openssl(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/key-stores").join(name)
}

#[test]
fn the_certificate_with_the_key_comes_first_wherever_it_is_in_the_file() {
    let Made { authority, certificate, key } = make("broker");
    let other = make("other");
    let root = authority.pem();
    let own = certificate.pem();
    let private = key.serialize_pem();
    let authority_key = authority.key().serialize_pem();
    for (name, pem) in [
        ("as documented", format!("{own}{root}{private}")),
        ("the authority first", format!("{root}{own}{private}")),
        ("with the authority's key", format!("{root}{authority_key}{own}{private}")),
        ("the same key twice", format!("{private}{own}{root}{private}")),
        ("with a key of another certificate", format!("{}{own}{private}{root}", other.key.serialize_pem())),
        ("on one line", format!("{own}{root}{private}").replace('\n', " ")),
    ] {
        let identity = read_identity(&in_settings(pem)).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(identity.cert, [certificate.der().clone(), authority.der().clone()], "{name}");
    }
    let two = format!("{own}{private}{}{}", other.certificate.pem(), other.key.serialize_pem());
    let message = read_identity(&in_settings(two)).unwrap_err().to_string();
    assert!(message.contains("found several certificates with private keys"), "{message}");
    let mixed = read_identity(&in_settings(other.certificate.pem() + &private)).unwrap_err();
    assert!(matches!(mixed, StoreError::KeyMismatch { .. }), "{mixed}");
}

#[test]
fn all_certificates_of_a_trust_store_count_and_other_blocks_are_named() {
    let one = make("one");
    let two = make("two");
    let block = |label: &str, der: &[u8]| {
        let text = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, der);
        format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
    };
    // What `openssl x509 -trustout` appends: the uses that it is trusted for.
    let with_settings = [one.authority.der(), &[0x30, 0x0c, 0x30, 0x0a, 6, 8, 43, 6, 1, 5, 5, 7, 3, 1][..]].concat();
    let pem = block("TRUSTED CERTIFICATE", &with_settings)
        + &one.key.serialize_pem()
        + &two.authority.pem()
        + &block("PKCS7", &[0x30, 0]);
    let trusted = read_trusted(&in_settings(pem)).unwrap();
    assert_eq!(trusted.certificates, [one.authority.der().clone(), two.authority.der().clone()]);
    assert_eq!(trusted.unused, ["PKCS7"]);
    // Windows saves a single certificate as DER.
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("authority.cer");
    std::fs::write(&file, one.authority.der()).unwrap();
    assert_eq!(read_trusted(&in_file(&file, None)).unwrap().certificates, [one.authority.der().clone()]);
}

#[test]
fn a_key_may_be_in_a_second_file() {
    let directory = tempfile::tempdir().unwrap();
    let Made { certificate, key, .. } = make("broker");
    for (first, second) in [("tls.crt", "tls.key"), ("fullchain.pem", "privkey.pem"), ("broker.pem", "broker.key")] {
        let first = directory.path().join(first);
        let second = directory.path().join(second);
        std::fs::write(&first, certificate.pem()).unwrap();
        let message = read_identity(&in_file(&first, None)).unwrap_err().to_string();
        assert!(message.contains(&format!("none in {}", second.display())), "{message}");
        std::fs::write(&second, key.serialize_pem()).unwrap();
        read_identity(&in_file(&first, None)).unwrap();
        assert_eq!(identity_files(&in_file(&first, None)), [first, second]);
    }
    let path = directory.path().join("tls.crt");
    let key_path = Some(directory.path().join("other"));
    let named = Store::File { path, key_path, password: None, key_password: None };
    assert!(matches!(read_identity(&named), Err(StoreError::Read { .. })));
    std::fs::write(directory.path().join("other"), key.serialize_pem()).unwrap();
    read_identity(&named).unwrap();
}

#[cfg(feature = "key-stores")]
#[test]
fn keys_are_opened_in_every_encryption_that_kafka_opens_and_the_cause_is_named_for_others() {
    let directory = tempfile::tempdir().unwrap();
    let text = |name: &str| std::fs::read_to_string(made_by_openssl(name)).unwrap();
    let read = |kind: &str, password: &str| {
        let both = directory.path().join("both");
        std::fs::write(&both, text("certificate.pem") + &text(&format!("{kind}.key"))).unwrap();
        read_identity(&in_file(&both, Some(password))).map_err(|error| error.to_string())
    };
    for kind in [
        "aes-256-cbc",
        "des3",
        "scrypt",
        "PBE-SHA1-3DES",
        "PBE-SHA1-RC2-40",
        "PBE-SHA1-RC2-128",
        "PBE-SHA1-RC4-40",
        "PBE-SHA1-RC4-128",
        "PBE-MD5-DES",
    ] {
        read(kind, "sesame").unwrap_or_else(|error| panic!("{kind}: {error}"));
        let message = read(kind, "wrong").unwrap_err();
        assert!(message.contains("the password is wrong (ssl.key.password)"), "{kind}: {message}");
    }
    for kind in ["traditional", "PBE-SHA1-2DES"] {
        let message = read(kind, "sesame").unwrap_err();
        assert!(message.contains("openssl pkcs8 -topk8 -in"), "{kind}: {message}");
    }
}

#[cfg(feature = "key-stores")]
#[test]
fn stores_that_openssl_makes_are_read_and_authorities_beside_a_key_are_trusted() {
    use rustls::pki_types::pem::PemObject;
    let [certificate, authority, other] = ["certificate.pem", "authority.pem", "other-authority.pem"]
        .map(|name| CertificateDer::from_pem_slice(&std::fs::read(made_by_openssl(name)).unwrap()).unwrap());
    for kind in
        ["default", "legacy", "no-mac", "plain-certificates", "plain-key", "des-certificates", "sha512", "named"]
    {
        let file = made_by_openssl(&format!("{kind}.p12"));
        let store = in_file(&file, Some("sesame"));
        let identity = read_identity(&store).unwrap_or_else(|error| panic!("{kind}: {error}"));
        assert_eq!(identity.cert, [certificate.clone(), authority.clone()], "{kind}");
        let trusted = read_trusted(&store).unwrap().certificates;
        assert!(trusted.contains(&authority) && trusted.contains(&other), "{kind}");
        let message = read_trusted(&in_file(&file, Some("wrong"))).unwrap_err().to_string();
        assert!(message.contains("the password is wrong"), "{kind}: {message}");
    }
    let without_key = in_file(&made_by_openssl("authorities.p12"), None);
    assert_eq!(read_trusted(&without_key).unwrap().certificates.len(), 2);
    let message = read_identity(&without_key).unwrap_err().to_string();
    assert!(message.contains("no private key"), "{message}");
}

#[cfg(not(feature = "key-stores"))]
#[test]
fn a_build_without_key_stores_names_the_feature() {
    let store = in_file(&made_by_openssl("default.p12"), Some("sesame"));
    let text = |name: &str| std::fs::read_to_string(made_by_openssl(name)).unwrap();
    let encrypted = in_settings(text("certificate.pem") + &text("aes-256-cbc.key"));
    for error in [read_identity(&store).err(), read_trusted(&store).err(), read_identity(&encrypted).err()] {
        let message = error.unwrap().to_string();
        assert!(message.contains("feature `key-stores`"), "{message}");
    }
}
