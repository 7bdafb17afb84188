//! Reads a configuration file in TOML: Klamm's own keys, which have units, and a `[kafka]` table with Kafka's names.
//!
//! Invariants:
//! * an unknown section, key or name is an error with line and column, and suggests the most similar known one;
//! * the reader reports all errors that it can find without merging sources, in the order of the lines;
//! * the message for a misplaced key names its section;
//! * every value becomes a setting or an error.
//!
//! In `[kafka]`, `"num.partitions" = 3` and `num.partitions = 3` are the same: TOML reads the latter as nested tables.

use super::assignment::{Assignment, Layer};
use super::references::{Providers, check_unresolved};
use super::{mirror_keys, properties};
use crate::error::{Error, Place, Warning};
use crate::model::ingest::Webhook;
use crate::model::listeners::listener;
use crate::model::mirror::MirrorConfig;
use crate::model::start_topics::StartTopic;
use crate::tables::broker_table::setting;
use crate::tables::names::{misplaced_name, unknown_kafka_name, unknown_name};
use crate::tables::native_table::{KEYS, LISTENER_KEYS, Native, NativeKey, SECTIONS, whole_number};
use crate::tables::value::Kind;
use crate::tables::{broker_table, names};
use std::ops::Range;
use toml::Spanned;
use toml::de::{DeArray, DeString, DeTable, DeValue};

/// The content of a file.
#[derive(Debug, Default)]
pub(crate) struct File {
    pub(crate) layer: Layer,
    pub(crate) native: Native,
    /// Ignored lines.
    pub(crate) warnings: Vec<Warning>,
}

/// Reads a file's text; `name` is the file's name in messages.
///
/// # Errors
/// All errors in the order of the lines, at least one.
pub(crate) fn parse(name: &str, text: &str) -> Result<File, Vec<Error>> {
    let source = TomlFile { name, text };
    let document = DeTable::parse(text).map_err(|error| vec![source.syntax(&error)])?;
    let mut file = File::default();
    let mut wrong = Vec::new();
    for (section, value) in document.get_ref() {
        let name = section.get_ref().as_ref();
        let table = || source.table(name, value);
        let read = match name {
            "listener" if value.get_ref().as_array().is_some() => Ok(()),
            "kafka" => table().map(|table| source.read_kafka("", table, &mut file.layer.verbatim, &mut wrong)),
            "topic" => table().map(|table| source.read_topics(table, &mut file.native.start_topics, &mut wrong)),
            "mirror" => table().map(|table| source.read_mirrors(table, &mut file.native.mirrors, &mut wrong)),
            known if known != "listener" && SECTIONS.contains(&known) => {
                table().map(|table| source.read_section(known, table, &mut file, &mut wrong))
            }
            _ => {
                wrong.extend(source.unknown_section(section, value));
                Ok(())
            }
        };
        wrong.extend(read.err());
    }
    // After [kafka], which may contain the protocols.
    if let Some(value) = document.get_ref().get("listener")
        && let Some(listed) = value.get_ref().as_array()
    {
        wrong.extend(source.read_listeners(listed, &mut file.layer).err());
    }
    let given = file.layer.typed.iter().chain(&file.layer.verbatim);
    wrong.extend(given.filter_map(|assignment| check_unresolved(assignment).err()));
    if wrong.is_empty() {
        return Ok(file);
    }
    wrong.sort_by_key(Error::line_and_column);
    Err(wrong)
}

struct TomlFile<'a> {
    name: &'a str,
    text: &'a str,
}

impl TomlFile<'_> {
    fn place(&self, span: Range<usize>, key: &str) -> Place {
        let before = self.text.get(..span.start).unwrap_or(self.text);
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Place::File {
            file: self.name.into(),
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
            key: key.into(),
        }
    }

    fn error(&self, span: Range<usize>, key: &str, message: String) -> Error {
        Error::At { place: self.place(span, key), message }
    }

    /// Errors about an unknown section, or about a known one that is not a table.
    fn unknown_section(&self, key: &Spanned<DeString<'_>>, value: &Spanned<DeValue<'_>>) -> Vec<Error> {
        let name = key.get_ref().as_ref();
        let is_listener = name.to_lowercase().starts_with("listener");
        let unknown = || match value.get_ref() {
            _ if is_listener => "write each address in its own [[listener]] section".into(),
            DeValue::Table(_) => unknown_name("section", name, SECTIONS.iter().copied()),
            _ => format!("unknown key '{name}': write keys below their section, such as [node]"),
        };
        match value.get_ref() {
            DeValue::Array(_) if is_listener => vec![self.error(key.span(), "", unknown())],
            _ => self.misplaced(key, value, unknown),
        }
    }

    /// A syntax error, with a hint for common mistakes in files that are written by hand.
    fn syntax(&self, error: &toml::de::Error) -> Error {
        let span = error.span().unwrap_or(0..0);
        let line_start = self.text.get(..span.start).and_then(|before| before.rfind('\n')).map_or(0, |at| at + 1);
        let line = self.text.get(line_start..).and_then(|rest| rest.lines().next()).unwrap_or_default();
        let mut message = match bare_value(line) {
            None if !line.contains('=') && !line.trim_start().starts_with('[') => {
                "this is not TOML: write KEY = VALUE below a [SECTION]".into()
            }
            None if line.contains('\u{a0}') => {
                "the line contains a no-break space: replace it with an ordinary one".into()
            }
            None => error.message().trim().replace('\n', ", "),
            Some(word) if ["yes", "no", "on", "off", "true", "false"].contains(&word.to_lowercase().as_str()) => {
                format!("'{word}' is not a Boolean: write true or false")
            }
            Some("") => "the value is missing".into(),
            Some(text) if text.starts_with(['“', '”', '„', '‘', '’', '«']) => {
                "the value has typographic quotes: write \"VALUE\"".into()
            }
            // The message omits the value, which may be a secret.
            Some(_) => "text needs quotes: write KEY = \"VALUE\"".into(),
        };
        if properties::are_in(self.text, |name| broker_table::find(name).is_some()) {
            message.push_str(". To convert a server.properties, use klamm config import FILE");
        }
        self.error(span, "", message)
    }

    /// Errors about a key that is unknown in its section: where it belongs, or else the message of `unknown`.
    fn misplaced(
        &self,
        key: &Spanned<DeString<'_>>,
        value: &Spanned<DeValue<'_>>,
        unknown: impl FnOnce() -> String,
    ) -> Vec<Error> {
        let mut names = Vec::new();
        collect_names(key.get_ref(), key.span(), value.get_ref(), &mut names);
        if names.iter().all(|(name, _)| misplaced_name(name).is_none()) {
            return vec![self.error(key.span(), "", unknown())];
        }
        let message = |name: &str| misplaced_name(name).unwrap_or_else(|| unknown_kafka_name(name));
        names.into_iter().map(|(name, span)| self.error(span, "", message(&name))).collect()
    }

    fn table<'t, 'i>(&self, section: &str, value: &'t Spanned<DeValue<'i>>) -> Result<&'t DeTable<'i>, Error> {
        let wrong = || self.error(value.span(), section, format!("write it as a section [{section}]"));
        value.get_ref().as_table().ok_or_else(wrong)
    }

    fn read_section(&self, section: &str, table: &DeTable<'_>, file: &mut File, wrong: &mut Vec<Error>) {
        for (key, value) in table {
            match KEYS.iter().find(|known| known.section == section && known.key == key.get_ref().as_ref()) {
                Some(known) => wrong.extend(self.read_key(known, value, file).err()),
                None if (section, key.get_ref().as_ref()) == ("ingest", "webhook") => {
                    wrong.extend(self.read_webhooks(value).map(|all| file.native.admin.ingest.webhooks = all).err());
                }
                None => wrong.extend(self.misplaced(key, value, || {
                    let known = KEYS.iter().filter(|known| known.section == section).map(|known| known.key);
                    unknown_name(&format!("key in [{section}]"), key.get_ref(), known)
                })),
            }
        }
    }

    fn read_key(&self, known: &NativeKey, value: &Spanned<DeValue<'_>>, file: &mut File) -> Result<(), Error> {
        let path = format!("{}.{}", known.section, known.key);
        let text = known.string(value.get_ref()).map_err(|message| self.error(value.span(), &path, message))?;
        match (text, known.setting()) {
            (None, _) => {}
            (Some(text), Some(setting)) => {
                let place = self.place(value.span(), &path);
                file.layer.typed.push(Assignment { setting, scope: String::new(), text, place });
            }
            (Some(text), None) => {
                let set = Providers::default().resolve(&text);
                if known.key == "password" && !text.is_empty() && set.as_ref().is_ok_and(String::is_empty) {
                    let message =
                        "the reference has an empty value, so the console has no password: fill in the secret".into();
                    file.warnings.push(Warning { place: self.place(value.span(), &path), message });
                }
                let place = self.place(value.span(), &path);
                let set = set.and_then(|text| file.native.set(known.section, known.key, &text, &place));
                set.map_err(|message| self.error(value.span(), &path, message))?;
            }
        }
        Ok(())
    }

    fn read_webhooks(&self, sections: &Spanned<DeValue<'_>>) -> Result<Vec<Webhook>, Error> {
        let mut webhooks = Vec::new();
        for (name, section) in self.table("ingest.webhook.NAME", sections)? {
            let mut keys = Vec::new();
            for (key, value) in self.table("ingest.webhook.NAME", section)? {
                let text = Webhook::read_key(key.get_ref(), value.get_ref().as_str());
                keys.push((key.get_ref().as_ref(), text.map_err(|message| self.error(key.span(), "", message))?));
            }
            webhooks.push(Webhook::new(name.get_ref(), &keys).map_err(|message| self.error(name.span(), "", message))?);
        }
        Ok(webhooks)
    }

    fn read_mirrors(&self, sections: &DeTable<'_>, into: &mut Vec<MirrorConfig>, wrong: &mut Vec<Error>) {
        for (name, section) in sections {
            let Some(table) = section.get_ref().as_table() else {
                return wrong.push(self.error(name.span(), "", "give the mirror a name: write [mirror.NAME]".into()));
            };
            let mut mirror = MirrorConfig::new(name.get_ref());
            for (key, value) in table {
                let set = mirror_keys::set(&mut mirror, key.get_ref(), value.get_ref());
                wrong.extend(set.err().map(|message| self.error(key.span(), key.get_ref(), message)));
            }
            let checked = mirror_keys::check(&mirror).err().filter(|_| wrong.is_empty());
            wrong.extend(checked.map(|message| self.error(name.span(), "", message)));
            into.push(mirror);
        }
    }

    fn read_topics(&self, sections: &DeTable<'_>, into: &mut Vec<StartTopic>, wrong: &mut Vec<Error>) {
        for (name, section) in sections {
            let Some(table) = section.get_ref().as_table() else {
                let message = "write [topic.NAME] for a topic to create, or [topics] for the defaults".into();
                return wrong.push(self.error(name.span(), "", message));
            };
            let mut topic = StartTopic { name: name.get_ref().to_string(), ..StartTopic::default() };
            wrong.extend(self.read_topic_keys("", table, &mut topic).err());
            wrong.extend(topic.check().err().map(|message| self.error(name.span(), "", message)));
            into.push(topic);
        }
    }

    fn read_topic_keys(&self, prefix: &str, table: &DeTable<'_>, topic: &mut StartTopic) -> Result<(), Error> {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            let text = match value.get_ref() {
                DeValue::Table(nested) if nested.is_empty() || nested.get("partitions").is_some() => {
                    Err(format!("a name with dots needs quotes: write [topic.\"{}.{name}\"]", topic.name))
                }
                DeValue::Table(nested) => {
                    self.read_topic_keys(&format!("{name}."), nested, topic)?;
                    continue;
                }
                DeValue::String(text) => Ok(text.to_string()),
                DeValue::Float(number) => Ok(number.as_str().replace('_', "")),
                DeValue::Boolean(boolean) => Ok(boolean.to_string()),
                DeValue::Integer(integer) => whole_number(integer).map(|number| number.to_string()),
                DeValue::Datetime(_) | DeValue::Array(_) => Err("write a string, a number, true or false".into()),
            };
            text.and_then(|text| topic.set(&name, &text)).map_err(|message| self.error(key.span(), &name, message))?;
        }
        Ok(())
    }

    fn read_kafka(&self, prefix: &str, table: &DeTable<'_>, into: &mut Vec<Assignment>, wrong: &mut Vec<Error>) {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            match value.get_ref() {
                DeValue::Table(nested) => self.read_kafka(&format!("{name}."), nested, into, wrong),
                _ => match self.read_setting(&name, key, value, into) {
                    Ok(assignment) => into.push(assignment),
                    Err(error) => wrong.push(error),
                },
            }
        }
    }

    fn read_setting(
        &self,
        name: &str,
        key: &Spanned<DeString<'_>>,
        value: &Spanned<DeValue<'_>>,
        others: &[Assignment],
    ) -> Result<Assignment, Error> {
        let Some((scope, setting)) = names::find(name) else {
            return Err(self.error(key.span(), "", unknown_kafka_name(name)));
        };
        if others.iter().any(|given| given.setting == setting && given.scope == scope) {
            return Err(self.error(key.span(), name, "the setting occurs twice, with and without quotes".into()));
        }
        let text = match value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Float(number) if setting.kind == Kind::Double => number.as_str().replace('_', ""),
            DeValue::Boolean(boolean) => boolean.to_string(),
            DeValue::Integer(integer) => {
                whole_number(integer).map_err(|message| self.error(value.span(), name, message))?.to_string()
            }
            DeValue::Float(_) | DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => {
                let message = "write a string, a whole number, true or false".into();
                return Err(self.error(value.span(), name, message));
            }
        };
        Ok(Assignment { setting, scope, text, place: self.place(value.span(), name) })
    }

    fn read_listeners(&self, listed: &DeArray<'_>, layer: &mut Layer) -> Result<(), Error> {
        let mut bound = Vec::new();
        let mut advertised = Vec::new();
        let mut protocols = Vec::new();
        let map = "listener.security.protocol.map";
        let is_mapped = layer.verbatim.iter().any(|given| given.setting.name == map);
        let mut place = None;
        let mut advertised_place = None;
        for one in listed.iter() {
            let read = self.read_listener(one)?;
            place.get_or_insert_with(|| self.place(read.span.clone(), "listener"));
            bound.push(format!("{}://{}", read.name, read.bind));
            if let Some((protocol, span)) = read.protocol {
                if is_mapped {
                    let message = format!("the protocol is also set by {map} in [kafka]: leave one out");
                    return Err(self.error(span, "listener.protocol", message));
                }
                protocols.push(format!("{}:{protocol}", read.name));
            }
            if let Some((address, span)) = read.advertised {
                advertised.push(listener::with_port(&format!("{}://{address}", read.name)));
                advertised_place.get_or_insert_with(|| self.place(span, "listener.advertised"));
            }
        }
        let mut push = |name, text, place| {
            layer.typed.push(Assignment { setting: setting(name), scope: String::new(), text, place });
        };
        if let Some(place) = &place {
            push("listeners", bound.join(","), place.clone());
        }
        if let Some(place) = advertised_place {
            push("advertised.listeners", advertised.join(","), place);
        }
        let explicit = (!protocols.is_empty()).then(|| {
            protocols.insert(0, setting(map).default.unwrap_or_default().to_owned());
            protocols.join(",")
        });
        let base = explicit.as_deref().or(setting(map).default).unwrap_or_default();
        let text = listener::protocols_for(&listener::names(&bound.join(",")), base).or(explicit);
        if let (false, Some(text), Some(place)) = (is_mapped, text, place) {
            layer.typed.push(Assignment { setting: setting(map), scope: String::new(), text, place });
        }
        Ok(())
    }

    fn read_listener(&self, value: &Spanned<DeValue<'_>>) -> Result<NativeListener, Error> {
        let table = self.table("[listener]", value)?;
        let text = |key: &str| -> Result<Option<(String, Range<usize>)>, Error> {
            let Some(value) = table.get(key) else { return Ok(None) };
            match value.get_ref() {
                DeValue::String(text) => {
                    Ok(Some((text.to_string(), value.span())).filter(|(text, _)| !text.is_empty()))
                }
                _ => Err(self.error(value.span(), &format!("listener.{key}"), "write a text in quotes".into())),
            }
        };
        if let Some(key) = table.keys().find(|key| !LISTENER_KEYS.contains(&key.get_ref().as_ref())) {
            let message = unknown_name("key in [[listener]]", key.get_ref(), LISTENER_KEYS.into_iter());
            return Err(self.error(key.span(), "", message));
        }
        let Some((bind, span)) = text("bind")? else {
            let message = "bind is missing: set it to the HOST:PORT to listen on".into();
            return Err(self.error(value.span(), "listener", message));
        };
        let name = text("name")?.map_or_else(|| "PLAINTEXT".into(), |(name, _)| name);
        let bind = listener::without_name(&name, bind);
        if bind.contains(',') {
            let message = "bind takes one address: write a [[listener]] section with its own name for each".into();
            return Err(self.error(span, "listener.bind", message));
        }
        let advertised = text("advertised")?.map(|(address, span)| (listener::without_name(&name, address), span));
        Ok(NativeListener { name, protocol: text("protocol")?, bind, advertised, span })
    }
}

struct NativeListener {
    name: String,
    protocol: Option<(String, Range<usize>)>,
    bind: String,
    advertised: Option<(String, Range<usize>)>,
    span: Range<usize>,
}

/// The value in a line `KEY = VALUE`, if it is text without quotes, or nothing.
fn bare_value(line: &str) -> Option<&str> {
    let (_, value) = line.split_once('=')?;
    let value = value.split(" #").next().unwrap_or_default().trim();
    let is_bare = !value.starts_with(['"', '\'', '[', '{']);
    (is_bare && format!("x = {value}").parse::<toml::Table>().is_err()).then_some(value)
}

/// The full names that a key stands for. TOML reads `a.b = 1` as a table.
fn collect_names(prefix: &str, span: Range<usize>, value: &DeValue<'_>, into: &mut Vec<(String, Range<usize>)>) {
    match value {
        DeValue::Table(table) if !table.is_empty() => {
            for (key, value) in table {
                collect_names(&format!("{prefix}.{}", key.get_ref()), key.span(), value.get_ref(), into);
            }
        }
        _ => into.push((prefix.to_owned(), span)),
    }
}
