//! MinIO or Azurite on loopback, with one empty bucket.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use tempfile::TempDir;

use super::proxy::exchange;
use super::waits::{TIMEOUT, wait_until};
use crate::external::{conda, kept, require_toolchain};
use crate::support::certificates::Authority;
use crate::support::cluster::{Process, open_log, reserve_address};
use crate::support::process::run;

const MINIO: &str = "minio-server=2025.01.20.14.49.07";
const AZURITE: &str = "azurite@3.38.0";
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);
/// That of the bucket, and of Azure's account.
const NAME: &str = "klamm";
const KEY: &str = "test-key";
const SECRET: &str = "test-secret";

pub struct Server {
    process: Process,
    pub address: String,
    pub url: String,
    directory: TempDir,
}

impl Server {
    /// With an authority, it has TLS, and may not be ready yet.
    pub fn minio(authority: Option<&Authority>) -> Server {
        let (directory, address) = (tempfile::tempdir().unwrap(), reserve_address());
        let [data, certificates] = ["data", ".minio/certs"].map(|name| directory.path().join(name));
        [data.join(NAME), certificates.clone()].iter().for_each(|path| fs::create_dir_all(path).unwrap());
        if let Some(authority) = authority {
            let key = certificates.join("private.key");
            authority.sign_broker_at(&[address.split(':').next().unwrap()], &key, 1);
            let both = fs::read_to_string(&key).unwrap();
            let (public, private) = both.split_at(both.find("-----BEGIN PRIVATE").unwrap());
            fs::write(certificates.join("public.crt"), public).and_then(|()| fs::write(key, private)).unwrap();
        }
        let mut command = Command::new(conda::program(MINIO, "minio"));
        command.args(["server", "--quiet", "--address", &address]).arg(data);
        command.env_clear().env("HOME", directory.path());
        command.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let server = Server::start(command, "s3", address, directory);
        wait_until("MinIO is ready", || {
            let response = exchange(&server.address, b"GET /minio/health/cluster HTTP/1.0\r\nhost: minio\r\n\r\n");
            authority.is_some() || response.is_ok_and(|response| response.starts_with(b"HTTP/1.0 200"))
        });
        server
    }

    pub fn azurite() -> Server {
        require_toolchain("npm");
        let installed = kept::folder("node", "azurite", AZURITE, |folder| {
            let mut npm = Command::new("npm");
            npm.args([
                "install",
                "--prefix=.",
                "--omit=optional",
                "--ignore-scripts",
                "--no-audit",
                "--no-fund",
                AZURITE,
            ]);
            run(npm.current_dir(folder), b"", INSTALL_TIMEOUT).expect_success("npm install");
        });
        let address = reserve_address();
        let (host, port) = address.split_once(':').unwrap();
        let mut command = Command::new(installed.join("node_modules/.bin/azurite-blob"));
        command.args([
            "--blobHost",
            host,
            "--blobPort",
            port,
            "--silent",
            "--inMemoryPersistence",
            "--disableTelemetry",
        ]);
        command
            .arg("--skipApiVersionCheck")
            .env("AZURITE_ACCOUNTS", format!("{NAME}:{}", BASE64_STANDARD.encode(SECRET)));
        let server = Server::start(command, "az", address, tempfile::tempdir().unwrap());
        let signed = format!("PUT{}x-ms-version:2023-11-03\n/{NAME}/{NAME}/{NAME}\nrestype:container", "\n".repeat(12));
        let script = format!("openssl dgst -sha256 -hmac {SECRET} -binary | base64");
        let signature =
            run(Command::new("sh").args(["-c", &script]), signed.as_bytes(), TIMEOUT).expect_success("openssl");
        let headers = format!(
            "host: 127.0.0.1\r\nx-ms-version: 2023-11-03\r\nauthorization: SharedKey {NAME}:{}",
            signature.trim()
        );
        let request = format!("PUT /{NAME}/{NAME}?restype=container HTTP/1.0\r\n{headers}\r\n\r\n");
        let response = String::from_utf8(exchange(&server.address, request.as_bytes()).unwrap()).unwrap();
        assert!(response.contains(" 201 "), "{response}");
        server
    }

    fn start(mut command: Command, scheme: &str, address: String, directory: TempDir) -> Server {
        let process = Process::start(
            command.stdout(Stdio::null()).current_dir(&directory),
            open_log(&directory.path().join("log")),
        );
        let server = Server { process, address, url: format!("{scheme}://{NAME}"), directory };
        wait_until("the store listens", || TcpStream::connect(&server.address).is_ok());
        server
    }

    /// Where MinIO has the objects.
    pub fn bucket(&self) -> PathBuf {
        self.directory.path().join("data").join(NAME)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.end(|| {});
        if std::thread::panicking() {
            let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            println!("--- the store's log\n{log}---");
        }
    }
}

/// Klamm ignores empty variables, which hide another endpoint or session in the environment.
pub fn variables(address: &str) -> Vec<(&'static str, String)> {
    let unset = ["AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_SESSION_TOKEN"].map(|name| (name, String::new()));
    let set = [
        ("AWS_ENDPOINT_URL", format!("http://{address}")),
        ("AWS_ACCESS_KEY_ID", KEY.into()),
        ("AWS_SECRET_ACCESS_KEY", SECRET.into()),
        ("AZURE_STORAGE_ENDPOINT", format!("http://{address}/{NAME}")),
        ("AZURE_ALLOW_HTTP", "true".into()),
        ("AZURE_STORAGE_ACCOUNT_NAME", NAME.into()),
        ("AZURE_STORAGE_ACCOUNT_KEY", BASE64_STANDARD.encode(SECRET)),
        ("NO_PROXY", "127.0.0.1".into()),
    ];
    unset.into_iter().chain(set).collect()
}
