//! Runs the examples of `docs/guide/queues.md` as they stand, in the order of the page.
//!
//! * `sh` blocks run in a shell. Programs are saved under the file name in their first line.
//! * A `text` block is the output of the last program before it.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::external::audit::Audited;
use crate::external::java::{Tools, java};
use crate::external::python::environment_folder;
use crate::support::broker::Broker;
use crate::support::process::run;

const PAGE: &str = include_str!("../../../docs/guide/queues.md");
const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn the_python_examples_print_what_the_page_shows() {
    let python = environment_folder("confluent-kafka").join("bin/python");
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    save_programs("python", folder.path());
    follow_page("python", |file| {
        let mut command = Command::new(&python);
        command.arg(folder.path().join(file));
        command
    });
}

#[test]
fn the_java_examples_print_what_the_page_shows() {
    let tools = Tools::gather();
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let files = save_programs("java", folder.path());
    let mut compiler = Command::new("javac");
    compiler.current_dir(folder.path()).args(["-cp", &tools.class_path()]).args(files);
    run(&mut compiler, b"", TIMEOUT).expect_success("javac");
    follow_page("java", |file| {
        let mut command = java(&format!("{}:{}", folder.path().display(), tools.class_path()));
        command.arg(file.trim_end_matches(".java"));
        command
    });
}

/// Returns the language and the text of each code block.
fn blocks() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGE.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').expect("a fence ends its line"))
}

fn file_name(program: &str) -> &str {
    program.split_whitespace().nth(1).expect("a program starts with a comment that names its file")
}

/// Writes the programs in this language, and returns the names of their files.
fn save_programs(language: &str, folder: &Path) -> Vec<&'static str> {
    let programs = blocks().filter(|(kind, _)| *kind == language);
    let saved = programs.map(|(_, program)| {
        std::fs::write(folder.join(file_name(program)), program).expect("the program can be saved");
        file_name(program)
    });
    saved.collect()
}

/// Runs the commands and the programs in this language against a broker with default settings. `start` gets a program's file name.
fn follow_page(language: &str, start: impl Fn(&str) -> Command) {
    let broker = Audited(Broker::start_ours(&[]));
    let output_of = |command: &mut Command, what: &str| {
        run(command.env("KLAMM_BROKERS", broker.address()), b"", TIMEOUT).expect_success(what)
    };
    let (mut program, mut compared) = (None, 0);
    for (kind, text) in blocks() {
        match kind {
            "sh" => {
                let script = format!("klamm() {{ \"$0\" \"$@\"; }}\n{text}");
                output_of(Command::new("sh").args(["-ec", &script, env!("CARGO_BIN_EXE_klamm")]), text);
            }
            "text" => {
                let file = program.take().expect("each output follows a program in each language");
                assert_eq!(output_of(&mut start(file), file), text, "{file}");
                compared += 1;
            }
            _ if kind == language => program = Some(file_name(text)),
            _ => {}
        }
    }
    let programs = blocks().filter(|(kind, _)| *kind == language).count();
    assert_eq!(compared, programs - 1, "each program has an output, except for the worker loop");
}
