//! A mirror in the configuration: its source cluster, and what it copies from there.

use super::listeners::password::Password;
use regex::RegexSet;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// A section `[mirror.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorConfig {
    /// The name in commands, and in the metadata of its topics.
    pub name: String,
    /// A properties file with the settings of the client for the source.
    pub client_file: Option<PathBuf>,
    /// Further settings of that client, which take precedence.
    pub client: Vec<(String, Password)>,
    /// The id that the source must have. `None`: that of the first contact.
    pub cluster_id: Option<String>,
    /// Whether a copy may have fewer replicas than its original.
    pub accepts_fewer_replicas: bool,
    /// The topics to copy.
    pub topics: Selection,
    /// The groups whose offsets are copied.
    pub groups: Selection,
    /// The topic settings that are not copied.
    pub excluded_settings: Patterns,
    /// The age of the oldest records that a new topic gets. `None`: all records.
    pub since: Option<Duration>,
    /// The minimum retention in milliseconds; −1 for no limit. `None`: the log start follows the source's.
    pub retention_ms: Option<i64>,
    /// The limit for each broker.
    pub bytes_per_second_max: Option<u64>,
    /// The pause between two comparisons of topics, settings and offsets.
    pub interval: Duration,
    /// Whether ACLs are copied.
    pub copies_acls: bool,
    /// Whether client quotas are copied.
    pub copies_quotas: bool,
}

/// The names that match one list of patterns, and not another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The names to copy.
    pub included: Patterns,
    /// The exceptions.
    pub excluded: Patterns,
}

/// Regular expressions for whole names.
#[derive(Clone, Debug, Default)]
pub struct Patterns(RegexSet);

impl MirrorConfig {
    /// A mirror of all topics and groups, without an address yet.
    pub fn new(name: &str) -> MirrorConfig {
        let included = Patterns::new(&[".*"]).expect("the expression is valid");
        let all = Selection { included, excluded: Patterns::default() };
        MirrorConfig {
            name: name.to_owned(),
            client_file: None,
            client: Vec::new(),
            cluster_id: None,
            accepts_fewer_replicas: false,
            topics: all.clone(),
            groups: all,
            excluded_settings: Patterns::default(),
            since: None,
            retention_ms: None,
            bytes_per_second_max: None,
            interval: Duration::from_secs(2),
            copies_acls: false,
            copies_quotas: false,
        }
    }

    /// Adds a setting of the client.
    pub fn set_client(&mut self, name: &str, value: &str) {
        self.client.push((name.to_owned(), Password(value.to_owned())));
    }

    /// A checksum of the keys that must be equal on all brokers.
    pub fn checksum(&self) -> u32 {
        let lists = [
            &self.topics.included,
            &self.topics.excluded,
            &self.groups.included,
            &self.groups.excluded,
            &self.excluded_settings,
        ];
        let keys =
            (lists.map(|list| list.0.patterns()), self.since, self.retention_ms, self.copies_acls, self.copies_quotas);
        // Earlier releases lack these, and must get the same checksum without them.
        let cluster_id = self.cluster_id.as_deref().unwrap_or_default();
        let replicas = if self.accepts_fewer_replicas { " fewer" } else { "" };
        crc32c::crc32c(format!("{keys:?}{cluster_id}{replicas}").as_bytes())
    }

    /// Whether a topic is copied. Names that start with two underscores belong to brokers and managed services.
    pub fn selects_topic(&self, name: &str) -> bool {
        !name.starts_with("__") && self.topics.contains(name)
    }
}

impl Selection {
    /// Whether the name is selected.
    pub fn contains(&self, name: &str) -> bool {
        self.included.matches(name) && !self.excluded.matches(name)
    }
}

impl Patterns {
    /// Compiles expressions.
    ///
    /// # Errors
    /// What to write instead.
    pub fn new(expressions: &[impl AsRef<str>]) -> Result<Patterns, String> {
        let expressions = || expressions.iter().map(|expression| expression.as_ref().trim());
        if let Some(invalid) = expressions().find(|expression| regex_syntax::parse(expression).is_err()) {
            return Err(format!(
                "'{invalid}' is not a regular expression: write a name, or a pattern such as orders.*"
            ));
        }
        let whole = expressions().map(|expression| format!("^(?s:{expression})$"));
        RegexSet::new(whole).map(Patterns).map_err(|_| "the patterns are too large: write fewer or simpler ones".into())
    }

    /// The expressions, as they were written, that match none of these names.
    pub fn unmatched<'a>(&self, names: impl Iterator<Item = &'a str>) -> Vec<&str> {
        let matched: BTreeSet<usize> = names.flat_map(|name| self.0.matches(name)).collect();
        let others = self.0.patterns().iter().enumerate().filter(|(at, _)| !matched.contains(at));
        others.filter_map(|(_, whole)| whole.strip_prefix("^(?s:")?.strip_suffix(")$")).collect()
    }

    /// Whether one of them matches the name.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

impl PartialEq for Patterns {
    fn eq(&self, other: &Patterns) -> bool {
        self.0.patterns() == other.0.patterns()
    }
}

impl Eq for Patterns {}
