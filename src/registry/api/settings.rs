//! `/config` and `/mode`, of a subject, a context or the whole registry.

use super::{Call, Decision, Right};
use crate::Error;
use crate::records::{Key, Setting};
use crate::subject::Subject;
use serde_json::{Map, Value, json};

/// The levels of compatibility.
pub const LEVELS: [&str; 7] =
    ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];
const POLICIES: [&str; 2] = ["STRICT", "LENIENT"];
/// They would add rules or metadata to new schemas.
const UNSUPPORTED: [&str; 4] = ["defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"];
/// Clients send them unasked.
const IGNORED: [&str; 3] = ["validateFields", "validateRules", "aliasForDeks"];

impl Call<'_> {
    pub(super) fn settings(&self, kind: Setting, scope: &Subject) -> Result<Decision, Error> {
        let is_of_subject = !scope.name.is_empty();
        let own = self.state.own_settings(kind, scope);
        let present = Value::from(self.state.settings(kind, scope));
        if self.request.method == "GET" {
            if is_of_subject {
                self.authorize(Right::Describe, scope)?;
            }
            return match kind {
                _ if !is_of_subject || own.is_some() || self.flag("defaultToGlobal") => Ok(present.into()),
                Setting::Config => Err(Error::NoLevel(scope.to_string())),
                Setting::Mode => Err(Error::NoMode(scope.to_string())),
            };
        }
        self.authorize(Right::Alter, scope)?;
        scope.check()?;
        if kind == Setting::Config {
            self.writable_mode(scope)?;
        }
        let key = Key::Setting(kind, scope.clone());
        match (self.request.method, kind) {
            ("DELETE", _) if own.is_some() => Ok(Decision { records: self.state.tombstones(&key), ..present.into() }),
            ("DELETE", _) if is_of_subject => Err(Error::NoSubject(scope.to_string())),
            ("DELETE", _) => Ok(present.into()),
            ("PUT", Setting::Config) => {
                let changes = self.config_changes()?;
                let mut fields = own.cloned().unwrap_or_default();
                fields.extend(changes.clone());
                if let Some(level) = fields.remove("compatibility") {
                    fields.insert("compatibilityLevel".into(), level);
                }
                Ok(Decision { records: vec![key.with(&fields)], ..Value::from(changes).into() })
            }
            ("PUT", Setting::Mode) => {
                let mode = json!({"mode": choose(&self.body::<Value>()?["mode"], &MODES).ok_or(Error::InvalidMode)?});
                let begins_import = mode["mode"] == "IMPORT" && present["mode"] != "IMPORT";
                if begins_import && !self.flag("force") && self.state.within(scope).any(|one| !one.value.deleted) {
                    return Err(Error::NotPermitted(
                        "Cannot import where schemas exist. Delete them, or add force=true".into(),
                    ));
                }
                Ok(Decision { records: vec![key.with(&mode)], ..mode.into() })
            }
            _ => Err(Error::NoRoute),
        }
    }

    /// The mode of a subject, unless it forbids changes.
    pub(super) fn writable_mode(&self, subject: &Subject) -> Result<Value, Error> {
        let mode = self.state.settings(Setting::Mode, subject)["mode"].take();
        if mode == "READWRITE" || mode == "IMPORT" {
            return Ok(mode);
        }
        Err(Error::NotPermitted(format!(
            "Subject {subject} is in read-only mode. Change that with `klamm schema mode`, or PUT /mode"
        )))
    }

    fn config_changes(&self) -> Result<Map<String, Value>, Error> {
        let mut changes: Map<String, Value> = self.body()?;
        changes.retain(|_, value| !value.is_null());
        // Some clients send back what they have read.
        if let Some(level) = changes.remove("compatibilityLevel") {
            changes.entry("compatibility").or_insert(level);
        }
        for (name, value) in &mut changes {
            let invalid = |expected| Error::BadRequest(format!("{name} {expected}"));
            match name.as_str() {
                "compatibility" => *value = choose(value, &LEVELS).ok_or(Error::InvalidLevel)?,
                "compatibilityPolicy" => {
                    *value = choose(value, &POLICIES).ok_or(invalid("must be STRICT or LENIENT"))?
                }
                "normalize" if !value.is_boolean() => return Err(invalid("must be true or false")),
                "alias" | "compatibilityGroup" if !value.is_string() => return Err(invalid("must be a string")),
                name if UNSUPPORTED.contains(&name) => {
                    return Err(invalid("is not supported. Send it with each schema"));
                }
                "normalize" | "alias" | "compatibilityGroup" | "validateNewSchemas" => {}
                name if IGNORED.contains(&name) => {}
                _ => return Err(invalid("is unknown. The level is called compatibility")),
            }
        }
        Ok(changes)
    }
}

fn choose(given: &Value, allowed: &[&str]) -> Option<Value> {
    allowed.iter().find(|one| given.as_str().is_some_and(|given| one.eq_ignore_ascii_case(given))).map(|one| json!(one))
}
