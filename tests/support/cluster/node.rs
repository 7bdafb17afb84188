//! One node of Klamm before its start: its settings, listeners and directory.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::role::Role;
use crate::support::broker::{Broker, DATA, program};
use crate::support::process::run;

pub struct Node {
    id: i32,
    listeners: String,
    settings: Vec<String>,
    environment: Vec<(String, OsString)>,
    /// The node's `server.properties`. Without one, the settings are options of the command.
    file: Option<PathBuf>,
    directory: TempDir,
}

impl Node {
    /// A node without roles, a quorum or a console. It listens on a free port.
    pub fn new(id: i32) -> Node {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let listeners = "PLAINTEXT://127.0.0.1:0".into();
        let node = Node { id, listeners, settings: Vec::new(), environment: Vec::new(), file: None, directory };
        node.env("KLAMM_ADMIN_LISTEN", "")
    }

    /// A broker that joins the controllers at these addresses.
    pub fn broker(id: i32, controllers: &str) -> Node {
        Node::new(id).set([Role::Broker.setting(), &format!("controller.quorum.bootstrap.servers={controllers}")])
    }

    /// A controller without a broker, at this address.
    pub fn controller(id: i32, address: &str) -> Node {
        let node = Node::new(id).listen(&format!("CONTROLLER://{address}"));
        node.set([Role::Controller.setting(), "controller.listener.names=CONTROLLER"])
    }

    /// Adds settings, each as `name=value`. The last value of a name applies.
    pub fn set(mut self, settings: impl IntoIterator<Item = impl ToString>) -> Node {
        self.settings.extend(settings.into_iter().map(|setting| setting.to_string()));
        self
    }

    /// Replaces the listeners.
    pub fn listen(self, listeners: &str) -> Node {
        Node { listeners: listeners.into(), ..self }
    }

    /// Adds a listener with this name on a free port.
    pub fn with_listener(mut self, name: &str) -> Node {
        self.listeners += &format!(",{name}://127.0.0.1:0");
        self
    }

    /// Serves the console, metrics and health on a free port.
    pub fn with_console(self) -> Node {
        self.env("KLAMM_ADMIN_LISTEN", "127.0.0.1:0")
    }

    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Node {
        self.environment.push((name.into(), value.as_ref().into()));
        self
    }

    /// Uses the directory of an earlier process, from [`Broker::into_directory`].
    pub fn in_directory(self, directory: TempDir) -> Node {
        Node { directory, ..self }
    }

    /// Moves the settings so far to `server.properties` in the node's directory.
    pub fn with_file(mut self) -> Node {
        let file = self.directory().join("server.properties");
        let own = format!("listeners={}\nlog.dirs={}\n", self.listeners, self.data().display());
        std::fs::write(&file, own + &self.settings().join("\n")).expect("the settings can be written");
        self.settings.clear();
        Node { file: Some(file), ..self }
    }

    /// Like [`Node::with_file`], and runs `klamm format` with that file and these options.
    pub fn format(self, options: &[&str]) -> Node {
        let node = self.with_file();
        let mut format = program();
        format.arg("format").args(options).arg("--config").args(&node.file);
        run(&mut format, b"", Duration::from_secs(30)).expect_success("klamm format");
        node
    }

    /// The settings including the ID, for a node that runs in the test's process.
    pub fn settings(&self) -> Vec<String> {
        [format!("node.id={}", self.id)].into_iter().chain(self.settings.iter().cloned()).collect()
    }

    /// The directory with the node's data, its log and files of the test.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn data(&self) -> PathBuf {
        self.directory().join(DATA)
    }

    /// The command that runs the node.
    pub fn command(&self) -> Command {
        let mut command = program();
        command.arg("serve").envs(self.environment.iter().cloned());
        if let Some(file) = &self.file {
            command.arg("--config").arg(file);
        } else {
            command
                .args(["--node-id", &self.id.to_string(), "--listen", &self.listeners, "--data-dir"])
                .arg(self.data());
        }
        for setting in &self.settings {
            match setting.strip_prefix("controller.quorum.voters=") {
                Some(voters) => command.args(["--controllers", voters]),
                None => command.args(["--override", setting]),
            };
        }
        command
    }

    /// Starts the node, and waits until it is ready.
    pub fn start(self) -> Broker {
        let command = self.command();
        Broker::start_by(self.directory, command).0
    }

    /// Like [`Node::start`], with the node's command as the last arguments of another one.
    pub fn start_under(self, mut wrapper: Command) -> Broker {
        let command = self.command();
        wrapper.arg(command.get_program()).args(command.get_args()).envs(self.environment);
        Broker::start_by(self.directory, wrapper).0
    }

    /// Starts a node that is not expected to become ready.
    pub fn spawn(self) -> Broker {
        let command = self.command();
        Broker::spawn(self.directory, command)
    }

    /// Runs a node that must exit before it is ready. Returns its directory and its log.
    #[track_caller]
    pub fn expect_failure(self) -> (TempDir, String) {
        let command = self.command();
        Broker::try_start_by(self.directory, command).err().expect("the node does not start")
    }
}
