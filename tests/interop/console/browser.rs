//! Chromium at the console. The Python programs `tests/interop/clients/browser_*.py` have the cases.

use crate::external::python::program_in;
use crate::external::{kept, require, require_toolchain};
use crate::support::console::start;
use crate::support::process::run;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const AUTHORIZER: &str = r#""authorizer.class.name" = "org.apache.kafka.metadata.authorizer.StandardAuthorizer""#;
/// The checker of accessibility. It has no dependencies.
const AXE: &str = "axe-core@4.14.2";

#[test]
fn operators_can_use_every_form_in_a_browser() {
    browse("browser_forms", Duration::from_secs(600));
}

#[test]
fn every_page_is_accessible_wide_and_narrow_light_and_dark() {
    browse("browser_pages", Duration::from_secs(600));
}

#[test]
fn the_script_converts_times_keeps_input_and_marks_old_pages() {
    browse("browser_script", Duration::from_secs(600));
}

#[test]
#[ignore = "takes 15 minutes, and replaces the pictures in docs/guide"]
fn make_the_screenshots() {
    browse("browser_screenshots", Duration::from_secs(1200));
}

fn browse(program: &str, timeout: Duration) {
    require("chromedriver", "chromium-driver");
    require_toolchain("npm");
    let mut command = program_in("browser", program);
    let (broker, _) = start(&format!(
        "[kafka]\n{AUTHORIZER}\n\"super.users\" = \"User:ANONYMOUS\"\n\"group.initial.rebalance.delay.ms\" = 0"
    ));
    command.arg(broker.address()).env("KLAMM_TEST_CONSOLE", broker.console()).env("KLAMM_TEST_AXE", axe());
    println!("{}", run(&mut command, b"", timeout).expect_success(program));
}

fn axe() -> PathBuf {
    let folder = kept::folder("npm", "axe", AXE, |folder| {
        let mut install = Command::new("npm");
        install
            .args(["install", "--no-save", "--ignore-scripts", "--no-audit", "--no-fund", AXE, "--prefix"])
            .arg(folder);
        run(&mut install, b"", Duration::from_secs(300)).expect_success("npm install");
    });
    folder.join("node_modules/axe-core/axe.min.js")
}
