//! Kafka's settings that have no effect in Klamm: the rows of `without_effect.txt`, which explains its format.
//!
//! Invariants: a row that does not parse fails a test, so parsing never fails in a broker.

use super::check::Check;
use super::setting::{Disposition, Setting, Update};
use super::value::Kind;

const TABLE: &str = include_str!("without_effect.txt");

/// The rows for one kind of resource: `broker`, `run-time`, `topic` or `group`.
pub(in crate::config) fn rows(resource: &str) -> Vec<Setting> {
    let mut rows = Vec::new();
    let mut heading = (Disposition::Ignored, "");
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(next) = parse_heading(line) {
            heading = next;
        } else if let Some((_, row)) = line.split_once(' ').filter(|(of, _)| *of == resource) {
            let setting =
                parse_row(row, heading).unwrap_or_else(|reason| panic!("without_effect.txt: {line}: {reason}"));
            rows.push(if resource == "broker" { setting } else { setting.updated(Update::ClusterWide) });
        }
    }
    rows
}

/// `DISPOSITION: REASON`.
fn parse_heading(line: &'static str) -> Option<(Disposition, &'static str)> {
    let (disposition, reason) = line.split_once(": ")?;
    let disposition = match disposition {
        "ignored" => Disposition::Ignored,
        "cluster" => Disposition::InCluster,
        "refused" => Disposition::Refused,
        _ => return None,
    };
    Some((disposition, reason))
}

/// `NAME TYPE DEFAULT [PROPERTY…]`.
fn parse_row(row: &'static str, (disposition, reason): (Disposition, &'static str)) -> Result<Setting, String> {
    let mut words = row.split_whitespace();
    let mut next = |what| words.next().ok_or_else(|| format!("the {what} is missing"));
    let (name, kind, default) = (next("name")?, next("type")?, next("default")?);
    let default = match default {
        "null" => None,
        "\"\"" => Some(""),
        text => Some(text),
    };
    let kind =
        Kind::ALL.into_iter().find(|known| known.name() == kind).ok_or_else(|| format!("{kind} is not a type"))?;
    let mut setting = Setting::new(name, kind, default, reason);
    setting.disposition = disposition;
    for word in words {
        setting = with_property(setting, word).ok_or_else(|| format!("{word} is not a property"))?;
    }
    Ok(setting)
}

fn with_property(setting: Setting, word: &'static str) -> Option<Setting> {
    let (property, value) = word.split_once('=').unwrap_or((word, ""));
    let texts = || value.split(',').collect::<Vec<_>>().leak();
    Some(match property {
        "values" => setting.checked(range(value)?),
        "one-of" => setting.checked(Check::OneOf(texts())),
        "one-of-any-case" => setting.checked(Check::OneOfAnyCase(texts())),
        "not-empty" => setting.checked(Check::NotEmpty),
        "replicas" => setting.checked(Check::ThrottledReplicas),
        "update" if value == "broker" => setting.updated(Update::PerBroker),
        "update" if value == "cluster" => setting.updated(Update::ClusterWide),
        "inherits" => setting.inheriting(value),
        "same-as" => setting.same_as(value),
        "removed" => setting.shown_when_set(),
        _ => return None,
    })
}

/// `LEAST..` or `LEAST..MOST`, both included.
fn range(text: &str) -> Option<Check> {
    let (least, most) = text.split_once("..")?;
    let least = least.parse().ok()?;
    Some(if most.is_empty() { Check::AtLeast(least) } else { Check::Between(least, most.parse().ok()?) })
}
