//! Runs the commands that the program prints, as an operator who reads nothing else.

use super::shell::Shell;
use crate::support::process::Finished;

/// The first command that a text tells its reader to run.
pub fn command_in(text: &str) -> Option<&str> {
    let start = text.find("un `klamm ")? + "un `".len();
    text[start..].split('`').next()
}

/// Runs and confirms the command in a text.
#[track_caller]
pub fn follow(shell: &Shell, text: &str) -> Finished {
    shell.run(&format!("{} --yes", command_in(text).unwrap_or_else(|| panic!("no command in: {text}"))))
}

/// Runs the command in the last line of a node's log, which must succeed. Returns its preview.
#[track_caller]
pub fn follow_last_line(log: &str) -> String {
    let finished = follow(&Shell::new(""), log.lines().last().unwrap_or_default());
    let preview = finished.errors.clone();
    finished.expect_success("the advised command");
    preview
}

/// Waits until `klamm cluster health` reports a problem, and returns its output.
#[track_caller]
pub fn wait_for_finding(shell: &Shell, problem: &str) -> String {
    let mut output = String::new();
    crate::support::wait_until(&format!("health reports: {problem}"), || {
        let health = shell.run("klamm cluster health");
        output = health.output;
        health.code == Some(1) && output.contains(problem)
    });
    output
}
