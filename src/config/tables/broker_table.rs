//! The broker's settings as data: parsing, DescribeConfigs and `docs/reference/configuration.md` follow this table.
//!
//! Invariants:
//! * names, types, defaults and allowed values are those of Apache Kafka 4.3 (`AbstractKafkaConfig.CONFIG_DEF`), as a running broker's
//!   DescribeConfigs shows them; a comment explains each exception;
//! * every setting of Kafka's is here once, apart from its internal ones: in `served.txt` or in `without_effect.txt`.

use super::rows::rows;
use super::setting::{Family, Setting, Update};
use std::sync::LazyLock;

/// The default of `queued.max.request.bytes`. Kafka's default is no limit.
pub(crate) const REQUEST_MEMORY_BYTES: u64 = 256 << 20;

static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| rows("broker"));

/// Settings that exist only at run time: the limits of throttled replication (`QuotaConfig.brokerQuotaConfigs`).
pub(crate) static THROTTLES: LazyLock<Vec<Setting>> = LazyLock::new(|| rows("run-time"));

/// All settings of the broker, sorted by name.
pub fn all() -> &'static [Setting] {
    &SETTINGS
}

/// The setting with this name.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.binary_search_by(|setting| setting.name.cmp(name)).ok().map(|index| &SETTINGS[index])
}

/// The setting with a name that the code uses.
pub(crate) fn setting(name: &str) -> &'static Setting {
    find(name).expect("the name is in the table")
}

/// A setting of a topic or a group. Its default is the value of the broker's setting `broker_name`, which also provides the type,
/// the allowed values and the documentation.
pub(crate) fn inherited(name: &'static str, broker_name: &'static str) -> Setting {
    Setting {
        name,
        default: None,
        update: Update::ClusterWide,
        broker_name: Some(broker_name),
        family: Family::Alone,
        ..setting(broker_name).clone()
    }
}
