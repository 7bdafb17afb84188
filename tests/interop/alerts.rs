//! The alert rules in `docs/`, tested by Prometheus's `promtool` with the series in `alerts.yml`.

use std::io::Write;
use std::path::Path;
use std::process::Command;

#[test]
fn alerts_fire_when_they_should() {
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/alerts.yml");
    let Ok(tested) = Command::new("promtool").args(["test", "rules"]).arg(rules).output() else {
        let _ = writeln!(std::io::stderr(), "skipped: alert rules: promtool is not installed (Debian: prometheus)");
        return;
    };
    let output = [tested.stdout, tested.stderr].concat();
    assert!(tested.status.success(), "{}", String::from_utf8_lossy(&output));
}
