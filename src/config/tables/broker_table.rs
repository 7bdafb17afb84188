//! The broker's settings as data: parsing, DescribeConfigs and `docs/reference/configuration.md` follow this table.
//!
//! Invariants:
//! * names, types, defaults and allowed values are those of Apache Kafka 4.3 (`AbstractKafkaConfig.CONFIG_DEF`), as a running broker's
//!   DescribeConfigs shows them; a comment explains each exception;
//! * every setting of Kafka's is here once, apart from its internal ones: those that take effect in the files of this directory, the
//!   others in `without_effect.txt`.

mod authorizer;
mod cleaner;
mod groups;
mod logs;
mod network;
mod node;
mod security;
mod share_groups;
mod tls;

use super::setting::{Family, Setting};
use super::without_effect;
use std::sync::LazyLock;

/// The default of `queued.max.request.bytes`. Kafka's default is no limit.
pub(in crate::config) const REQUEST_MEMORY_BYTES: u64 = 256 << 20;

static SERVED: &[&[Setting]] = &[
    authorizer::SETTINGS,
    cleaner::SETTINGS,
    groups::SETTINGS,
    logs::SETTINGS,
    network::SETTINGS,
    node::SETTINGS,
    security::SETTINGS,
    share_groups::SETTINGS,
    tls::SETTINGS,
];

static WITHOUT_EFFECT: LazyLock<Vec<Setting>> = LazyLock::new(|| without_effect::rows("broker"));

static ALL: LazyLock<Vec<&'static Setting>> = LazyLock::new(|| {
    let mut all: Vec<&Setting> = SERVED.iter().copied().flatten().chain(WITHOUT_EFFECT.iter()).collect();
    all.sort_by_key(|setting| setting.name);
    all
});

/// Settings that exist only at run time: the limits of throttled replication (`QuotaConfig.brokerQuotaConfigs`).
pub(in crate::config) static THROTTLES: LazyLock<Vec<Setting>> = LazyLock::new(|| without_effect::rows("run-time"));

/// All settings of the broker, sorted by name.
pub fn all() -> &'static [&'static Setting] {
    &ALL
}

/// The setting with this name.
pub(in crate::config) fn find(name: &str) -> Option<&'static Setting> {
    ALL.binary_search_by(|setting| setting.name.cmp(name)).ok().map(|index| ALL[index])
}

/// The setting with a name that the code uses.
pub(in crate::config) fn setting(name: &str) -> &'static Setting {
    find(name).expect("the name is in the table")
}

/// A setting of a topic or a group. Its default is the value of the broker's setting `broker_name`, which also provides the type,
/// the allowed values and the documentation.
pub(in crate::config) fn inherited(name: &'static str, broker_name: &'static str) -> Setting {
    let mut inherited = setting(broker_name).clone();
    inherited.name = name;
    inherited.default = None;
    inherited.family = Family::Alone;
    inherited.inheriting(broker_name)
}
