//! Klamm where users install it, with its real paths, ports and users. The cases are in `tests/interop/clients/machine_*.py`.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::external::java::Tools;
use crate::external::{python, require};
use crate::support::cluster::under;
use crate::support::process::run;

const TIMEOUT: Duration = Duration::from_secs(900);

#[test]
fn the_commands_of_the_guide_work() {
    require("openssl", "openssl");
    require("curl", "curl");
    require("adduser", "adduser");
    run_cases("machine_pages", &[("KAFKA_ARCHIVES", Tools::gather().class_path().trim_end_matches('*'))]);
}

#[test]
fn the_image_is_the_broker_of_large_applications() {
    require("curl", "curl");
    run_cases("machine_applications", &[]);
}

fn run_cases(program: &str, variables: &[(&str, &str)]) {
    crate::require_root();
    require("ip", "iproute2");
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount-proc", "--pid", "--kill-child"]);
    let mut command = under(unshare, &python::program_in("machine", program));
    let programs = Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap().display();
    command.env("PATH", format!("{programs}:{}", env::var("PATH").unwrap())).envs(variables.iter().copied());
    let directory = tempfile::tempdir().unwrap();
    println!("{}", run(command.arg(directory.path()), b"", TIMEOUT).expect_success(program));
}
