//! The Python package of `config/python`. The test builds and installs its wheel, and runs the program beside this file with
//! pytest.

use crate::external::kept::client_files;
use crate::external::python::environment_folder;
use crate::external::require;
use crate::support::process::run;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(240);
/// The suite starts more than 100 brokers, and beside JVMs it gets a small part of the CPU. Each of its waits has a limit of its own.
const SUITE_TIMEOUT: Duration = Duration::from_secs(900);

#[test]
fn a_python_test_suite_can_start_its_own_brokers() {
    require("strip", "binutils");
    require("kcat", "kcat");
    let programs = environment_folder("package").join("bin");
    let folder = tempfile::tempdir().unwrap();
    let wheel = build_wheel(&programs, folder.path());
    let mut install = Command::new(programs.join("python"));
    // The script `pip` has the path of the environment in it, and fails after the repository has moved.
    install.args(["-m", "pip"]);
    install.args(["install", "--quiet", "--disable-pip-version-check", "--no-deps", "--force-reinstall"]).arg(wheel);
    run(&mut install, b"", TIMEOUT).expect_success("pip install");
    let version = run(Command::new(programs.join("klamm")).arg("--version"), b"", TIMEOUT).expect_success("klamm");
    assert_eq!(version.trim(), concat!("klamm ", env!("KLAMM_VERSION")));
    let mut tests = Command::new(programs.join("python"));
    // In another directory, Python imports the installed module.
    tests.current_dir(folder.path()).args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "--import-mode=importlib"]);
    // Prints the stack of a test that hangs.
    tests.args(["-o", "faulthandler_timeout=100", "--durations=5"]);
    println!(
        "{}",
        run(tests.arg(client_files().join("python_package.py")), b"", SUITE_TIMEOUT).expect_success("pytest")
    );
}

/// Builds the wheel in the same way as a release, but with the program that the other tests use.
fn build_wheel(programs: &Path, folder: &Path) -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/python");
    let program = folder.join("klamm");
    run(Command::new("strip").arg("-o").arg(&program).arg(env!("CARGO_BIN_EXE_klamm")), b"", TIMEOUT)
        .expect_success("strip");
    let id = run(Command::new("cargo").arg("pkgid").current_dir(&package), b"", TIMEOUT).expect_success("cargo pkgid");
    let built = serde_json::json!({
        "reason": "compiler-artifact", "package_id": id.trim(), "features": [], "fresh": true,
        "target": { "kind": ["bin"], "crate_types": ["bin"], "name": "klamm", "src_path": "src/main.rs" },
        "profile": { "opt_level": "0", "debug_assertions": true, "overflow_checks": true, "test": false },
        "filenames": [program], "executable": program,
    });
    // A replacement for cargo, which reports to maturin that the program is compiled.
    let cargo = folder.join("cargo");
    fs::write(&cargo, format!("#!/bin/sh\n[ \"$1\" = rustc ] || exec cargo \"$@\"\ncat <<'END'\n{built}\nEND\n"))
        .unwrap();
    fs::set_permissions(&cargo, Permissions::from_mode(0o755)).unwrap();
    let mut maturin = Command::new(programs.join("maturin"));
    maturin.args(["build", "--compatibility", "linux", "--out"]).arg(folder).current_dir(&package).env("CARGO", cargo);
    run(&mut maturin, b"", TIMEOUT).expect_success("maturin");
    let mut files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    files.find(|path| path.extension().is_some_and(|kind| kind == "whl")).expect("maturin has built a wheel")
}
