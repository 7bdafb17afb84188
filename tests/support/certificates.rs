//! Certificates that a test creates: an authority and the certificates it signs.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use std::path::Path;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

/// A certificate authority.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A directory with `authority.pem`, and with `node.pem` for all nodes of a cluster.
pub struct NodeCertificates(TempDir, Authority);

impl NodeCertificates {
    /// For nodes on loopback.
    pub fn new() -> NodeCertificates {
        NodeCertificates::for_hosts(&["localhost", "127.0.0.1"])
    }

    pub fn for_hosts(names: &[impl ToString]) -> NodeCertificates {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let authority = Authority::new("authority");
        std::fs::write(directory.path().join("authority.pem"), authority.pem()).expect("the file can be written");
        authority.sign_broker_at(names, &directory.path().join("node.pem"), 90);
        NodeCertificates(directory, authority)
    }

    /// Replaces `node.pem` by one for loopback that is valid for this number of days.
    pub fn renew(&self, days: u32) {
        self.renew_file("node.pem", days);
    }

    /// The same for another file, for a node with a certificate of its own.
    pub fn renew_file(&self, name: &str, days: u32) {
        self.1.sign_broker(&self.path().join(name), days);
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// The key store and the trust store of a node.
    pub fn settings(&self) -> [String; 4] {
        [
            "ssl.keystore.type=PEM".into(),
            format!("ssl.keystore.location={}/node.pem", self.path().display()),
            "ssl.truststore.type=PEM".into(),
            format!("ssl.truststore.location={}/authority.pem", self.path().display()),
        ]
    }
}

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn name(parts: &[(DnType, &str)]) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    parts.iter().for_each(|(kind, value)| name.push(kind.clone(), *value));
    name
}

impl Authority {
    pub fn new(common_name: &str) -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name = name(&[(DnType::CommonName, common_name)]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().expect("a key can be made");
        Authority(CertifiedIssuer::self_signed(params, key).expect("an authority can be made"))
    }

    /// The authority's certificate as PEM.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Writes a broker's certificate and key as PEM. The certificate is for this machine, also works for the broker as a client of others,
    /// and is valid for this number of days.
    pub fn sign_broker(&self, file: &Path, days: u32) {
        self.sign_broker_at(&["localhost", "127.0.0.1"], file, days);
    }

    /// Like `sign_broker`, for other names or addresses.
    pub fn sign_broker_at(&self, names: &[impl ToString], file: &Path, days: u32) {
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).expect("these are names");
        params.distinguished_name = name(&[(DnType::CommonName, "broker")]);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // Python's default context rejects a certificate without it.
        params.use_authority_key_identifier_extension = true;
        self.write(file, params, SystemTime::now() + days * DAY);
    }

    /// Like `sign_broker`, for a client with the name `CN=common_name,OU=Services,O=Tests`. With 0 days the certificate has already
    /// expired.
    pub fn sign_client(&self, file: &Path, common_name: &str, days: u32) {
        let mut params = CertificateParams::default();
        // The text form starts with the last part of the name.
        params.distinguished_name = name(&[
            (DnType::OrganizationName, "Tests"),
            (DnType::OrganizationalUnitName, "Services"),
            (DnType::CommonName, common_name),
        ]);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let end = if days == 0 { SystemTime::now() - DAY } else { SystemTime::now() + days * DAY };
        self.write(file, params, end);
    }

    fn write(&self, file: &Path, mut params: CertificateParams, end: SystemTime) {
        // The broker warns in the last tenth of a lifetime.
        params.not_before = (SystemTime::now() - 300 * DAY).into();
        params.not_after = end.into();
        let key = KeyPair::generate().expect("a key can be made");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate can be signed");
        // Replaced atomically, as certificate tools do.
        let new = file.with_extension("new");
        std::fs::write(&new, certificate.pem() + &key.serialize_pem()).expect("the file can be written");
        std::fs::rename(new, file).expect("the file can be put in its place");
    }
}
