//! The alert rules in `docs/`, tested by Prometheus's `promtool` with the series in `alerts*.yml`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::external::kept;
use crate::support::process::{run, works};

const TIMEOUT: Duration = Duration::from_secs(600);

#[test]
fn alerts_fire_when_they_should() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop");
    let files = ["alerts.yml", "alerts-of-days.yml"].map(|name| folder.join(name));
    run(Command::new(promtool()).args(["test", "rules"]).args(files), b"", TIMEOUT).expect_success("promtool");
}

/// The installed program, or that of Debian's package. The package is only unpacked, because its installation starts a server.
fn promtool() -> PathBuf {
    if works("promtool", &["--version"]) {
        return "promtool".into();
    }
    let folder = kept::folder("debian", "prometheus", "prometheus", |folder| {
        let unpack = "apt-get download prometheus && dpkg-deb -x prometheus_*.deb . && rm prometheus_*.deb";
        let unpacked = run(Command::new("sh").args(["-c", unpack]).current_dir(folder), b"", TIMEOUT);
        assert!(
            unpacked.succeeded,
            "this test needs `promtool`; put it in the PATH, or on Debian or Ubuntu, run: sudo apt-get update\n{}",
            unpacked.errors
        );
    });
    folder.join("usr/bin/promtool")
}
