//! The first controllers of a dynamic quorum, as `kafka-storage.sh format` and Bitnami's `KAFKA_INITIAL_CONTROLLERS` list them.
//!
//! Invariant: the directory IDs in the list are ignored. A script that formats a replaced disk must not give it the lost one's identity.

use super::assignment::Assignment;
use super::settings::Settings;
use crate::BrokerConfig;
use crate::error::{Error, Place, Warning};
use crate::model::voters::{self, VOTERS, parse_voters};
use crate::tables::broker_table::setting;
use crate::types::BrokerId;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

pub(super) const VARIABLE: &str = "KAFKA_INITIAL_CONTROLLERS";
pub(super) const FORMAT_VARIABLE: &str = "STORAGE_FORMAT_ARGS";

/// Parses items of the form `ID@HOST:PORT` or `ID@HOST:PORT:DIRECTORY`; `None` if one has another form or port 0, an ID is negative, or
/// an ID or an address is repeated.
pub fn parse(items: &[String]) -> Option<BTreeMap<BrokerId, String>> {
    let without_directory = |item: &String| {
        // An IPv6 address is in brackets.
        let host_end = item.rfind(']').unwrap_or(0);
        let port = host_end + item[host_end..].find(':')? + 1;
        let end = item[port..].find(':').map_or(item.len(), |length| port + length);
        item[port..end].trim().parse::<NonZeroU16>().ok().map(|_| item[..end].trim().to_owned())
    };
    let voters = parse_voters(&items.iter().map(without_directory).collect::<Option<Vec<_>>>()?).ok()?;
    let addresses: BTreeSet<String> = voters.values().map(|address| address.to_ascii_lowercase()).collect();
    (addresses.len() == items.len() && voters.keys().all(|id| id.0 >= 0)).then_some(voters)
}

/// Completes the settings with the value of the variable. The nodes in the list found the cluster as `controller.quorum.voters` do, and
/// the others look for it there. Settings that name the controllers take precedence.
///
/// # Errors
/// The list has another form.
pub(crate) fn apply(settings: Settings, list: &str) -> Result<Settings, Error> {
    apply_list(settings, list, Place::Variable(VARIABLE.into()))
}

/// Completes the settings with the options in `STORAGE_FORMAT_ARGS` that say who founds the cluster. Other options cause a warning.
///
/// # Errors
/// The list of controllers is missing or has another form, or the options contradict each other.
pub(super) fn apply_format_arguments(
    mut settings: Settings,
    arguments: &str,
    warnings: &mut Vec<Warning>,
) -> Result<Settings, Error> {
    let place = || Place::Variable(FORMAT_VARIABLE.into());
    let refuse = |message: &str| Error::At { place: place(), message: message.into() };
    let mut words = split_words(arguments).into_iter().peekable();
    let mut has_founders = false;
    while let Some(word) = words.next() {
        let (option, attached) = split_option(&word);
        let mut values: Vec<String> = attached.map(str::to_owned).into_iter().collect();
        values.extend(std::iter::from_fn(|| words.next_if(|word| !word.starts_with('-'))));
        match option {
            "--initial-controllers" | "-I" | "--standalone" | "-s" | "--no-initial-controllers" | "-N"
                if has_founders =>
            {
                return Err(refuse("use only one of --initial-controllers, --standalone and --no-initial-controllers"));
            }
            "--initial-controllers" | "-I" => {
                // A part of the list would found a smaller quorum, so blanks separate items too.
                let list = values.join(",");
                if list.trim_matches([',', ' ']).is_empty() {
                    return Err(refuse("--initial-controllers needs a list of controllers"));
                }
                settings = apply_list(settings, &list.replace(char::is_whitespace, ","), place())?;
            }
            "--standalone" | "-s" | "--no-initial-controllers" | "-N" if !values.is_empty() => {
                return Err(refuse(&format!("{option} takes no value")));
            }
            "--standalone" | "-s" => settings = found_alone(settings, place())?,
            "--no-initial-controllers" | "-N" => settings.only_joins |= settings.list(VOTERS).is_empty(),
            "--ignore-formatted" | "-g" => continue,
            _ => {
                // Values are not shown, because they may contain passwords.
                let shown = if option.starts_with('-') { option } else { "a word that is no option" };
                let message = format!("{shown} is ignored: run `klamm format` with it before the first start");
                warnings.push(Warning { place: place(), message });
                continue;
            }
        }
        has_founders = true;
    }
    Ok(settings)
}

/// Splits a text at whitespace outside of quotes, and removes the quotes.
fn split_words(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for character in text.chars() {
        match (quote, character) {
            (None, '"' | '\'') => quote = Some(character),
            (Some(opened), _) if opened == character => quote = None,
            (None, _) if character.is_whitespace() => words.push(String::new()),
            _ => words.last_mut().expect("there is a word").push(character),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Splits `--name=VALUE`, `-n=VALUE` and `-nVALUE`. A word in quotes may also have a blank between the two.
fn split_option(word: &str) -> (&str, Option<&str>) {
    let is_separator = |character: char| character == '=' || character.is_whitespace();
    let end =
        if word.starts_with("--") { word.find(is_separator) } else { word.char_indices().nth(2).map(|(at, _)| at) };
    end.map_or((word, None), |end| (&word[..end], Some(word[end..].trim_start_matches(is_separator))))
}

/// Makes this node the only initial voter, at the address that its controller advertises or listens on.
fn found_alone(settings: Settings, place: Place) -> Result<Settings, Error> {
    let settings = settings.with_both_node_ids()?;
    let is_controller = settings.list("process.roles").iter().any(|role| role == "controller");
    let names = settings.list("controller.listener.names");
    let address_in = |setting: &str| {
        settings.string(setting)?.split(',').find_map(|item| {
            let (name, address) = item.trim().split_once("://")?;
            names.first()?.eq_ignore_ascii_case(name).then(|| address.to_owned())
        })
    };
    let own = address_in("advertised.listeners").or_else(|| address_in("listeners")).filter(|_| is_controller);
    let Some(own) = own else { return Ok(settings) };
    let list = format!("{}@{own}", voters::node_id(&settings));
    apply_list(settings, &list, place)
}

fn apply_list(mut settings: Settings, list: &str, place: Place) -> Result<Settings, Error> {
    let items: Vec<String> =
        list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect();
    if items.is_empty() || !settings.list(VOTERS).is_empty() {
        return Ok(settings);
    }
    let Some(controllers) = parse(&items) else {
        return Err(Error::At {
            place,
            message: "write each controller as ID@HOST:PORT:DIRECTORY, with an ID and an address of its own".into(),
        });
    };
    settings = settings.with_both_node_ids()?;
    let bootstrap = "controller.quorum.bootstrap.servers";
    settings.only_joins = !controllers.contains_key(&voters::node_id(&settings));
    settings.is_only_founder = !settings.only_joins && controllers.len() == 1;
    let (name, items): (_, Vec<String>) = if !settings.only_joins {
        (VOTERS, controllers.iter().map(|(id, address)| format!("{id}@{address}")).collect())
    } else if settings.list(bootstrap).is_empty() {
        (bootstrap, controllers.into_values().collect())
    } else {
        return Ok(settings);
    };
    settings.set(name, Some(Assignment { setting: setting(name), scope: String::new(), text: items.join(","), place }));
    Ok(settings)
}

impl BrokerConfig {
    /// This configuration for a node that was formatted with `--no-initial-controllers`. A static quorum is not affected.
    ///
    /// # Errors
    /// The node cannot join a cluster with these settings.
    pub fn only_joining(self) -> Result<BrokerConfig, Error> {
        if self.settings.only_joins || !self.settings.list(VOTERS).is_empty() {
            return Ok(self);
        }
        let mut settings = self.settings.clone();
        let earlier_warnings = BrokerConfig::resolve(settings.clone(), self.native())?.warnings;
        settings.only_joins = true;
        let mut joining = BrokerConfig::resolve(settings, self.native())?;
        joining.warnings.extend(self.warnings.into_iter().filter(|warning| !earlier_warnings.contains(warning)));
        Ok(BrokerConfig {
            cluster_id: self.cluster_id,
            proposed_cluster_id: self.proposed_cluster_id,
            boot_id: self.boot_id,
            ..joining
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::environment;
    use crate::{BrokerConfig, Error, Flags};

    fn load(id: &str, roles: &str, list: &str) -> Result<BrokerConfig, Error> {
        let variables = [("KAFKA_NODE_ID", id), ("KAFKA_PROCESS_ROLES", roles), ("KAFKA_INITIAL_CONTROLLERS", list)];
        BrokerConfig::load_in(&environment(&variables), None, &Flags::default())
    }

    #[test]
    fn listed_nodes_are_voters_and_the_others_find_them() {
        let list = "0@a:9093:bPzyN2dkQoKkUpa9xLVzTg, 1@[::1]:9093:dir,2@c:9093";
        let addresses = ["a:9093", "[::1]:9093", "c:9093"];
        let voter = load("0", "controller,broker", list).unwrap();
        assert_eq!(voter.controller.unwrap().voters.into_values().collect::<Vec<_>>(), addresses);
        assert_eq!(load("3", "broker", list).unwrap().cluster.unwrap().controllers, addresses);
        assert!(load("0", "controller,broker", "").unwrap().warnings.is_empty());
        let refused = load("0", "controller,broker", "0@a:dir").unwrap_err().to_string();
        assert!(refused.starts_with("KAFKA_INITIAL_CONTROLLERS: write each"), "{refused}");
    }

    #[test]
    fn storage_format_args_say_who_founds_the_cluster() {
        let load = |arguments: &str| {
            let variables = [
                ("KAFKA_PROCESS_ROLES", "broker,controller"),
                ("KAFKA_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
                ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://a:9092,CONTROLLER://a:9093"),
                ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
                ("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "b:9093"),
                ("STORAGE_FORMAT_ARGS", arguments),
            ];
            BrokerConfig::load_in(&environment(&variables), None, &Flags::default())
        };
        let voters = |arguments| load(arguments).unwrap().controller.unwrap().voters.into_values().collect::<Vec<_>>();
        assert_eq!(voters("--initial-controllers 1@a:9093:dir,2@b:9093:dir"), ["a:9093", "b:9093"]);
        assert_eq!(voters("-g --initial-controllers='1@a:9093:dir,2@b:9093:dir'"), ["a:9093", "b:9093"]);
        assert_eq!(voters("--standalone"), ["a:9093"]);
        assert_eq!(load("--no-initial-controllers").unwrap().controller.unwrap().bootstrap, ["b:9093"]);
        for list in [
            "-I \"1@a:9093:d, 2@b:9093:d\"",
            "-I 1@a:9093 2@b:9093 -g",
            "-I1@a:9093,\n2@b:9093",
            "'-I 1@a:9093 2@b:9093'",
        ] {
            assert_eq!(voters(list), ["a:9093", "b:9093"], "{list}");
        }
        for wrong in ["--initial-controllers", "-I ''", "--standalone=false", "-N -s", "-s -I 1@a:9093,2@b:9093"] {
            assert!(load(wrong).unwrap_err().to_string().starts_with("STORAGE_FORMAT_ARGS: "), "{wrong}");
        }
        let warnings =
            format!("{:?}", load("--add-scram 'SCRAM-SHA-256=[name=a,password=a --sesame]'").unwrap().warnings);
        assert!(warnings.contains("--add-scram is ignored") && !warnings.contains("sesame"), "{warnings}");
    }

    #[test]
    fn a_controller_that_is_not_initial_joins_at_a_single_address() {
        let load = |more: (&str, &str)| {
            let variables = [
                ("KAFKA_PROCESS_ROLES", "broker,controller"),
                ("KAFKA_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
                ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
                ("KAFKA_UNKNOWN", ""),
                more,
            ];
            BrokerConfig::load_in(&environment(&variables), None, &Flags::default()).unwrap()
        };
        let unformatted = load(("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "a:9093"));
        assert!(unformatted.controller.as_ref().unwrap().bootstrap.is_empty());
        for config in [unformatted.only_joining().unwrap(), load(("KAFKA_INITIAL_CONTROLLERS", "0@a:9093:dir"))] {
            let warns = |part: &str| config.warnings.iter().any(|warning| warning.message.contains(part));
            assert!(warns("unknown setting") && !warns("no broker can join"), "{:?}", config.warnings);
            let controller = config.controller.unwrap();
            assert!(controller.bootstrap == ["a:9093"] && !controller.joins_as_voter);
        }
    }
}
