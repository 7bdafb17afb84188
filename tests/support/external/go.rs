//! Compiles the Go program of `tests/interop/clients/go/`.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use super::{kept, require_toolchain};
use crate::support::process::run;

const BUILD_TIMEOUT: Duration = Duration::from_secs(600);
const FILES: [&str; 11] = [
    "go.mod",
    "go.sum",
    "main.go",
    "franz.go",
    "logins.go",
    "members.go",
    "old_sarama.go",
    "pauses.go",
    "queues.go",
    "sarama.go",
    "switch.go",
];

/// Returns the compiled program.
pub fn program() -> PathBuf {
    require_toolchain("go");
    let source = kept::client_files().join("go");
    let version = run(Command::new("go").arg("version"), b"", BUILD_TIMEOUT).expect_success("go version");
    let texts = FILES.map(|file| std::fs::read_to_string(source.join(file)).expect("the file is in the repository"));
    let folder = kept::folder("go", "exactlyonce", &(version + &texts.concat()), |folder| {
        let packages = folder.parent().expect("the directory is in target");
        let mut build = Command::new("go");
        build.env("GOPATH", packages.join("path")).env("GOCACHE", packages.join("cache"));
        build.arg("-C").arg(&source).args(["build", "-modcacherw", "-o"]).arg(folder);
        run(&mut build, b"", BUILD_TIMEOUT).expect_success("go build");
    });
    folder.join("exactlyonce")
}
