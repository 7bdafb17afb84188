//! Warns before a record without a schema goes to a topic that has a subject. Consumers that expect a schema fail at such a record.

use crate::client::{Message, Settings};
use crate::input::encoding::{Encoders, RegistryOption};
use crate::printable;
use crate::tools::schema::{Part, Tagged, ask_briefly};
use std::sync::OnceLock;

pub(super) struct SubjectCheck<'a> {
    settings: &'a Settings,
    topic: &'a str,
    /// Whether keys and values have no encoder.
    is_plain: [bool; 2],
    /// The first record without a schema asks the registry about both subjects.
    exists: OnceLock<[bool; 2]>,
    warnings: [OnceLock<()>; 2],
}

impl<'a> SubjectCheck<'a> {
    pub(super) fn new(settings: &'a Settings, topic: &'a str, encoders: &Encoders) -> SubjectCheck<'a> {
        let is_plain = [Part::Key, Part::Value].map(|part| !encoders.encodes(part));
        SubjectCheck { settings, topic, is_plain, exists: OnceLock::new(), warnings: Default::default() }
    }

    pub(super) fn check(&self, message: &Message<'_>) {
        for (part, bytes, option) in
            [(Part::Key, message.key, "--key-schema"), (Part::Value, message.value, "--schema")]
        {
            let at = part as usize;
            let Some(bytes) = bytes.filter(|_| self.is_plain[at] && self.warnings[at].get().is_none()) else {
                continue;
            };
            let headers = message.headers.iter().map(|(name, value)| (name.as_bytes(), *value));
            if Tagged::find(part, bytes, headers).is_some() {
                continue;
            }
            self.warnings[at].get_or_init(|| {
                if self.exists.get_or_init(|| self.ask())[at] {
                    let subject = printable(part.subject(self.topic));
                    eprintln!(
                        "klamm: warning: the topic has the subject {subject}, so its consumers may fail at records without \
                         a schema; to encode them, add {option}"
                    );
                }
            });
        }
    }

    fn ask(&self) -> [bool; 2] {
        let (settings, subjects) =
            (self.settings.clone(), [Part::Key, Part::Value].map(|part| part.subject(self.topic)));
        let question = move || {
            let registry = RegistryOption::default().open_any(&settings).ok()??;
            Some(subjects.map(|subject| registry.has_subject(&subject)))
        };
        ask_briefly(question).flatten().unwrap_or_default()
    }
}
