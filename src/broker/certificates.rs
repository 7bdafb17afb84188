//! Reloads certificates when their files or settings change, and warns before they expire.

use crate::config::{BrokerConfig, TlsConfig};
use crate::runtime::logging::{error, info, warn};
use crate::runtime::{Clock, on_blocking_pool, take_current};
use crate::security::{ListenerSecurity, StoredCertificate, Tls, TlsError};
use crate::types::TimestampMs;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

/// The interval of checks for changed files.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval of warnings about a certificate that expires soon.
const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// Makes a warning cover all certificates that are due, however long they have been.
const EVER: TimestampMs = TimestampMs(i64::MIN);

/// Reloads the certificates of all listeners whenever their files or settings change. Never returns.
pub(super) async fn watch(listener_security: Arc<[Arc<ListenerSecurity>]>, mut configs: Receiver<Arc<BrokerConfig>>) {
    loop {
        let reminded_at = Instant::now();
        let mut checked_at = EVER;
        while reminded_at.elapsed() < REMINDER_INTERVAL {
            // The notice of a short-lived certificate can begin and end between two reminders.
            let now = Clock::system().now();
            listener_security.iter().for_each(|security| warn_if_expiring(security, checked_at, now));
            checked_at = now;
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => reload_by(&listener_security, Tls::reload_if_changed).await,
                Ok(()) = configs.changed() => {
                    let config = take_current(&mut configs);
                    if configure(&listener_security, &config) {
                        reload_by(&listener_security, Tls::reload_if_changed).await;
                    }
                }
            }
        }
    }
}

/// Gives the listeners the stores that were set at run time, before they accept connections. If one cannot be used, its listener refuses all
/// clients: the configuration file may trust an authority that has been removed since.
pub(super) async fn apply_stored_settings(listener_security: &[Arc<ListenerSecurity>], config: &BrokerConfig) {
    for (security, stores) in dynamic_stores(listener_security, config) {
        let secured = security.clone();
        let applied = on_blocking_pool(move || {
            let tls = secured.tls.as_ref().expect("only listeners with TLS have stores");
            if tls.configure(stores.inspect_err(|_| tls.suspend())?) {
                tls.withdraw();
                tls.reload().map_err(|error| error.to_string())?;
            }
            Ok::<(), String>(())
        });
        if let Err(error) = applied.await {
            error!(
                listener = security.name,
                error,
                "refusing all clients of a listener, because the stores that were set at run time cannot be used; restore them, or delete these settings"
            );
        }
    }
}

/// Gives the listeners their current settings. Returns whether one must read other stores.
fn configure(listener_security: &[Arc<ListenerSecurity>], config: &BrokerConfig) -> bool {
    let mut has_changed = false;
    for (security, stores) in dynamic_stores(listener_security, config) {
        match stores {
            Ok(stores) => has_changed |= security.tls.as_ref().is_some_and(|tls| tls.configure(stores)),
            Err(error) => error!(
                listener = security.name,
                error, "ignoring invalid dynamic settings of a listener; change or delete them"
            ),
        }
    }
    has_changed
}

/// The listeners whose stores can change at run time, each with its configuration.
fn dynamic_stores<'a>(
    listener_security: &'a [Arc<ListenerSecurity>],
    config: &BrokerConfig,
) -> Vec<(&'a Arc<ListenerSecurity>, Result<TlsConfig, String>)> {
    let mut found = Vec::new();
    for (listener, security) in config.listeners.iter().zip(listener_security) {
        let Some(of_file) = &listener.tls else { continue };
        let stores = config.tls_with(&listener.name, &config.dynamic().own);
        if !config.connects_with(&listener.name) {
            found.push((security, stores));
        } else if stores.as_ref() != Ok(of_file) {
            error!(
                listener = listener.name,
                "ignoring the stores that were set at run time, because nodes connect to each other with this listener; put them into the configuration file"
            );
        }
    }
    found
}

/// Reloads changed certificates now. Also repeats errors that were already logged.
pub(super) async fn reload(listener_security: &Arc<[Arc<ListenerSecurity>]>) {
    reload_by(listener_security, Tls::reload).await;
}

async fn reload_by(listener_security: &Arc<[Arc<ListenerSecurity>]>, reload: fn(&Tls) -> Result<bool, TlsError>) {
    let listener_security = listener_security.clone();
    let reloaded = tokio::task::spawn_blocking(move || {
        for security in listener_security.iter() {
            match security.tls.as_ref().map(reload) {
                None | Some(Ok(false)) => {}
                Some(Ok(true)) => {
                    info!(listener = security.name, "there are new certificates; they apply to new connections");
                    warn_if_expiring(security, EVER, Clock::system().now());
                }
                Some(Err(error)) => {
                    warn!(listener = security.name, %error, "the changed certificate files cannot be used; keeping the current certificates");
                }
            }
        }
    });
    reloaded.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
}

/// Warns about each certificate that has expired, or whose notice has begun, after `since`.
fn warn_if_expiring(security: &ListenerSecurity, since: TimestampMs, now: TimestampMs) {
    let (Some(tls), listener) = (&security.tls, &security.name) else { return };
    for StoredCertificate { subject: name, role, expiry, .. } in tls.certificates().iter() {
        let is_new = |time: TimestampMs| since < time && time <= now;
        if is_new(expiry.end) && role.locks_out_all() {
            error!(listener, name, "certificate has expired, so clients reject it; replace the file");
        } else if is_new(expiry.end) {
            warn!(listener, name, "certificate in a store has expired; renew it if clients depend on it");
        } else if is_new(expiry.warned_from()) {
            let days = (expiry.end.0 - now.0) / (24 * 60 * 60 * 1000);
            warn!(listener, name, days, "certificate expires soon; replace the file");
        }
    }
}
