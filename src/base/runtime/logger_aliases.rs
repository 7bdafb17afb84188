//! The names that modules had in earlier versions, as aliases in log filters.
//!
//! Invariants:
//! * a former name selects the lines that it selected then, even if a larger module has that name today;
//! * directives are translated when a filter is built, so a log statement costs nothing more.
//!
//! When a module with log statements moves, add it to one of the two tables.

use std::sync::LazyLock;

/// Modules with their former and their current path. Submodules follow, unless they are listed. A module with the same path twice has
/// gained submodules, which its name does not select.
const RENAMED: &[(&str, &str)] = &[
    ("admin", "http"),
    ("adoption", "kraft::migration"),
    ("balance", "tools::balance"),
    ("broker::controller_addresses", "broker::controllers::addresses"),
    ("broker::controller_identity", "broker::controllers::identity"),
    ("broker::housekeeping", "partition::maintenance::tasks"),
    ("controller", "kraft::controller"),
    ("coordinator::classic_group", "coordinator::group::classic"),
    ("coordinator::consumer_group", "coordinator::group::consumer"),
    ("coordinator::consumer_group_requests", "coordinator::group::consumer_requests"),
    ("coordinator::journal", "coordinator::runtime::shard_log"),
    ("coordinator::share_group", "coordinator::group::share"),
    ("coordinator::share_group_requests", "coordinator::group::share_requests"),
    ("coordinator::share_state", "coordinator::share"),
    ("filter", "tools::filter"),
    ("handlers", "server::api"),
    ("handlers::produce::append_speed", "server::context::append_speed"),
    ("kraft", "kraft::membership"),
    ("metrics", "runtime::metrics"),
    ("quorum", "kraft::quorum"),
    ("redrive", "tools::redrive"),
    ("replication::links::probe", "kraft::liveness::prober::probe"),
    ("runtime", "runtime"),
    ("schema", "tools::schema"),
    ("server", "server"),
    ("share", "share_partition"),
    ("share::share_partition", "share_partition::partition"),
    ("storage::metadata_position", "storage::metadata_log::position"),
    ("storage::partition_folder", "storage::directory::partition_directory"),
];

/// Modules with log statements that have kept their name in another directory: the former parent, the current one, and the names.
const REGROUPED: &[(&str, &str, &[&str])] = &[
    ("broker", "broker::membership", &["bootstrap_address", "cluster_warnings"]),
    ("broker", "broker::controllers", &["cluster_controller", "takeover"]),
    ("broker", "broker", &["membership"]),
    ("coordinator", "coordinator::group", &["expiry"]),
    ("coordinator", "coordinator", &["runtime"]),
    ("handlers", "server::api::configs", &["alter_configs"]),
    ("handlers", "server::api::topics", &["create_partitions", "create_topics", "delete_topics", "metadata"]),
    ("handlers", "server::api::records", &["delete_records", "fetch", "produce"]),
    ("handlers", "server::api::groups", &["find_coordinator"]),
    ("handlers", "server::api::cluster", &["hand_over", "metadata_log"]),
    ("handlers", "server::api::transactions", &["list_transactions"]),
    ("handlers", "server::api::security", &["scram_credentials"]),
    ("handlers", "server::api", &["transactions"]),
    ("partition", "partition::maintenance", &["compaction", "compaction_state", "flushes"]),
    ("partition", "partition::replicas", &["follower", "leader", "old_metadata", "truncation"]),
    ("partition", "partition", &["maintenance"]),
    ("quorum", "kraft::quorum::peers", &["discovery", "namesakes", "network", "requests"]),
    ("quorum", "kraft::quorum::store", &["files", "json_log", "log_store", "state_machine"]),
    ("storage", "storage::log", &["appender", "epochs", "retention", "sync"]),
    ("storage", "storage::directory", &["boot", "checkpoint_files", "disk_reserve", "startup_reserve"]),
    ("storage", "storage", &["directory", "log", "metadata_log"]),
    ("storage", "storage::segment", &["index_files", "segment_index", "writer"]),
    ("storage", "storage::metadata_log", &["restore_mark"]),
];

/// The two targets of a module.
struct Alias {
    former: String,
    current: String,
}

static ALIASES: LazyLock<Vec<Alias>> = LazyLock::new(|| {
    let alias = |former: &str, current: &str| Alias {
        former: format!("klamm::{former}"),
        current: format!("klamm::{current}"),
    };
    let mut aliases: Vec<Alias> = RENAMED.iter().map(|(former, current)| alias(former, current)).collect();
    for (former, current, names) in REGROUPED {
        aliases.extend(names.iter().map(|name| alias(&format!("{former}::{name}"), &format!("{current}::{name}"))));
    }
    aliases
});

/// One directive of a filter: `target[selector]=level`.
struct Directive<'a> {
    target: &'a str,
    /// The condition on spans and fields with its brackets, or nothing.
    selector: &'a str,
    level: &'a str,
}

impl<'a> Directive<'a> {
    fn parse(text: &'a str) -> Directive<'a> {
        let (head, level) = match text.rsplit_once('=') {
            Some((head, level)) if !level.contains(']') => (head, level),
            _ if text.parse::<tracing::level_filters::LevelFilter>().is_ok() => ("", text),
            _ => (text, "trace"),
        };
        let (target, selector) = head.split_at(head.find('[').unwrap_or(head.len()));
        Directive { target, selector, level }
    }

    /// Like the filter, this compares the beginning of the text, not whole names.
    fn selects(&self, module: &Alias) -> bool {
        let name = if is_former(self.target) { &module.former } else { &module.current };
        name.starts_with(self.target)
    }
}

fn is_former(target: &str) -> bool {
    ALIASES.iter().any(|alias| alias.former.starts_with(target))
}

/// The target for one that is in a module with an alias.
fn moved(target: &str) -> Option<String> {
    let candidates = ALIASES.iter().filter_map(|alias| Some((alias, target.strip_prefix(&alias.former)?)));
    let within = candidates.filter(|(_, rest)| rest.is_empty() || rest.starts_with("::"));
    within.min_by_key(|(_, rest)| rest.len()).map(|(alias, rest)| format!("{}{rest}", alias.current))
}

/// The current name of a logger, which may be given by either name.
pub(super) fn current_name(target: &str) -> String {
    moved(target).filter(|_| is_former(target)).unwrap_or_else(|| target.to_owned())
}

/// Adds the directives that give former names their effect. Of two directives with the same target, the filter uses the last.
pub(super) fn translate(text: &str) -> String {
    // The tables have one former name for each module, and this one has had two.
    let text = &text.replace("coordinator::runtime::journal", "coordinator::runtime::shard_log");
    let directives: Vec<Directive> = text.split(',').filter(|item| !item.is_empty()).map(Directive::parse).collect();
    if !directives.iter().any(|directive| directive.target.starts_with("klamm::")) {
        return text.to_owned();
    }
    let mut translated = text.to_owned();
    for Directive { target, selector, level } in &directives {
        if let Some(target) = moved(target) {
            translated += &format!(",{target}{selector}={level}");
        }
    }
    for module in ALIASES.iter() {
        let (plain, conditional): (Vec<_>, Vec<_>) = directives
            .iter()
            .filter(|directive| directive.selects(module))
            .partition(|directive| directive.selector.is_empty());
        let closest = plain.into_iter().max_by_key(|directive| current_name(directive.target).len());
        translated += &format!(",{}={}", module.current, closest.map_or("off", |directive| directive.level));
        for Directive { selector, level, .. } in conditional {
            translated += &format!(",{}{selector}={level}", module.current);
        }
    }
    translated
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_test_kit::source::top_modules;
    use tracing::Level;
    use tracing_subscriber::EnvFilter;
    use tracing_subscriber::filter::Targets;

    fn filter(directives: &str) -> Targets {
        translate(directives).parse().unwrap()
    }

    #[test]
    fn each_former_name_selects_the_same_modules_as_before() {
        for named in ALIASES.iter() {
            let directives = format!("info,klamm::storage=warn,{}=debug", named.former);
            let before: Targets = directives.parse().unwrap();
            let now = filter(&directives);
            for module in ALIASES.iter() {
                for level in [Level::INFO, Level::DEBUG] {
                    let expected = before.would_enable(&module.former, &level);
                    assert_eq!(now.would_enable(&module.current, &level), expected, "{directives}: {}", module.former);
                }
            }
        }
    }

    #[test]
    fn submodules_and_current_names_are_selected() {
        for (name, module, is_selected) in [
            ("handlers::produce::run", "server::api::records::produce::run", true),
            ("handlers::produce::run", "server::api::records::produce::append", false),
            ("handlers::create", "server::api::topics::create_topics", true),
            ("admin::console::topics", "http::console::topics::changes", true),
            ("storage::recovery", "storage::recovery::finish", true),
            ("kraft", "kraft::membership::lifecycle", true),
            ("kraft", "kraft::quorum::node", false),
            ("server", "server::api::call", false),
            ("server::api", "server::api::topics::metadata", true),
            ("kraft::quorum", "kraft::quorum::store::files", true),
            ("kraft::quorum", "kraft::membership", false),
            ("http", "http::listener", true),
        ] {
            let filter = filter(&format!("info,klamm::{name}=debug"));
            assert_eq!(
                filter.would_enable(&format!("klamm::{module}"), &Level::DEBUG),
                is_selected,
                "{name}: {module}"
            );
        }
    }

    #[test]
    fn a_condition_on_fields_follows_its_module() {
        let translated = translate("info,klamm::handlers[{topic=orders}]=debug");
        assert!(translated.contains(",klamm::server::api::topics::metadata[{topic=orders}]=debug"));
        EnvFilter::try_new(translated).unwrap();
    }

    #[test]
    fn each_alias_leads_to_a_module() {
        for alias in ALIASES.iter() {
            let mut names = alias.current.split("::").skip(1);
            let mut path = top_modules()[names.next().unwrap()].clone();
            path.extend(names);
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{} has moved", alias.current);
        }
    }
}
