//! The container image without a container: the steps of the Dockerfile run in a directory.
//!
//! Paths of the image become paths below the directory, also in scripts.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use regex::Regex;
use tempfile::TempDir;

/// Moves the image's paths in a text to the directory `root`.
pub fn within(root: &Path, text: &str) -> String {
    let paths =
        Regex::new(r"/(bitnami|etc|mnt|opt/bitnami|opt|proc|tmp|usr/s?bin|var|__cacert_entrypoint\.sh|tc-start\.sh)\b")
            .unwrap();
    paths.replace_all(text, format!("{}/$1", root.display())).into_owned()
}

/// Creates a directory with the image for tests, except for the user and the program.
pub fn image() -> TempDir {
    image_of(&["production", "test"])
}

pub fn image_of(stages: &[&str]) -> TempDir {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dockerfile = std::fs::read_to_string(source.join("config/docker/Dockerfile")).unwrap().replace("\\\n", " ");
    let root = tempfile::tempdir().unwrap();
    for folder in ["tmp", "usr/bin", "usr/sbin"] {
        std::fs::create_dir_all(root.path().join(folder)).unwrap();
    }
    std::os::unix::fs::symlink("/usr/bin/env", root.path().join("usr/bin/env")).unwrap();
    let stage = |name| dockerfile.split_once(&format!(" AS {name}\n")).unwrap().1.split("\nFROM ").next().unwrap();
    for step in stages.iter().flat_map(|name| stage(name).lines()) {
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["COPY", from, to] => {
                let to = within(root.path(), to);
                std::fs::create_dir_all(Path::new(&to).parent().unwrap()).unwrap();
                write_script(&to, &within(root.path(), &std::fs::read_to_string(source.join(from)).unwrap()));
            }
            ["RUN", ..] => {
                let script = format!("useradd() {{ :; }}; chown() {{ :; }}; {}", within(root.path(), &step[4..]));
                assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success(), "{script}");
            }
            _ => {}
        }
    }
    root
}

pub fn write_script(path: &str, text: &str) {
    std::fs::write(path, text).unwrap();
    set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

/// Returns a command that uses the image's paths, and finds `klamm` in its `PATH`.
pub fn command(root: &Path, words: &[&str]) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap().display();
    let mut command = Command::new(within(root, words[0]));
    command.args(words[1..].iter().map(|word| within(root, word)));
    command.env("PATH", format!("{program}:{}", std::env::var("PATH").unwrap()));
    command
}
