//! Starts and stops the process of a node, wherever it runs.

use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

/// With the value 1, which is the default here, a node stands for one on a machine of its own.
pub const OWN_MACHINE_VARIABLE: &str = "KLAMM_TEST_OWN_MACHINE";

/// Its owner ends it. Dropping the value does not.
pub struct Process(Child);

/// Opens the log that all processes of a node append to.
pub fn open_log(path: &Path) -> File {
    File::options().create(true).append(true).open(path).expect("the log can be opened")
}

impl Process {
    /// Runs the command, with its standard error in the log.
    pub fn start(command: &mut Command, log: File) -> Process {
        if command.get_envs().all(|(name, _)| name != OWN_MACHINE_VARIABLE) {
            command.env(OWN_MACHINE_VARIABLE, "1");
        }
        Process(command.stdin(Stdio::null()).stderr(log).spawn().expect("the node can be started"))
    }

    pub fn take_output(&mut self) -> ChildStdout {
        self.0.stdout.take().expect("standard output is piped")
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.0);
        kill_process(pid, signal).expect("the process can be signalled");
        if signal == Signal::STOP {
            // One thread takes the signal, and the others continue until that one gets a core.
            let changes = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), changes).expect("the process is a child");
        }
    }

    /// Kills the process (SIGKILL), and waits until it has exited.
    pub fn kill(&mut self) {
        self.0.kill().expect("the process can be killed");
        self.wait();
    }

    /// Like [`Process::kill`], but never panics. `release` runs before the wait, for a process that hangs in the kernel.
    pub fn end(&mut self, release: impl FnOnce()) -> io::Result<ExitStatus> {
        let _ = self.0.kill();
        release();
        self.0.wait()
    }

    /// Waits until the process has exited.
    pub fn wait(&mut self) {
        self.0.wait().expect("the process can be awaited");
    }

    /// `None` while the process runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().expect("the process can be awaited")
    }
}
