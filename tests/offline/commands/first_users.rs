//! `[security] first_users` and deleted users, on a single broker.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;

const MECHANISMS: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

/// A broker with an open listener for the operator, and one with logins.
fn start(users: &str) -> Broker {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("users");
    std::fs::write(&path, users).unwrap();
    let text = format!(
        "[security]\nfirst_users = {path:?}\n[kafka]\nsasl.enabled.mechanisms = '{}'\nconnection.failed.authentication.delay.ms = 0",
        MECHANISMS.join(",")
    );
    Broker::start_listening(directory, &["PLAINTEXT", "SASL_PLAINTEXT"], &text)
}

fn restart(broker: &mut Broker, users: &str) {
    broker.kill();
    std::fs::write(broker.directory().join("users"), users).unwrap();
    broker.restart();
}

fn run(broker: &Broker, line: &str) -> String {
    Shell::new(broker.address()).output(line)
}

/// Whether the login works, for each mechanism.
fn logs_in(broker: &Broker, user: &str, password: &str) -> [bool; 2] {
    let shell = Shell::new(&format!("SASL_PLAINTEXT://{}", broker.address_of("SASL_PLAINTEXT")));
    let login = format!("-X sasl.username={user} -X sasl.password={password}");
    MECHANISMS.map(|mechanism| shell.run(&format!("klamm topic list {login} -X sasl.mechanism={mechanism}")).succeeded)
}

#[test]
fn a_deleted_user_returns_only_with_a_new_password() {
    let mut broker = start("shop:leaked");
    assert_eq!(logs_in(&broker, "shop", "leaked"), [true; 2]);
    run(&broker, "klamm user delete shop --yes");
    restart(&mut broker, "shop:leaked");
    assert_eq!(logs_in(&broker, "shop", "leaked"), [false; 2]);
    assert!(broker.log().contains("ignoring a deleted user"), "{}", broker.log());

    restart(&mut broker, "shop:fresh");
    assert_eq!(logs_in(&broker, "shop", "fresh"), [true; 2]);
    run(&broker, "klamm user delete shop --yes");
    restart(&mut broker, "shop:leaked\nshop:fresh");
    assert!(!run(&broker, "klamm user list").contains("shop"));
}

#[test]
fn no_earlier_password_brings_a_deleted_user_back() {
    let mut broker = start("shop:first");
    run(
        &broker,
        "for user in shop late; do for word in second third; do echo $word | klamm user set $user; done; done",
    );
    run(&broker, "klamm user delete shop --yes; klamm user delete late --yes");
    restart(&mut broker, "shop:first\nshop:second\nshop:third\nlate:second\nlate:third\nother:third");
    let users = run(&broker, "klamm user list");
    assert!(users.contains("other") && !users.contains("shop") && !users.contains("late"), "{users}");
}

/// The metadata has no note of such a password, as after a change under an earlier release.
#[test]
fn a_password_that_was_ignored_does_not_bring_a_deleted_user_back() {
    let mut broker = start("");
    run(&broker, "echo current | klamm user set shop");
    restart(&mut broker, "shop:outdated");
    wait_until("the password is noted", || broker.log().contains("the user already has another one"));
    assert_eq!(logs_in(&broker, "shop", "current"), [true; 2]);
    run(&broker, "klamm user delete shop --yes");
    restart(&mut broker, "shop:outdated");
    assert!(!run(&broker, "klamm user list").contains("shop"));
}
