//! The keys of a section `[mirror.NAME]`.

use crate::model::mirror::{MirrorConfig, Patterns};
use crate::tables::names::unknown_name;
use crate::tables::native_table::{Form, key};
use std::time::Duration;
use toml::de::DeValue;

const KEYS: [&str; 16] = [
    "brokers",
    "client",
    "client_file",
    "cluster_id",
    "fewer_replicas",
    "topics",
    "exclude_topics",
    "groups",
    "exclude_groups",
    "exclude_settings",
    "since",
    "retention",
    "rate",
    "interval",
    "acls",
    "quotas",
];
const NAME_BYTES_MAX: usize = 64;

/// Checks a section after all its keys were [`set`].
///
/// # Errors
/// What to write instead.
pub(super) fn check(mirror: &MirrorConfig) -> Result<(), String> {
    let is_plain = mirror.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if !is_plain || !(1..=NAME_BYTES_MAX).contains(&mirror.name.len()) {
        return Err(format!("the name of a mirror has 1 to {NAME_BYTES_MAX} letters, digits, hyphens or underscores"));
    }
    if mirror.client.is_empty() && mirror.client_file.is_none() {
        return Err("brokers is missing: set it to the HOST:PORT of the source".into());
    }
    Ok(())
}

/// Sets a key.
///
/// # Errors
/// What to write instead.
pub(super) fn set(mirror: &mut MirrorConfig, name: &str, value: &DeValue<'_>) -> Result<(), String> {
    let text = |form| key("mirror", "", form).string(value).map(Option::unwrap_or_default);
    let patterns = || Patterns::new(&list(value)?);
    // −1 means no limit.
    let limit = |form| match text(form)?.parse::<i64>() {
        Ok(-1) => Ok(None),
        Ok(number @ 1..) => Ok(Some(number.unsigned_abs())),
        _ => Err("write a value above 0, or -1 for no limit".to_owned()),
    };
    match name {
        "brokers" => mirror.set_client("bootstrap.servers", &list(value)?.join(",")),
        "client" if value.is_table() => set_client(mirror, "", value)?,
        "client" => return Err(format!("write it as a section [mirror.{}.client], or use client_file", mirror.name)),
        "client_file" => mirror.client_file = Some(text(Form::String)?.into()),
        "cluster_id" => mirror.cluster_id = Some(text(Form::String)?),
        "fewer_replicas" => mirror.accepts_fewer_replicas = text(Form::Truth)? == "true",
        "topics" => mirror.topics.included = patterns()?,
        "exclude_topics" => mirror.topics.excluded = patterns()?,
        "groups" => mirror.groups.included = patterns()?,
        "exclude_groups" => mirror.groups.excluded = patterns()?,
        "exclude_settings" => mirror.excluded_settings = patterns()?,
        "since" => mirror.since = limit(Form::Duration)?.map(Duration::from_millis),
        "retention" => mirror.retention_ms = Some(limit(Form::Duration)?.map_or(-1, u64::cast_signed)),
        "rate" => mirror.bytes_per_second_max = limit(Form::Size)?,
        "interval" => {
            let milliseconds = text(Form::Duration)?.parse().ok().filter(|time| (100..=30_000).contains(time));
            mirror.interval = Duration::from_millis(milliseconds.ok_or("write a time from \"100ms\" to \"30s\"")?);
        }
        "acls" => mirror.copies_acls = text(Form::Truth)? == "true",
        "quotas" => mirror.copies_quotas = text(Form::Truth)? == "true",
        _ => return Err(unknown_name(&format!("key in [mirror.{}]", mirror.name), name, KEYS.into_iter())),
    }
    Ok(())
}

/// The items of an array, or of a text with commas.
fn list(value: &DeValue<'_>) -> Result<Vec<String>, String> {
    let items = match value {
        DeValue::Array(items) => items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect(),
        other => other.as_str().map(|text| text.split(',').map(str::to_owned).collect()),
    };
    items.ok_or_else(|| "write a text in quotes, or a list such as [\"a\", \"b\"]".into())
}

/// TOML reads a name with dots and without quotes as nested tables.
fn set_client(mirror: &mut MirrorConfig, name: &str, value: &DeValue<'_>) -> Result<(), String> {
    let name = name.trim_start_matches('.');
    match value {
        DeValue::Table(table) => {
            for (key, value) in table {
                set_client(mirror, &format!("{name}.{}", key.get_ref()), value.get_ref())?;
            }
        }
        DeValue::String(text) => mirror.set_client(name, text),
        DeValue::Integer(number) => mirror.set_client(name, &number.to_string()),
        DeValue::Boolean(truth) => mirror.set_client(name, &truth.to_string()),
        DeValue::Float(_) | DeValue::Datetime(_) | DeValue::Array(_) => {
            return Err(format!("{name}: write a string, a whole number, true or false"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{BrokerConfig, Flags, MirrorConfig};

    fn parse(keys: &str) -> Result<MirrorConfig, String> {
        let config = BrokerConfig::parse("klamm.toml", &format!("[mirror.prod]\n{keys}"), &Flags::default());
        config.map(|mut config| config.mirrors.remove(0)).map_err(|error| error.to_string())
    }

    #[test]
    fn patterns_match_whole_names_and_never_internal_topics() {
        let mirror = parse("brokers = 'a'\ntopics = 'orders.*, _.*'\nexclude_topics = ['.*-x{1,2}']").unwrap();
        let names = ["orders", "orders-eu", "old-orders", "orders-xx", "_schemas", "__consumer_offsets"];
        assert_eq!(names.map(|name| mirror.selects_topic(name)), [true, true, false, false, true, false]);
    }

    #[test]
    fn client_settings_need_no_quotes_and_stay_out_of_debug_output() {
        let mirror = parse("[mirror.prod.client]\nsasl.password = 'hunter2'").unwrap();
        assert_eq!((mirror.client[0].0.as_str(), mirror.client[0].1.0.as_str()), ("sasl.password", "hunter2"));
        assert!(!format!("{mirror:?}").contains("hunter2"));
    }

    #[test]
    fn a_mistake_is_reported_with_a_hint() {
        for (keys, hint) in [
            ("", "brokers is missing"),
            ("brokers = 'a'\ntopic = 'x'", "topics"),
            ("brokers = 'a'\ntopics = '*'", "orders.*"),
            ("brokers = 'a'\nrate = 0", "above 0"),
            ("brokers = 'a'\nsince = 5", "unit is missing"),
        ] {
            let error = parse(keys).unwrap_err();
            assert!(error.contains(hint), "{error}");
        }
    }
}
