//! The contract of a topic: the rules for its keys and values, which come from the subjects `TOPIC-key` and `TOPIC-value`.

use crate::tables::topic_table::TAKES_DEAD_LETTERS;
use std::collections::BTreeMap;

type Configs = BTreeMap<String, String>;

/// The settings `key.validation`, `value.validation` and `validation.action`, with those of Confluent and Redpanda.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contract {
    pub key: Checks,
    pub value: Checks,
    pub action: Action,
}

/// What is checked in a key or a value that is not null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checks {
    /// It must name a version of its subject.
    pub id: bool,
    /// It must match the version that it names, or else the latest one.
    pub content: bool,
}

/// What happens to a batch with a record that breaks the contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// It is stored, and the record is counted.
    Report,
    /// It is refused.
    Reject,
}

impl Checks {
    /// Whether anything is checked.
    pub fn are_any(self) -> bool {
        self.id || self.content
    }

    /// What a setting of Klamm has for `part`, which is `key` or `value`.
    fn own(configs: &Configs, part: &str) -> Checks {
        let listed = configs.get(&format!("{part}.validation"));
        let has = |check| listed.is_some_and(|list| list.split(',').any(|item| item.trim() == check));
        Checks { id: has("id"), content: has("content") }
    }

    fn all(configs: &Configs, part: &str) -> Checks {
        let own = Checks::own(configs, part);
        let of_others =
            [format!("confluent.{part}.schema.validation"), format!("redpanda.{part}.schema.id.validation")];
        Checks { id: own.id || of_others.iter().any(|name| is_true(configs, name)), ..own }
    }
}

impl Action {
    /// The value of `validation.action`.
    pub fn name(self) -> &'static str {
        match self {
            Action::Report => "report",
            Action::Reject => "reject",
        }
    }
}

impl Contract {
    pub const ACTION: &str = "validation.action";
    /// What a person must know before a topic refuses records.
    pub const TRAP: &str = "A refusal fails a whole batch. A kafka-python producer with default settings then stops for good, \
        without an exception from send or flush.";

    /// Reads the settings of a topic; `None` if nothing is checked.
    pub fn from_configs(configs: &Configs) -> Option<Contract> {
        configs.keys().find(|name| Contract::is_setting(name))?;
        let is_report = configs.get(Contract::ACTION).is_some_and(|action| action.trim() == Action::Report.name());
        let action = if is_report { Action::Report } else { Action::Reject };
        let contract = Contract { key: Checks::all(configs, "key"), value: Checks::all(configs, "value"), action };
        (contract.key.are_any() || contract.value.are_any()).then_some(contract)
    }

    /// Whether a setting of a topic belongs to its contract. Brokers without contracts do not know these.
    pub fn is_setting(name: &str) -> bool {
        name == Contract::ACTION || name.ends_with(".validation") || name.ends_with(".subject.name.strategy")
    }

    /// Checks the settings of a topic against each other.
    ///
    /// # Errors
    /// The contradiction, and the next step.
    pub fn check(configs: &Configs) -> Result<(), String> {
        if Contract::from_configs(configs).is_none() {
            return Ok(());
        }
        if is_true(configs, TAKES_DEAD_LETTERS) {
            return Err(format!(
                "A topic with {TAKES_DEAD_LETTERS}=true must take any record, so it can have no contract."
            ));
        }
        match ["key", "value"].into_iter().find(|part| Checks::own(configs, part).are_any()) {
            Some(part) if !configs.contains_key(Contract::ACTION) => Err(format!(
                "{part}.validation needs validation.action. Begin with report, which only counts bad records; reject refuses them."
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Whether it can refuse records that a topic with the contract `before` takes.
    pub fn refuses_more_than(self, before: Option<Contract>) -> bool {
        let Some(before) = before.filter(|before| before.action == Action::Reject) else {
            return self.action == Action::Reject;
        };
        let adds = |new: Checks, old: Checks| (new.id && !old.id) || (new.content && !old.content);
        self.action == Action::Reject && (adds(self.key, before.key) || adds(self.value, before.value))
    }

    /// Whether both check the same, whatever their actions.
    pub fn has_same_checks(self, other: Contract) -> bool {
        (self.key, self.value) == (other.key, other.value)
    }
}

fn is_true(configs: &Configs, name: &str) -> bool {
    configs.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(text: &str) -> Configs {
        text.split_whitespace().filter_map(|pair| pair.split_once('=')).map(|(a, b)| (a.into(), b.into())).collect()
    }

    #[test]
    fn the_settings_of_confluent_and_redpanda_check_ids_and_reject() {
        let id = Checks { id: true, content: false };
        let expected = Contract { key: id, value: id, action: Action::Reject };
        let given = configs("confluent.value.schema.validation=true redpanda.key.schema.id.validation=TRUE");
        assert_eq!((Contract::from_configs(&given), Contract::check(&given)), (Some(expected), Ok(())));
        assert_eq!(Contract::from_configs(&configs("confluent.value.schema.validation=false value.validation=")), None);
    }

    #[test]
    fn the_own_settings_need_an_action_and_no_dead_letters() {
        assert!(Contract::check(&configs("key.validation=id")).unwrap_err().contains("needs validation.action"));
        assert_eq!(Contract::check(&configs("key.validation=id validation.action=report")), Ok(()));
        let dead_letters = format!("confluent.value.schema.validation=true {TAKES_DEAD_LETTERS}=true");
        assert!(Contract::check(&configs(&dead_letters)).is_err());
    }

    #[test]
    fn only_a_new_check_or_action_refuses_more() {
        let read = |checks: &str, action: &str| {
            Contract::from_configs(&configs(&format!("value.validation={checks} validation.action={action}")))
        };
        for (before, after, expected) in [
            (None, read("id", "report"), false),
            (None, read("id", "reject"), true),
            (read("id", "report"), read("id", "reject"), true),
            (read("id", "reject"), read("id,content", "reject"), true),
            (read("id,content", "reject"), read("content", "reject"), false),
        ] {
            assert_eq!(after.unwrap().refuses_more_than(before), expected, "{before:?} to {after:?}");
        }
    }

    #[test]
    fn exactly_the_settings_of_contracts_are_recognized() {
        let settings = crate::TOPIC_SETTINGS.iter().filter(|setting| Contract::is_setting(setting.name));
        assert_eq!(settings.count(), 11);
    }
}
