//! The listeners of a node, each for clients or for controllers.

use super::listener::{self, Listener};
use super::security;
use crate::error::Error;
use crate::sources::settings::Settings;

/// Selects listeners in the value of `listeners`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListenersFor {
    /// Those that are not in `controller.listener.names`.
    Clients,
    /// Those in `controller.listener.names`.
    Controllers,
    /// All, on a node that is only a controller.
    OnlyControllers,
}

pub(crate) fn listeners(settings: &Settings, selected: ListenersFor) -> Result<Vec<Listener>, Error> {
    let text = |name| settings.string(name).unwrap_or_default();
    let names = settings.list("controller.listener.names");
    let select = |text: &str| match selected {
        ListenersFor::Clients => listener::split(text, &names).1,
        ListenersFor::Controllers => listener::split(text, &names).0,
        ListenersFor::OnlyControllers => text.to_owned(),
    };
    let bound = select(text("listeners"));
    let advertised = settings.string("advertised.listeners").map(select);
    let mut protocols = text("listener.security.protocol.map").to_owned();
    let is_for_controllers = selected != ListenersFor::Clients;
    if is_for_controllers
        && settings.assigned("listener.security.protocol.map").is_none()
        && let Some(with_controllers) = listener::protocols_for(&listener::names(&bound), &protocols)
    {
        protocols = with_controllers;
    }
    let parsed = listener::parse(&bound, advertised.as_deref(), &protocols)
        .map_err(|(name, reason)| settings.invalid(name, reason))?;
    let secured = parsed.into_iter().map(|listener| {
        let name = &listener.name;
        let protocol = listener.protocol;
        let tls = if protocol.has_tls() { Some(security::tls(settings, name)?) } else { None };
        let sasl = if protocol.has_sasl() { Some(security::sasl(settings, &listener)?) } else { None };
        Ok(Listener { tls, sasl, is_for_controllers, ..listener })
    });
    secured.collect()
}
