//! Checks a change of a listener's key store or trust store. Only the broker that has the listener can read the files.

use crate::config::listener_of_store;
use crate::kraft::controller::{ConfigOperation, OtherOverrides};
use crate::runtime::on_blocking_pool;
use crate::security::Tls;
use crate::server::api::NodeContext;
use std::collections::{BTreeMap, BTreeSet};

/// The listeners whose stores a change concerns.
pub(super) fn concerned(operations: &[(String, ConfigOperation)]) -> BTreeSet<String> {
    operations.iter().filter_map(|(name, _)| listener_of_store(name)).collect()
}

/// Checks that this broker can use the stores after a change of its settings.
pub(super) async fn check(
    context: &NodeContext,
    operations: &[(String, ConfigOperation)],
    others: OtherOverrides,
) -> Result<(), String> {
    let config = context.settings();
    let mut after = if others == OtherOverrides::Keep { config.dynamic().own.clone() } else { BTreeMap::new() };
    for (name, operation) in operations {
        match operation {
            ConfigOperation::Set(Some(text)) => after.insert(name.clone(), text.clone()),
            _ => after.remove(name),
        };
    }
    // A listener without such settings has the stores with which the broker started, or is gone.
    let set: BTreeSet<String> = after.keys().filter_map(|name| listener_of_store(name)).collect();
    for listener in concerned(operations).intersection(&set) {
        let tls = config.tls_with(listener, &after)?;
        if config.connects_with(listener) && Ok(&tls) != config.tls_with(listener, &BTreeMap::new()).as_ref() {
            return Err(format!(
                "this broker also connects to other nodes with the stores of {listener}: replace their files instead"
            ));
        }
        on_blocking_pool(move || Tls::load(tls)).await.map_err(|error| format!("listener {listener}: {error}"))?;
    }
    Ok(())
}
