//! Settings from the command line of `klamm serve`.

use super::assignment::{Assignment, Layer};
use super::settings::Settings;
use crate::error::{Error, Place};
use crate::model::listeners::listener;
use crate::tables::broker_table::setting;
use crate::tables::names::{self, unknown_kafka_name};
use crate::tables::native_table::Native;
use crate::types::text::without_login;

/// The configuration flags of `klamm serve`, as they were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// `--listen`: `HOST:PORT` or `NAME://HOST:PORT`; repeatable.
    pub listen: Vec<String>,
    /// `--advertise`: `HOST` or `HOST:PORT`, optionally with `NAME://` before it; repeatable.
    pub advertise: Vec<String>,
    /// `--data-dir`.
    pub data_dir: Option<String>,
    /// `--node-id`.
    pub node_id: Option<String>,
    /// `--admin-listen`: `HOST:PORT`, or empty to disable the console, metrics and health checks.
    pub admin_listen: Option<String>,
    /// `--admin-write`.
    pub admin_write: bool,
    /// `--registry-listen`: `HOST:PORT`, or empty to disable the schema registry.
    pub registry_listen: Option<String>,
    /// `--override`: `NAME=VALUE` with one of Kafka's names. If a name occurs twice, the last value applies.
    pub overrides: Vec<String>,
}

impl Flags {
    /// The flags as settings. An `--advertise` without a name applies to the only listener, which `below`, the settings from other
    /// sources, may contain.
    ///
    /// # Errors
    /// An unknown name, or an address without a name although there are several listeners.
    pub(crate) fn layer(&self, below: &Settings) -> Result<Layer, Error> {
        let mut layer = Layer::default();
        for text in &self.overrides {
            layer.verbatim.push(verbatim(text)?);
        }
        let mut typed = |name, text: String, flag: String| {
            let setting = setting(name);
            let scope = String::new();
            layer.typed.push(Assignment { setting, scope, text, place: Place::Flag(flag) });
        };
        if let Some(directory) = &self.data_dir {
            typed("log.dirs", directory.clone(), format!("--data-dir {directory}"));
        }
        if let Some(id) = &self.node_id {
            typed("node.id", id.clone(), format!("--node-id {id}"));
        }
        if !self.listen.is_empty() {
            let named = self.listen.iter().map(|address| {
                if address.contains("://") { address.clone() } else { format!("PLAINTEXT://{address}") }
            });
            let text = named.collect::<Vec<_>>().join(",");
            typed("listeners", text, format!("--listen {}", self.listen.join(" --listen ")));
        }
        let assigned = |name| layer.verbatim.iter().chain(&layer.typed).rfind(|given| given.setting.name == name);
        let text = |name| assigned(name).map(|given| given.text.as_str()).or(below.string(name)).unwrap_or_default();
        let controller_listeners: Vec<String> =
            text("controller.listener.names").split(',').map(|name| name.trim().into()).collect();
        let names = listener::names(&listener::split(text("listeners"), &controller_listeners).1);
        let map = "listener.security.protocol.map";
        if !self.listen.is_empty()
            && assigned(map).is_none()
            && let Some(text) = listener::protocols_for(&names, below.string(map).unwrap_or_default())
        {
            let place = Place::Flag(format!("--listen {}", self.listen.join(" --listen ")));
            layer.typed.push(Assignment { setting: setting(map), scope: String::new(), text, place });
        }
        if !self.advertise.is_empty() {
            let text = self.advertised(&names)?;
            let place = Place::Flag(format!("--advertise {}", self.advertise.join(" --advertise ")));
            let setting = setting("advertised.listeners");
            layer.typed.push(Assignment { setting, scope: String::new(), text, place });
        }
        Ok(layer)
    }

    /// Applies the flags without a name in Kafka.
    ///
    /// # Errors
    /// An invalid address.
    pub(super) fn set_native(&self, native: &mut Native) -> Result<(), Error> {
        let flags = [
            ("admin", "listen", self.admin_listen.as_deref()),
            ("admin", "write", self.admin_write.then_some("true")),
            ("registry", "listen", self.registry_listen.as_deref()),
        ];
        for (section, key, text) in flags {
            let Some(text) = text else { continue };
            let place = Place::Flag(format!("--{section}-{key} {text}"));
            native.set(section, key, text, &place).map_err(|message| Error::At { place, message })?;
        }
        Ok(())
    }

    fn advertised(&self, names: &[String]) -> Result<String, Error> {
        let named = self.advertise.iter().map(|address| match (address.contains("://"), names) {
            (true, _) => Ok(listener::with_port(address)),
            (false, [name]) => Ok(listener::with_port(&format!("{name}://{address}"))),
            (false, _) => {
                let message = format!("there are several listeners: choose one with NAME://{address}");
                Err(Error::At { place: Place::Flag(format!("--advertise {address}")), message })
            }
        });
        Ok(named.collect::<Result<Vec<_>, _>>()?.join(","))
    }
}

fn verbatim(text: &str) -> Result<Assignment, Error> {
    let Some((name, value)) = text.split_once('=') else {
        let place = Place::Flag(format!("--override {}", without_login(text, text)));
        return Err(Error::At { place, message: "write NAME=VALUE".into() });
    };
    match names::find(name.trim()) {
        Some((scope, setting)) => {
            let place = Place::Flag(format!("--override {name}={}", setting.shown(value)));
            Ok(Assignment { setting, scope, text: value.trim().into(), place })
        }
        // Without the value, which may be the password of a misspelled setting.
        None => Err(Error::At {
            place: Place::Flag(format!("--override {name}")),
            message: unknown_kafka_name(name.trim()),
        }),
    }
}
