//! Reads the tables of settings, `served.txt` and `without_effect.txt`.
//!
//! A heading is `DISPOSITION: DOCUMENTATION`, continues in indented lines, and applies to the rows below it:
//! * `served`: they take effect;
//! * `cluster`: they take effect in a cluster; a single broker accepts them with a note;
//! * `ignored`: they are accepted with a note, as this is harmless;
//! * `refused`: only the default is accepted.
//!
//! A row is `RESOURCE NAME TYPE DEFAULT [PROPERTY…]`. The resource is `broker`, `topic`, `group`, `client-metrics`, or `run-time` for
//! broker settings that no file has. The default is `null` if there is none, and `""` if it is empty.
//!
//! | property | meaning |
//! |---|---|
//! | `values=LEAST..MOST` | the allowed numbers; `MOST` may be missing |
//! | `unset-or=LEAST..MOST` | −1, or one of these numbers |
//! | `one-of=A,B` | the allowed strings; `one-of-any-case` ignores case |
//! | `not-empty`, `positive-or-unlimited`, `replicas`, `first-offset` | the other variants of [`Check`] |
//! | `update=broker`, `update=cluster` | can change at run time for single brokers, or also for all; otherwise with a restart |
//! | `inherits=NAME` | the broker setting that provides the default for a topic or group |
//! | `or-else=NAME` | the setting that applies if this one is not set |
//! | `same-as=VALUE` | a value that describes what happens anyway, and needs no warning |
//! | `shown-when-set`, `internal` | DescribeConfigs shows it only if it is set, or never |
//!
//! Invariants: a row that does not parse fails a test, so parsing never fails in a broker.

use super::check::Check;
use super::setting::{Disposition, Family, Setting, Update, Visibility};
use super::value::Kind;
use std::sync::LazyLock;

const TABLES: [&str; 2] = [include_str!("served.txt"), include_str!("without_effect.txt")];

/// The first word and the rest of each heading and row.
static LINES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let lines = TABLES.into_iter().flat_map(str::lines).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').unwrap_or_else(|| panic!("{line}: neither a heading nor a row"))).collect()
});

/// The broker settings that stand for the same value.
const FAMILIES: [Family; 5] = [
    Family::Aliases(&["node.id", "broker.id"]),
    Family::Aliases(&["log.dirs", "log.dir"]),
    Family::Scaled(&[("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)]),
    Family::Scaled(&[("log.roll.ms", 1), ("log.roll.hours", 3_600_000)]),
    Family::Scaled(&[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", 3_600_000)]),
];

/// The settings of one kind of resource, sorted by name.
pub(crate) fn rows(resource: &str) -> Vec<Setting> {
    let mut rows = Vec::new();
    let mut disposition = Disposition::Ignored;
    let mut heading = Vec::new();
    for &(first_word, rest) in &*LINES {
        if let Some(next) = parse_disposition(first_word) {
            disposition = next;
            heading = vec![rest];
        } else if first_word.is_empty() {
            heading.push(rest.trim_start());
        } else if first_word == resource {
            let documentation = if let [line] = heading[..] { line } else { &*heading.join(" ").leak() };
            let mut setting = parse_row(rest, documentation).unwrap_or_else(|reason| panic!("{rest}: {reason}"));
            setting.disposition = disposition;
            if resource != "broker" {
                setting.update = Update::ClusterWide;
            }
            rows.push(setting);
        }
    }
    rows.sort_by_cached_key(|setting| setting.name);
    rows
}

fn parse_disposition(word: &str) -> Option<Disposition> {
    match word {
        "served:" => Some(Disposition::Served),
        "cluster:" => Some(Disposition::InCluster),
        "ignored:" => Some(Disposition::Ignored),
        "refused:" => Some(Disposition::Refused),
        _ => None,
    }
}

/// `NAME TYPE DEFAULT [PROPERTY…]`.
fn parse_row(row: &'static str, documentation: &'static str) -> Result<Setting, String> {
    let mut words = row.split_ascii_whitespace();
    let mut next = |what| words.next().ok_or_else(|| format!("the {what} is missing"));
    let name = next("name")?;
    let kind = next("type")?;
    let default = next("default")?;
    let default = match default {
        "null" => None,
        "\"\"" => Some(""),
        text => Some(text),
    };
    let kind =
        Kind::ALL.into_iter().find(|known| known.name() == kind).ok_or_else(|| format!("{kind} is not a type"))?;
    let mut setting = Setting::new(name, kind, default, documentation);
    setting.family = FAMILIES.into_iter().find(|family| family.contains(name)).unwrap_or(Family::Alone);
    for word in words {
        set_property(&mut setting, word).ok_or_else(|| format!("{word} is not a property"))?;
    }
    Ok(setting)
}

fn set_property(setting: &mut Setting, word: &'static str) -> Option<()> {
    let (property, value) = word.split_once('=').unwrap_or((word, ""));
    let strings = || value.split(',').collect::<Vec<_>>().leak();
    let (least, most) = value.split_once("..").unwrap_or_default();
    match property {
        "values" if most.is_empty() => setting.check = Check::AtLeast(least.parse().ok()?),
        "values" => setting.check = Check::Between(least.parse().ok()?, most.parse().ok()?),
        "unset-or" => setting.check = Check::BetweenOrUnset(least.parse().ok()?, most.parse().ok()?),
        "one-of" => setting.check = Check::OneOf(strings()),
        "one-of-any-case" => setting.check = Check::OneOfAnyCase(strings()),
        "not-empty" => setting.check = Check::NotEmpty,
        "positive-or-unlimited" => setting.check = Check::PositiveOrUnlimited,
        "replicas" => setting.check = Check::ThrottledReplicas,
        "first-offset" => setting.check = Check::FirstOffset,
        "update" if value == "broker" => setting.update = Update::PerBroker,
        "update" if value == "cluster" => setting.update = Update::ClusterWide,
        "inherits" => setting.broker_name = Some(value),
        "or-else" => setting.family = Family::OrElse(value),
        "same-as" => setting.same_as = Some(value),
        "shown-when-set" => setting.visibility = Visibility::WhenSet,
        "internal" => setting.visibility = Visibility::Internal,
        _ => return None,
    }
    Some(())
}
