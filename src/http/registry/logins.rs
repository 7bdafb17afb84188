//! Finds the user of a request to the registry, by the logins of the console or those of the Kafka listeners.
//!
//! Invariants:
//! * a Kafka login counts only if this client could log in with it at a listener for clients;
//! * if the console has no logins, a client without one is anonymous, unless Kafka clients on other machines must log in.

use super::sender::Sender;
use crate::access::{Access, credentials};
use crate::config::{BrokerConfig, ClientAuth, Listener, SaslMechanism};
use crate::connections::Peer;
use crate::metadata::ClusterImage;
use crate::security::{ListenerSecurity, Principal};
use crate::viewer::{Login, Viewer};
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use klamm_registry::Error;
use std::net::IpAddr;
use std::sync::Arc;

pub(super) struct Logins {
    console: Access,
    listeners: Vec<ClientListener>,
    /// Whether a client needs no login.
    admits_anonymous: bool,
    /// Whether the console's `users` are subject to their ACLs at a Kafka listener.
    has_acls: bool,
    may_write: bool,
}

struct ClientListener {
    config: Listener,
    security: Arc<ListenerSecurity>,
}

/// What a request has for a login.
enum Proof<'a> {
    Password(String, String),
    Token(&'a str),
    /// At most a certificate.
    Nothing,
}

impl Logins {
    /// `security` is in the order of the listeners in `config`.
    pub(super) fn new(config: &BrokerConfig, security: &[Arc<ListenerSecurity>], address: IpAddr) -> Logins {
        let all = config.listeners.iter().zip(security);
        let for_clients = all.filter(|(one, _)| !one.is_for_controllers && !config.is_only_for_nodes(&one.name));
        let listeners = Vec::from_iter(
            for_clients.map(|(one, security)| ClientListener { config: one.clone(), security: security.clone() }),
        );
        let needs_login = |one: &ClientListener| one.config.sasl.is_some() || one.requires_certificate();
        let is_secured = listeners.iter().any(needs_login)
            && listeners.iter().all(|one| needs_login(one) || one.config.bind.is_loopback());
        let console = Access::new(config.admin.clone(), address);
        Logins {
            admits_anonymous: !console.has_logins() && (!is_secured || config.admin.is_open || address.is_loopback()),
            has_acls: config.authorizer.is_some(),
            may_write: config.admin.may_write,
            console,
            listeners,
        }
    }

    /// Whether a Kafka listener takes client certificates.
    pub(super) fn takes_certificates(&self) -> bool {
        self.listeners.iter().any(|one| one.client_auth() != ClientAuth::None)
    }

    /// A wrong password or token fails after a delay.
    pub(super) async fn check(
        &self,
        headers: &HeaderMap,
        peer: &Peer,
        image: Arc<ClusterImage>,
    ) -> Result<Sender, Error> {
        let proof = Proof::of(headers);
        let is_password = matches!(proof, Proof::Password(..));
        if is_password
            && self.console.has_logins()
            && let Ok(login) = self.console.check(headers, Some(image.clone())).await
        {
            // A read-only console takes away no right that a user's ACLs give.
            let may_have_more = matches!(login, Login::NamedOperator(_)) && !self.may_write && self.has_acls;
            let kafka_user =
                if may_have_more { self.sasl_user(&proof, peer, &image).await.ok().flatten() } else { None };
            return Ok(Sender { viewer: Viewer { login, peer: peer.address }, kafka_user });
        }
        let user = match self.sasl_user(&proof, peer, &image).await {
            Ok(Some(user)) => Ok(user),
            Ok(None) => self.certified_user(peer).ok_or_else(|| self.advice(peer)),
            Err(cause) => Err(cause),
        };
        match user {
            Ok(user) => Ok(Sender::user(user, peer.address)),
            Err(cause) => {
                if !matches!(proof, Proof::Nothing) {
                    self.console.penalize(headers, peer.address, "the schema registry").await;
                }
                Err(Error::Unauthorized(cause))
            }
        }
    }

    /// `None` if no listener takes this kind of proof.
    async fn sasl_user(
        &self,
        proof: &Proof<'_>,
        peer: &Peer,
        image: &Arc<ClusterImage>,
    ) -> Result<Option<Principal>, String> {
        let mut result = Ok(None);
        for listener in self.listeners.iter().filter(|one| one.admits(peer)) {
            let Some(sasl) = &listener.security.sasl else { continue };
            let takes_tokens = || sasl.config.mechanisms.keys().map(|one| *one == SaslMechanism::OAuthBearer);
            match proof {
                Proof::Password(user, password) if takes_tokens().any(|takes| !takes) => {
                    let (security, image) = (listener.security.clone(), image.clone());
                    let (name, password) = (user.clone(), password.clone());
                    let check = move || security.sasl.iter().any(|sasl| sasl.is_password(&image, &name, &password));
                    if self.console.check_in_turn(check).await {
                        return Ok(Some(Principal::user(user)));
                    }
                    result = Err("The name or the password is wrong. Use those of a Kafka user".into());
                }
                Proof::Token(token) if takes_tokens().any(|takes| takes) => match sasl.token_user(token).await {
                    Ok(user) => return Ok(Some(Principal::user(&user))),
                    Err(error) => result = Err(error.client_message),
                },
                Proof::Password(..) | Proof::Token(_) | Proof::Nothing => {}
            }
        }
        result
    }

    /// The user of a certificate, or else the anonymous one if that is admitted.
    fn certified_user(&self, peer: &Peer) -> Option<Principal> {
        // With SASL, a certificate only admits a client to its login.
        let mut without_sasl = self.listeners.iter().filter(|one| one.config.sasl.is_none() && one.is_reachable(peer));
        without_sasl.find_map(|one| one.verify(peer)).or_else(|| self.admits_anonymous.then(Principal::anonymous))
    }

    fn advice(&self, peer: &Peer) -> String {
        if !peer.certificates.is_empty() && self.listeners.iter().all(|one| one.verify(peer).is_none()) {
            return "No Kafka listener accepts this certificate. It may have expired, or be from another authority"
                .into();
        }
        let mut advice = String::from("Log in with the password, the bearer token or the certificate of a Kafka user");
        if self.console.has_logins() {
            advice += ", or with a login of the console";
        }
        if self.takes_certificates() && peer.certificates.is_empty() {
            advice += ". A certificate needs tls = true under [admin]";
        }
        advice
    }
}

impl ClientListener {
    fn client_auth(&self) -> ClientAuth {
        self.config.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth)
    }

    fn requires_certificate(&self) -> bool {
        self.client_auth() == ClientAuth::Required
    }

    fn is_reachable(&self, peer: &Peer) -> bool {
        !self.config.bind.is_loopback() || peer.address.ip().to_canonical().is_loopback()
    }

    /// Whether the client would get as far as SASL.
    fn admits(&self, peer: &Peer) -> bool {
        self.is_reachable(peer) && (!self.requires_certificate() || self.verify(peer).is_some())
    }

    fn verify(&self, peer: &Peer) -> Option<Principal> {
        self.security.tls.as_ref()?.verify(&peer.certificates)
    }
}

impl Proof<'_> {
    fn of(headers: &HeaderMap) -> Proof<'_> {
        match headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' ')) {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer") => Proof::Token(token.trim()),
            Some(_) => {
                let (user, password) = credentials(headers);
                Proof::Password(String::from_utf8_lossy(&user).into(), String::from_utf8_lossy(&password).into())
            }
            None => Proof::Nothing,
        }
    }
}
