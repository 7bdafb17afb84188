//! Installs programs from conda-forge with micromamba, each package in a directory of its own under `target/conda/`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::kept;
use crate::support::process::{run, works};

const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the path of the program `name` of `package`, such as `helm` of `kubernetes-helm=4.2.0`. Installs the package if necessary.
pub fn program(package: &str, name: &str) -> PathBuf {
    // An installation can contain its own path, so it is repeated after the repository has moved.
    let recipe = format!("{}\n{package}\n", env!("CARGO_TARGET_TMPDIR"));
    let folder = kept::folder("conda", &package.replace('=', "-"), &recipe, |folder| install(package, folder));
    let program = folder.join("environment/bin").join(name);
    assert!(program.is_file(), "the package {package} has no program `{name}`");
    program
}

fn install(package: &str, folder: &Path) {
    assert!(
        works("micromamba", &["--version"]),
        "this test needs `micromamba` to install {package}; see docs/internals/testing.md#packages"
    );
    let mut create = Command::new("micromamba");
    create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
    create.arg("--root-prefix").arg(folder.join("cache"));
    create.arg("--prefix").arg(folder.join("environment")).arg(package);
    run(&mut create, b"", INSTALL_TIMEOUT).expect_success("micromamba create");
}
