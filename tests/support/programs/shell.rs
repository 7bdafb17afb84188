//! Runs command lines in bash, with pipes or on a terminal.

use super::terminal::Terminal;
use crate::support::process::{Finished, run};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A user with an empty home directory, whose `KLAMM_BROKERS` is set.
pub struct Shell {
    pub home: TempDir,
    brokers: String,
}

/// A command that keeps running. Dropping it kills its process group.
pub struct Running {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Shell {
    pub fn new(brokers: &str) -> Shell {
        Shell { home: TempDir::new().unwrap(), brokers: brokers.to_owned() }
    }

    fn command(&self, program: &str) -> Command {
        let directory = Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap();
        let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new(program);
        command.env_clear().current_dir(self.home.path()).env("HOME", self.home.path()).env("PATH", path);
        command.env("KLAMM_BROKERS", &self.brokers).env("KLAMM_ADMIN_LISTEN", "").env("SHELL", "/bin/bash");
        command
    }

    pub fn run(&self, line: &str) -> Finished {
        run(self.command("bash").args(["-e", "-o", "pipefail", "-c", line]), b"", TIMEOUT)
    }

    /// The standard output of a line that must succeed.
    pub fn output(&self, line: &str) -> String {
        self.run(line).expect_success(line)
    }

    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.output(&format!("{line} -o json"))).unwrap()
    }

    /// Checks that a line fails with this exit code and this text in its message.
    #[track_caller]
    pub fn fails(&self, line: &str, code: i32, text: &str) {
        let finished = self.run(line);
        assert!(
            finished.code == Some(code) && finished.errors.contains(text),
            "{line}: {:?} {}",
            finished.code,
            finished.errors
        );
    }

    /// What a terminal shows, with single blanks between columns.
    pub fn on_terminal(&self, line: &str) -> String {
        let terminal = Terminal::open();
        // Descriptor 3 keeps the pipe open, at whose end `run` waits with its time limit.
        let finished = self.run(&format!("exec 3>&1 <>{} >&0 2>&0; {line}", terminal.path()));
        let shown = terminal.shown();
        assert!(finished.succeeded, "{line} failed\n{shown}{}", finished.errors);
        shown.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n").collect()
    }

    pub fn start(&self, line: &str) -> Running {
        let mut command = self.command("bash");
        let mut child =
            command.args(["-c", line]).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn().unwrap();
        let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), mpsc::channel());
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Running { child, lines }
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.home.path().join(name), content).unwrap();
    }
}

impl Running {
    pub fn close_input(&mut self) {
        self.child.stdin = None;
    }

    pub fn next_line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("the command prints another line")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}
