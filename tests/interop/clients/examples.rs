//! The tests for Java, Node and Go in `docs/guide/brokers-for-tests.md`, run as a user who pastes them would.

use crate::external::java::Tools;
use crate::external::{kept, require_toolchain};
use crate::support::process::run;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(600);
const KAFKAJS: &str = "kafkajs@2.2.4";
const JUNIT: &str = "org.junit.platform:junit-platform-console-standalone:6.1.3";

/// Creates a folder with the last example in this language.
fn paste(language: &str, file: &str) -> TempDir {
    let (_, rest) =
        include_str!("../../../docs/guide/brokers-for-tests.md").rsplit_once(&format!("```{language}\n")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(file), rest.split_once("```").unwrap().0).unwrap();
    folder
}

/// Runs a command in the folder, with `klamm` in its `PATH`.
fn run_in(folder: &TempDir, command: &mut Command) -> String {
    let programs = Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap().display();
    command.current_dir(folder).env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
    run(command, b"", TIMEOUT).expect_success("the example")
}

#[test]
fn the_example_for_junit_passes() {
    let tools = Tools::gather();
    let junit = kept::folder("java", "junit", JUNIT, |folder| {
        let options = [format!("-Dartifact={JUNIT}"), format!("-DoutputDirectory={}", folder.display())];
        let mut maven = Command::new("mvn");
        run(maven.args(["-q", "-B", "dependency:copy"]).args(options), b"", TIMEOUT).expect_success("mvn");
    });
    let folder = paste("java", "OrdersTest.java");
    let path = format!(".:{}/*:{}", junit.display(), tools.class_path());
    run_in(&folder, Command::new("javac").args(["-proc:none", "-cp", &path, "OrdersTest.java"]));
    let launcher = ["-cp", &path, "org.junit.platform.console.ConsoleLauncher", "execute", "-c", "OrdersTest"];
    let output = run_in(&folder, Command::new("java").args(launcher));
    assert!(output.contains(" 2 tests successful"), "{output}");
}

#[test]
fn the_example_for_node_passes() {
    require_toolchain("npm");
    let packages = kept::folder("node", "kafkajs", KAFKAJS, |folder| {
        let mut npm = Command::new("npm");
        npm.args(["install", "--no-audit", "--ignore-scripts", KAFKAJS, "--prefix"]).arg(folder);
        run(&mut npm, b"", TIMEOUT).expect_success("npm install");
    });
    let folder = paste("js", "orders.test.js");
    let mut node = Command::new("node");
    node.args(["--test", "--test-reporter=tap"]).env("NODE_PATH", packages.join("node_modules"));
    let output = run_in(&folder, &mut node);
    assert!(output.contains("# pass 2"), "{output}");
}

#[test]
fn the_example_for_go_passes() {
    let program = crate::external::go::program();
    let (folder, packages) = (paste("go", "orders_test.go"), program.ancestors().nth(2).unwrap());
    for file in ["go.mod", "go.sum"] {
        fs::copy(kept::client_files().join("go").join(file), folder.path().join(file)).unwrap();
    }
    let mut go = Command::new("go");
    go.env("GOPATH", packages.join("path")).env("GOCACHE", packages.join("cache"));
    let output = run_in(&folder, go.args(["test", "-modcacherw", "-count=1", "-v"]));
    assert_eq!(output.matches("--- PASS").count(), 2, "{output}");
}
