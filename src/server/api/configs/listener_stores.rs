//! Checks a change of a listener's key store or trust store. Only the broker that has the listener can read the files.

use crate::api::NodeContext;
use crate::config::listener_of_store;
use crate::kraft::controller::{ConfigOperation, OtherOverrides};
use crate::runtime::on_blocking_pool;
use crate::security::{StoreKind, Tls};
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
            ConfigOperation::Set(Some(text)) => {
                if name.ends_with(".location") && !text.trim().is_empty() {
                    check_file(text.trim().to_owned()).await?;
                }
                after.insert(name.clone(), text.clone())
            }
            _ => after.remove(name),
        };
    }
    // A listener without such settings has the stores with which the broker started, or is gone.
    let set: BTreeSet<String> = after.keys().filter_map(|name| listener_of_store(name)).collect();
    let only_deletes = operations.iter().all(|(_, operation)| matches!(operation, ConfigOperation::Delete));
    for listener in concerned(operations).intersection(&set) {
        let of_file = config.tls_with(listener, &BTreeMap::new());
        if only_deletes && (of_file.is_err() || config.connects_with(listener)) {
            continue;
        }
        let tls = config.tls_with(listener, &after)?;
        if config.connects_with(listener) && Ok(&tls) != of_file.as_ref() {
            return Err(format!(
                "this broker also connects to other nodes with the stores of {listener}: replace their files instead"
            ));
        }
        let loaded =
            on_blocking_pool(move || Tls::load(tls)).await.map_err(|error| format!("listener {listener}: {error}"))?;
        let certificates = loaded.certificates();
        // An expired root in the trust store is no reason to refuse a new key store.
        let mut needed = certificates.iter().filter(|one| one.store == StoreKind::Key && one.role.is_needed());
        if let Some(expired) = needed.find(|one| one.expiry.end <= context.clock.now()) {
            return Err(format!("listener {listener}: the certificate has expired ({})", expired.subject));
        }
    }
    Ok(())
}

/// Refuses pipes and devices, whose reads may never end.
async fn check_file(path: String) -> Result<(), String> {
    on_blocking_pool(move || match std::fs::metadata(&path) {
        Ok(found) if found.is_file() => Ok(()),
        Ok(_) => Err(format!("{path} is not a file")),
        Err(error) => Err(format!("{path}: {error}")),
    })
    .await
}
