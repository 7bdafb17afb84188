//! `@platformatic/kafka`, a client for Node. The program in the directory beside this file has its cases.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::external::audit::Audited;
use crate::external::{kept, require_toolchain};
use crate::support::process::run;

const INSTALL_TIMEOUT: Duration = Duration::from_secs(300);
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(60);
const PROGRAM: &str = "platformatic.mjs";

#[test]
fn platformatic_kafka_produces_with_every_codec_and_consumes_in_a_group() {
    require_toolchain("npm");
    let source = kept::client_files().join("node");
    // Node looks for packages beside the program, so it is installed with them.
    let files = ["package.json", "package-lock.json", PROGRAM];
    let texts = files.map(|file| fs::read_to_string(source.join(file)).expect("the file is in the repository"));
    let folder = kept::folder("node", "platformatic", &texts.concat(), |folder| {
        for (file, text) in files.iter().zip(&texts) {
            fs::write(folder.join(file), text).expect("the file can be written");
        }
        let mut npm = Command::new("npm");
        npm.args(["ci", "--omit=dev", "--omit=optional", "--ignore-scripts", "--no-audit", "--no-fund"]);
        run(npm.current_dir(folder), b"", INSTALL_TIMEOUT).expect_success("npm ci");
    });
    let broker = Audited::start();
    let finished = run(Command::new("node").arg(folder.join(PROGRAM)).arg(broker.address()), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success(PROGRAM));
}
