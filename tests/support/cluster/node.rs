//! One node of Klamm before its start: its settings, listeners and directory.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::process::OWN_MACHINE_VARIABLE;
use super::{Place, Role, under};
use crate::support::broker::{Broker, DATA, program};
use crate::support::files::directory;
use crate::support::process::run;

/// It owns a temporary directory, unless it comes from [`Node::at`].
pub struct Node<D = TempDir> {
    id: i32,
    listeners: String,
    settings: Vec<String>,
    environment: Vec<(String, OsString)>,
    /// The node's `server.properties`. Without one, the settings are options of the command.
    file: Option<PathBuf>,
    toml: Option<PathBuf>,
    directory: D,
    /// The data directory, relative to `directory`.
    data: &'static str,
}

impl Node {
    /// A node without roles, a quorum or a console. It listens on a free port.
    pub fn new(id: i32) -> Node {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let listeners = "PLAINTEXT://127.0.0.1:0".into();
        Node::plain(id, listeners, directory, DATA).env("KLAMM_ADMIN_LISTEN", "")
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

    /// Uses the directory of an earlier process, from [`Broker::into_directory`].
    pub fn in_directory(self, directory: TempDir) -> Node {
        Node { directory, ..self }
    }

    /// Uses a directory that the caller owns.
    pub fn at_path(self, directory: &Path) -> Node<PathBuf> {
        let Node { id, listeners, settings, environment, file, toml, data, .. } = self;
        Node { id, listeners, settings, environment, file, toml, directory: directory.to_owned(), data }
    }
}

impl Node<PathBuf> {
    /// A node with the listeners of its role at this place, and the default console. Its data is in `data` below the directory.
    pub fn at(id: i32, role: Role, place: &Place, directory: PathBuf, data: &'static str) -> Self {
        let listeners = role.listeners(&place.client_address, &place.controller_address);
        Node::plain(id, listeners, directory, data).set([role.setting()])
    }
}

impl<D: AsRef<Path>> Node<D> {
    fn plain(id: i32, listeners: String, directory: D, data: &'static str) -> Self {
        Node { id, listeners, settings: Vec::new(), environment: Vec::new(), file: None, toml: None, directory, data }
    }

    /// Adds settings, each as `name=value`. The last value of a name applies.
    pub fn set(mut self, settings: impl IntoIterator<Item = impl ToString>) -> Self {
        self.settings.extend(settings.into_iter().map(|setting| setting.to_string()));
        self
    }

    /// Replaces the listeners.
    pub fn listen(self, listeners: &str) -> Self {
        Node { listeners: listeners.into(), ..self }
    }

    /// Adds a listener with this name on a free port.
    pub fn with_listener(mut self, name: &str) -> Self {
        self.listeners += &format!(",{name}://127.0.0.1:0");
        self
    }

    /// Serves the console, metrics and health on a free port.
    pub fn with_console(self) -> Self {
        self.env("KLAMM_ADMIN_LISTEN", "127.0.0.1:0")
    }

    /// Lets the node register the real boot id. Otherwise it stands for a node on a machine of its own.
    pub fn on_this_machine(self) -> Self {
        self.env(OWN_MACHINE_VARIABLE, "0")
    }

    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.environment.push((name.into(), value.as_ref().into()));
        self
    }

    /// Gives a node without a `server.properties` this text as `klamm.toml`.
    pub fn with_toml(self, text: &str) -> Self {
        let toml = self.directory().join("klamm.toml");
        std::fs::write(&toml, text).expect("the configuration can be written");
        Node { toml: Some(toml), ..self }
    }

    /// Moves the settings so far to `server.properties` in the node's directory.
    pub fn with_file(mut self) -> Self {
        let file = self.directory().join("server.properties");
        let own = format!("listeners={}\nlog.dirs={}\n", self.listeners, self.data().display());
        std::fs::write(&file, own + &self.settings().join("\n")).expect("the settings can be written");
        self.settings.clear();
        Node { file: Some(file), ..self }
    }

    /// Like [`Node::with_file`], and runs `klamm format` with that file and these options.
    pub fn format(self, options: &[&str]) -> Self {
        let node = self.with_file();
        node.format_within(Duration::from_secs(30), options);
        node
    }

    /// Runs `klamm format` with the node's file and these options.
    pub fn format_within(&self, timeout: Duration, options: &[&str]) {
        let mut format = program();
        format.arg("format").args(options).arg("--config").arg(self.file());
        run(&mut format, b"", timeout).expect_success("klamm format");
    }

    /// Copies the formatted data directory of another node, which is faster than running `kafka-storage format` for each node.
    pub fn copy_format(&self, from: &Path) {
        directory::copy(from, &self.data());
        let file = self.data().join("meta.properties");
        let properties = std::fs::read_to_string(&file).expect("the directory is formatted");
        let lines =
            properties.lines().filter(|line| !line.starts_with("directory.id=") && !line.starts_with("node.id="));
        let text: String = lines.map(|line| format!("{line}\n")).collect();
        std::fs::write(file, format!("{text}node.id={}\n", self.id)).expect("the file can be written");
    }

    /// The file that [`Node::with_file`] has written.
    pub fn file(&self) -> &Path {
        self.file.as_deref().expect("the node has a file")
    }

    /// The settings including the ID, for a node that runs in the test's process.
    pub fn settings(&self) -> Vec<String> {
        [format!("node.id={}", self.id)].into_iter().chain(self.settings.iter().cloned()).collect()
    }

    /// The directory with the node's data, its log and files of the test.
    pub fn directory(&self) -> &Path {
        self.directory.as_ref()
    }

    pub fn data(&self) -> PathBuf {
        self.directory().join(self.data)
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
        if let Some(toml) = &self.toml {
            command.arg("--config").arg(toml);
        }
        for setting in &self.settings {
            match setting.strip_prefix("controller.quorum.voters=") {
                Some(voters) => command.args(["--controllers", voters]),
                None => command.args(["--override", setting]),
            };
        }
        command
    }

    /// The node's command as the last arguments of another one.
    pub fn command_under(&self, wrapper: Command) -> Command {
        let mut command = under(wrapper, &self.command());
        command.envs(self.environment.iter().cloned());
        command
    }
}

impl Node {
    /// Starts the node, and waits until it is ready.
    pub fn start(self) -> Broker {
        let command = self.command();
        Broker::start_by(self.directory, command).0
    }

    /// Like [`Node::start`], with the node's command as the last arguments of another one.
    pub fn start_under(self, wrapper: Command) -> Broker {
        let command = self.command_under(wrapper);
        Broker::start_by(self.directory, command).0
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
