//! A live view or a download ends when the right or the credential of its user does.

use super::{DEFAULTS, Scene};
use crate::support::console::Console;
use std::io::{BufRead, BufReader, Read};

const READ: &str = "--operation read --topic salaries";

/// Begins a live view, and returns its remaining text once `end` has run.
fn live_view(scene: &Scene, viewer: &Console, end: &str) -> String {
    let mut page = BufReader::new(viewer.begin("/topics/salaries/messages?from=now").into_body().into_reader());
    let mut text = String::new();
    while !text.contains("in-time") {
        // The view begins at the end that it finds, and sends a line whenever it has waited.
        scene.shell.output("echo in-time | klamm produce salaries --force");
        let count = page.read_line(&mut text).unwrap();
        assert!(count > 0, "{text}");
    }
    scene.shell.output(&format!("{end}; echo too-late | klamm produce salaries --force"));
    page.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn a_live_view_ends_with_the_acl_the_password_or_the_user() {
    let scene = Scene::new(&DEFAULTS);
    let [olga, _] = scene.doors("olga:olga-secret");
    for (end, cause) in [
        ("klamm acl delete --user olga --topic salaries -y", "lacks the permission Read"),
        ("echo other | klamm user set olga", "no longer valid"),
        ("klamm user delete olga -y", "no longer valid"),
    ] {
        scene.shell.output(&format!("echo olga-secret | klamm user set olga; klamm acl create --user olga {READ}"));
        let text = live_view(&scene, &olga, end);
        assert!(text.contains(cause) && !text.contains("too-late") && text.ends_with("</html>"), "{end}: {text}");
    }
}

#[test]
fn a_live_view_ends_when_its_token_expires() {
    let scene = Scene::new(&DEFAULTS);
    let [console, _] = scene.doors("no login");
    // Within the clock skew that the listener allows, the token is accepted however late the request is.
    let viewer = console.with_token(&scene.secured.issuer.token("alice", "kafka", 1));
    let (status, text) = viewer.get("/topics/salaries/messages?from=now");
    assert!(status == 200 && text.contains("no longer valid"), "{status} {text}");
}

#[test]
fn a_download_breaks_off_with_the_acl() {
    let scene = Scene::new(&DEFAULTS);
    // More than the sockets and the broker buffer.
    scene.shell.write("large", format!("{}\n", "x".repeat(100_000)).repeat(300));
    scene.shell.output(&format!("klamm produce salaries --force < large; klamm acl create --user olga {READ}"));
    let [olga, _] = scene.doors("olga:olga-secret");
    let mut download = olga.begin("/topics/salaries/download?format=jsonl").into_body().into_reader();
    download.read_exact(&mut [0; 100]).unwrap();
    scene.shell.output("klamm acl delete --user olga --topic salaries -y");
    let mut rest = Vec::new();
    assert!(download.read_to_end(&mut rest).is_err() && rest.len() < 29_000_000, "{} bytes", rest.len());
}
