//! Nothing that Klamm writes or prints is more open than its source.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tempfile::TempDir;

use crate::support::broker::{Broker, DATA};
use crate::support::cluster::{Node, reserve_address};
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// A directory that all users can reach, wherever `TMPDIR` is.
fn public_directory() -> TempDir {
    let directory = tempfile::tempdir_in("/tmp").unwrap();
    set_mode(directory.path(), 0o755);
    directory
}

#[test]
fn a_converted_file_is_private_unless_everyone_can_read_its_source() {
    let root = public_directory();
    let source = root.path().join("server.properties");
    fs::write(&source, "ssl.key.password=sesame").unwrap();
    for (directory, file, expected) in [(0o755, 0o644, 0o644), (0o755, 0o640, 0o600), (0o750, 0o644, 0o600)] {
        set_mode(root.path(), directory);
        set_mode(&source, file);
        let shell = Shell::new("");
        shell.output(&format!("umask 022; klamm config import {} --output new.toml", source.display()));
        assert_eq!(mode(&shell.home.path().join("new.toml")), expected, "{directory:o} {file:o}");
    }
}

#[test]
fn a_backup_is_closed_to_those_who_cannot_read_the_data() {
    let mut broker = Node::new(1).in_directory(public_directory()).start();
    Shell::new(broker.address()).output("echo 1 | klamm produce salaries");
    broker.stop();
    let data = broker.data();
    assert_eq!(mode(&data), 0o700, "a new data directory is private");
    for (parent, directory, file, expected) in [
        (0o755, 0o755, 0o644, 0o755),
        (0o755, 0o750, 0o644, 0o750),
        (0o755, 0o755, 0o600, 0o700),
        (0o700, 0o755, 0o644, 0o700),
    ] {
        set_mode(broker.directory(), parent);
        set_mode(&data, directory);
        set_mode(&data.join("meta.properties"), file);
        let shell = Shell::new("");
        shell.output(&format!("umask 022; mkdir old; for to in old new; do klamm backup {} $to; done", data.display()));
        for copy in ["old", "new", "old/salaries-0"] {
            assert_eq!(mode(&shell.home.path().join(copy)), expected, "{copy}: {parent:o} {directory:o} {file:o}");
        }
    }
}

#[test]
fn a_mirror_closes_its_data_directory_to_other_users() {
    let root = public_directory();
    fs::create_dir(root.path().join(DATA)).unwrap();
    set_mode(&root.path().join(DATA), 0o755);
    let section = format!("[mirror.prod]\nbrokers = '{}'", reserve_address());
    let broker = Node::new(1).in_directory(root).with_toml(&section).start();
    assert_eq!(mode(&broker.data()), 0o750);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_broker_has_a_private_directory() {
    let broker = klamm::broker::Broker::builder().ephemeral().start().await.unwrap();
    assert_eq!(mode(&broker.config().data_dir), 0o700);
    broker.shutdown().await.unwrap();
}

#[test]
fn a_broker_shows_a_url_without_its_password() {
    let address = reserve_address();
    let text = format!(
        "[admin]\nlisten = '127.0.0.1:0'\n[kafka]\nsasl.enabled.mechanisms = 'OAUTHBEARER'\n\
         sasl.oauthbearer.expected.issuer = 'issuer'\nsasl.oauthbearer.expected.audience = 'kafka'\n\
         sasl.oauthbearer.jwks.endpoint.url = 'http://ada:sesame@{address}/keys?key=sesame'"
    );
    let broker = Broker::start_listening(TempDir::new().unwrap(), &["PLAINTEXT", "SASL_PLAINTEXT"], &text);
    wait_until("the fetch has failed", || broker.log().contains("could not fetch the keys"));
    let settings = Shell::new(&broker.address_of("PLAINTEXT")).output("klamm config show broker 1");
    let shown = format!("http://[hidden]@{address}/keys?[hidden]");
    for text in [broker.log(), settings, Console::of(&broker).get("/settings").1] {
        assert!(text.contains(&shown) && !text.contains("sesame"), "{text}");
    }
}

#[test]
fn messages_show_a_url_without_its_password() {
    let shell = Shell::new("");
    let serve = "klamm serve --listen SASL_PLAINTEXT://127.0.0.1:0 --override sasl.enabled.mechanisms=OAUTHBEARER \
        --override sasl.oauthbearer.expected.issuer=issuer --override sasl.oauthbearer.expected.audience=kafka";
    // The broker refuses these schemes.
    let flag = |url: &str| format!("{serve} --override 'sasl.oauthbearer.jwks.endpoint.url={url}'");
    for (line, shown) in [
        (flag("ftp://ada:a@b/sesame@host/"), "url=ftp://[hidden]@host/"),
        (flag("ada:sesame@host"), "url=[hidden]@host"),
        (flag("ftp://host/?user=a@b&key=sesame"), "url=ftp://[hidden]:"),
        (format!("KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=ftp://ada:sesame@host {serve}"), "ftp://[hidden]@host"),
        (format!("KLAMM_ADMIN_SCHEMA_REGISTRY=ada:sesame@host {serve}"), "KLAMM_ADMIN_SCHEMA_REGISTRY=[hidden]"),
        ("klamm profile set a https://ada:sesame@host".into(), "https://(hidden)@host"),
    ] {
        let errors = shell.run(&line).errors;
        assert!(errors.contains(shown) && !errors.contains("sesame"), "{line}: {errors}");
    }
}
