//! Runs the Python programs of `tests/interop/clients/`, each in a virtual environment with pinned packages.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::audit::Audited;
use super::{kept, require_toolchain};
use crate::support::broker::Broker;
use crate::support::process::run;

const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);
/// For all cases of a program; the program itself limits each case to 30 seconds.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(240);

/// Runs `tests/interop/clients/<program>.py` against a new broker, in the environment of `requirements-<environment>.txt`.
pub fn run_cases(environment: &str, program: &str) {
    run_cases_on(Broker::start, environment, program);
}

/// Like [`run_cases`], against the broker that `start` returns.
pub fn run_cases_on(start: impl FnOnce() -> Broker, environment: &str, program: &str) {
    let mut command = program_in(environment, program);
    let broker = Audited(start());
    command.arg(broker.address());
    let finished = run(&mut command, b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success(&format!("{program} with {environment}")));
}

/// The command that runs `tests/interop/clients/<program>.py` in the environment of `requirements-<environment>.txt`.
pub fn program_in(environment: &str, program: &str) -> Command {
    let mut command = Command::new(environment_folder(environment).join("bin/python"));
    command.arg("-B").arg(kept::client_files().join(format!("{program}.py")));
    command
}

/// Returns the environment of `requirements-<name>.txt`, installing it if necessary.
pub fn environment_folder(name: &str) -> std::path::PathBuf {
    require_toolchain("python3");
    let requirements = kept::client_files().join(format!("requirements-{name}.txt"));
    let pinned = std::fs::read_to_string(&requirements).expect("the requirements file is in the repository");
    let version = run(Command::new("python3").arg("-VV"), b"", Duration::from_secs(10)).expect_success("python3 -VV");
    // The scripts of an environment contain its path, so it is installed again after the repository has moved.
    let recipe = format!("{}\n{version}{pinned}", env!("CARGO_TARGET_TMPDIR"));
    kept::folder("python", name, &recipe, |folder| fill(folder, &requirements))
}

fn fill(folder: &Path, requirements: &Path) {
    run(Command::new("python3").args(["-m", "venv"]).arg(folder), b"", INSTALL_TIMEOUT)
        .expect_success("python3 -m venv");
    let mut install = Command::new(folder.join("bin/python"));
    install
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input"])
        // Without a wheel for this Python, pip would compile the package for minutes.
        .args(["--only-binary=:all:", "-r"])
        .arg(requirements);
    run(&mut install, b"", INSTALL_TIMEOUT).expect_success("pip install");
}
