//! Finds the principal that the sender of an HTTP request would be at a Kafka listener.
//!
//! Invariant: a login counts only if this client could log in with it at a listener for clients.

use super::passwords::{KnownPasswords, Proof, Turns};
use crate::config::{BrokerConfig, ClientAuth, Listener, SaslMechanism};
use crate::connections::Peer;
use crate::metadata::ClusterImage;
use crate::security::{ListenerSecurity, Principal};
use crate::viewer::Credential;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

/// The listeners for clients, with the logins that they take.
#[derive(Debug)]
pub(super) struct KafkaLogins(Vec<ClientListener>);

#[derive(Debug)]
struct ClientListener {
    config: Listener,
    security: Arc<ListenerSecurity>,
    known: KnownPasswords,
}

impl KafkaLogins {
    /// `security` is in the order of the listeners in `config`.
    pub(super) fn new(config: &BrokerConfig, security: &[Arc<ListenerSecurity>]) -> KafkaLogins {
        let for_clients = config.listeners.iter().zip(security).filter(|(one, _)| config.is_for_clients(one));
        let listeners = for_clients.map(|(one, security)| ClientListener {
            config: one.clone(),
            security: security.clone(),
            known: KnownPasswords::default(),
        });
        KafkaLogins(listeners.collect())
    }

    /// Whether any listener demands a login.
    pub(super) fn exist(&self) -> bool {
        self.0.iter().any(ClientListener::needs_login)
    }

    /// Whether everybody who can reach `address` can also use a listener without a login.
    pub(super) fn has_open_listener(&self, address: IpAddr) -> bool {
        self.0.iter().any(|one| !one.needs_login() && one.is_reachable(address))
    }

    pub(super) fn take_certificates(&self) -> bool {
        self.0.iter().any(|one| one.client_auth() != ClientAuth::None)
    }

    /// The user of the password, the token or the certificate; `None` if the request has none that a listener takes.
    ///
    /// # Errors
    /// A sentence on why the password or token is wrong.
    pub(super) async fn log_in(
        &self,
        proof: &Proof<'_>,
        peer: &Peer,
        image: &Arc<ClusterImage>,
        turns: &Turns,
    ) -> Result<Option<(Principal, Credential)>, String> {
        let mut refusal = None;
        for listener in self.0.iter().filter(|one| one.admits(peer)) {
            let Some(sasl) = &listener.security.sasl else { continue };
            let takes_tokens = || sasl.config.mechanisms.keys().map(|one| *one == SaslMechanism::OAuthBearer);
            match proof {
                Proof::Password(user, password) if takes_tokens().any(|takes| !takes) => {
                    if let Some(credential) = listener.known.find(user, password, image) {
                        return Ok(Some((Principal::user(user), credential)));
                    }
                    let (security, known) = (listener.security.clone(), image.clone());
                    let (name, given) = (user.clone(), password.clone());
                    let check = move || security.sasl.iter().any(|sasl| sasl.is_password(&known, &name, &given));
                    if turns.check(check).await {
                        let credential = Credential::password(image, user);
                        listener.known.add(user, password, &credential);
                        return Ok(Some((Principal::user(user), credential)));
                    }
                    refusal = Some("The name or the password is wrong. Use those of a Kafka user.".into());
                }
                Proof::Token(token) if takes_tokens().any(|takes| takes) => match sasl.token_user(token).await {
                    Ok((user, valid_for)) => {
                        let end = valid_for.and_then(|valid_for| Instant::now().checked_add(valid_for));
                        return Ok(Some((Principal::user(&user), end.map_or(Credential::Lasting, Credential::Token))));
                    }
                    Err(error) => refusal = Some(error.client_message + "."),
                },
                Proof::Password(..) | Proof::Token(_) | Proof::Nothing => {}
            }
        }
        refusal.map_or_else(|| Ok(self.certified_user(peer)), Err)
    }

    /// Sentences for a client without a valid login.
    pub(super) fn advice(&self, peer: &Peer) -> String {
        if !peer.certificates.is_empty() && self.0.iter().all(|one| one.verify(peer).is_none()) {
            return "No Kafka listener accepts this certificate. It may have expired, or be from another authority."
                .into();
        }
        let mut advice = String::from("Log in with the password, the bearer token or the certificate of a Kafka user.");
        if self.take_certificates() && peer.certificates.is_empty() {
            advice += " A certificate needs tls = true under [admin].";
        }
        advice
    }

    fn certified_user(&self, peer: &Peer) -> Option<(Principal, Credential)> {
        // With SASL, a certificate only admits a client to its login.
        let without_sasl = self.0.iter().filter(|one| one.config.sasl.is_none());
        without_sasl.filter(|one| one.is_reachable(peer.address.ip())).find_map(|one| {
            Some((one.verify(peer)?, Credential::Certificate(one.security.clone(), peer.certificates.clone())))
        })
    }
}

impl ClientListener {
    fn client_auth(&self) -> ClientAuth {
        self.config.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth)
    }

    fn requires_certificate(&self) -> bool {
        self.client_auth() == ClientAuth::Required
    }

    fn needs_login(&self) -> bool {
        self.config.sasl.is_some() || self.requires_certificate()
    }

    fn is_reachable(&self, from: IpAddr) -> bool {
        !self.config.bind.is_loopback() || from.to_canonical().is_loopback()
    }

    /// Whether the client would get as far as SASL.
    fn admits(&self, peer: &Peer) -> bool {
        self.is_reachable(peer.address.ip()) && (!self.requires_certificate() || self.verify(peer).is_some())
    }

    fn verify(&self, peer: &Peer) -> Option<Principal> {
        self.security.tls.as_ref()?.verify(&peer.certificates)
    }
}
