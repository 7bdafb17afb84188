//! Reloads certificates when their files or settings change, and warns before they expire.

use crate::config::BrokerConfig;
use crate::runtime::on_blocking_pool;
use crate::security::{ListenerSecurity, Tls, TlsError};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::watch::Receiver;
use tokio::time::Instant;
use tracing::{error, info, warn};

/// The interval of checks for changed files.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval of warnings about a certificate that expires soon.
const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// Warnings start this long before a certificate expires.
const WARNED_BEFORE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Reloads the certificates of all listeners whenever their files or settings change. Never returns.
pub(super) async fn watch(listener_security: Arc<[Arc<ListenerSecurity>]>, mut configs: Receiver<Arc<BrokerConfig>>) {
    loop {
        listener_security.iter().for_each(|security| warn_if_expiring(security));
        let reminded_at = Instant::now();
        while reminded_at.elapsed() < REMINDER_INTERVAL {
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => reload_by(&listener_security, Tls::reload_if_changed).await,
                Ok(()) = configs.changed() => {
                    let config = configs.borrow_and_update().clone();
                    if !configure(&listener_security, &config).is_empty() {
                        reload_by(&listener_security, Tls::reload_if_changed).await;
                    }
                }
            }
        }
    }
}

/// Gives the listeners the stores that were set at run time, before they accept connections. If one cannot be used, its listener refuses all
/// clients: the configuration file may trust an authority that has been removed since.
pub(super) async fn apply_stored_settings(listener_security: &Arc<[Arc<ListenerSecurity>]>, config: &BrokerConfig) {
    for security in configure(listener_security, config) {
        let reloaded = on_blocking_pool({
            let security = security.clone();
            move || {
                let tls = security.tls.as_ref()?;
                tls.withdraw();
                tls.reload().err()
            }
        });
        if let Some(error) = reloaded.await {
            error!(listener = security.name, %error,
                "refusing all clients of a listener, because the stores that were set at run time cannot be used; restore them, or delete these settings");
        }
    }
}

/// Gives the listeners their current settings, and returns those that must read other stores.
fn configure<'a>(
    listener_security: &'a [Arc<ListenerSecurity>],
    config: &BrokerConfig,
) -> Vec<&'a Arc<ListenerSecurity>> {
    let mut changed = Vec::new();
    for security in listener_security.iter().take(config.listeners.len()) {
        let Some(tls) = security.tls.as_ref().filter(|_| !config.connects_with(&security.name)) else { continue };
        match config.tls_with(&security.name, &config.dynamic().own) {
            Ok(stores) => changed.extend(tls.configure(stores).then_some(security)),
            Err(error) => error!(
                listener = security.name,
                error, "ignoring invalid dynamic settings of a listener; change or delete them"
            ),
        }
    }
    changed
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
                    warn_if_expiring(security);
                }
                Some(Err(error)) => {
                    warn!(listener = security.name, %error, "the changed certificate files cannot be used; keeping the current certificates");
                }
            }
        }
    });
    reloaded.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
}

/// Warns if a certificate has expired or expires soon.
fn warn_if_expiring(security: &ListenerSecurity) {
    let (Some(tls), listener) = (&security.tls, &security.name) else { return };
    match tls.expires_at().duration_since(SystemTime::now()) {
        Err(_) => error!(listener, "certificate has expired, so clients reject it; replace the file"),
        Ok(left) if left < WARNED_BEFORE => {
            let days = left.as_secs() / (24 * 60 * 60);
            warn!(listener, days, "certificate expires soon; replace the file");
        }
        Ok(_) => {}
    }
}
