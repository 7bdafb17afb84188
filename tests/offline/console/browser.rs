//! Chromium at the console. The Python programs `tests/interop/clients/browser_*.py` have the cases.

use crate::console::permissions::AUTHORIZER;
use crate::console::start;
use crate::support::kept;
use crate::support::process::{print_skipped, run, works};
use crate::support::python::program_in;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// The checker of accessibility. It has no dependencies.
const AXE: &str = "axe-core@4.14.1";

#[test]
fn operators_can_use_every_form_in_a_browser() {
    browse("browser_forms", Duration::from_secs(300));
}

#[test]
fn every_page_is_accessible_wide_and_narrow_light_and_dark() {
    browse("browser_pages", Duration::from_secs(600));
}

#[test]
#[ignore = "takes 15 minutes, and replaces the pictures in docs/"]
fn make_the_screenshots() {
    browse("browser_screenshots", Duration::from_secs(1200));
}

fn browse(program: &str, timeout: Duration) {
    if !works("chromedriver", &["--version"]) || !works("npm", &["--version"]) {
        return print_skipped(
            "the console in a browser: chromedriver or npm is not installed (Debian: chromium-driver, npm)",
        );
    }
    let Some(mut command) = program_in("browser", program) else { return };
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
