//! Warnings about valid configurations that do not do what their author may expect.
//!
//! Invariants:
//! * nothing here keeps the broker from starting: Kafka accepts these values, and a cluster's files must work unchanged;
//! * only values that were set cause warnings, never defaults. A warning says what happens instead and what to change;
//! * what needs no action is only a note.

use super::BrokerConfig;
use super::error::{Place, Warning};
use super::model::admin::ADMIN;
use super::model::cluster::ClusterConfig;
use super::model::listeners::listener::{self, Listener};
use super::model::listeners::sasl_config::SaslMechanism;
use super::model::listeners::security::ignores_client_auth;
use super::tables::broker_table::setting;
use super::tables::names::LISTENER_PREFIX;
use super::tables::setting::{Disposition, Setting};

/// The size of offset and length before a batch. Kafka's default of `message.max.bytes` is 1 MiB plus these bytes, so it exceeds a
/// segment of 1 MiB.
const LOG_OVERHEAD_BYTES: u32 = 12;

/// Prefixes of the settings without effect on which an application may rely. The others only tune Apache Kafka.
const RELIED_ON: [&str; 4] = ["delegation.", "log.message.timestamp.", "sasl.", "transaction.two.phase."];

/// The warnings and the notes about a configuration, each with the location of its setting.
pub(super) fn about(config: &BrokerConfig) -> (Vec<Warning>, Vec<Warning>) {
    let ignored =
        |needed| config.settings.ignored(|setting| config.ignores(setting) && needs_action(setting, config) == needed);
    let mut warnings = Warnings { config, warnings: ignored(true), notes: ignored(false) };
    warnings.warnings.extend(config.settings.quoted());
    warnings.about_replicas();
    warnings.about_sizes();
    warnings.about_batches();
    warnings.about_clients();
    warnings.about_controllers();
    warnings.about_single_listeners();
    warnings.about_security();
    warnings.about_acls();
    (warnings.warnings, warnings.notes)
}

/// Whether the author of a setting without effect must do something.
fn needs_action(ignored: &Setting, config: &BrokerConfig) -> bool {
    if ignored.name == "zookeeper.connect" {
        // Of several brokers that expect to form a cluster, at least one shows such a sign.
        let is_replicated = |name| config.settings.assigned(name).is_some() && config.settings.number(name) > 1;
        return config.node_id.0 != 1 || is_replicated("offsets.topic.replication.factor");
    }
    ignored.disposition == Disposition::Ignored && RELIED_ON.iter().any(|prefix| ignored.name.starts_with(prefix))
}

struct Warnings<'a> {
    config: &'a BrokerConfig,
    warnings: Vec<Warning>,
    notes: Vec<Warning>,
}

impl Warnings<'_> {
    /// Adds a warning at the first of these settings that was set, if there is one.
    fn add(&mut self, names: &[&'static str], message: impl Into<String>) {
        let mut members = names.iter().flat_map(|name| setting(name).family.names(name));
        if let Some(given) = members.find_map(|name| self.config.settings.assigned(name)) {
            self.warnings.push(Warning { place: given.place.clone(), message: message.into() });
        }
    }

    fn about_replicas(&mut self) {
        if self.config.cluster.is_some() || self.config.controller.is_some() {
            return;
        }
        if self.config.topics.replication_factor > 1 {
            let message = "topics cannot be created automatically or without a replication factor, because this is the \
                           only broker: set it to 1";
            self.add(&["default.replication.factor"], message);
        }
        if self.config.log.insync_replicas_min > 1 {
            let message =
                "this is the only broker, so it acknowledges records without further replicas, even with acks=all";
            self.add(&["min.insync.replicas"], message);
        }
    }

    fn about_sizes(&mut self) {
        let log = &self.config.log;
        if log.retention_bytes.is_some_and(|bytes| bytes < u64::from(log.segment_bytes)) {
            let message = format!(
                "partitions can be larger, because the newest segment, of up to {} bytes, is never deleted for its size: \
                 lower log.segment.bytes, too",
                log.segment_bytes
            );
            self.add(&["log.retention.bytes", "log.segment.bytes"], message);
        }
        if self.config.storage.cleaner.is_none() {
            let message = "compacted topics such as __consumer_offsets are never cleaned and grow without limit";
            self.add(&["log.cleaner.enable", "log.cleaner.threads"], message);
        }
    }

    fn about_batches(&mut self) {
        let batch = self.config.log.message_bytes_max;
        let segment = self.config.log.segment_bytes;
        let request = self.config.network.request_bytes_max;
        if batch > request {
            let message = format!(
                "the largest batch (message.max.bytes, {batch}) does not fit into the largest request \
                 (socket.request.max.bytes, {request}), and the broker closes connections that send more: raise the latter, too"
            );
            self.add(&["message.max.bytes", "socket.request.max.bytes"], message);
        }
        if batch > segment.saturating_add(LOG_OVERHEAD_BYTES) {
            let message = format!(
                "the largest batch (message.max.bytes, {batch}) does not fit into a segment (log.segment.bytes, {segment}), \
                 and the broker rejects larger batches: raise the latter, too"
            );
            self.add(&["message.max.bytes", "log.segment.bytes"], message);
        }
    }

    fn about_acls(&mut self) {
        match &self.config.authorizer {
            None => {
                let message = "no effect without authorizer.class.name: every client may do everything";
                self.add(&["super.users", "allow.everyone.if.no.acl.found"], message);
            }
            Some(authorizer) if authorizer.super_users.is_empty() && !authorizer.allows_unprotected => {
                let message = "there are no super users, so nobody can create the first ACL: set super.users, too";
                self.add(&["authorizer.class.name"], message);
            }
            Some(authorizer) => {
                // Names of certificates have commas: CN=alice,O=example.
                let is_joined = |name: &&String| name.contains(",User:") || (name.contains(',') && !name.contains('='));
                if let Some(name) = authorizer.super_users.iter().find(is_joined) {
                    let message = format!(
                        "this is a single super user with the name '{name}': separate super users with semicolons, as in \
                         User:alice;User:bob"
                    );
                    self.add(&["super.users"], message);
                }
                let has_blanks = |name: &&String| name.contains(" = ") || name.replace("\\,", "").contains(", ");
                let is_printed = |name: &&String| name.contains('=') && (has_blanks(name) || name.starts_with('/'));
                if let Some(name) = authorizer.super_users.iter().find(is_printed) {
                    let message = format!(
                        "no certificate has the name '{name}': write it without blanks between its parts, as \
                         `openssl x509 -noout -subject -nameopt RFC2253` prints it"
                    );
                    self.add(&["super.users"], message);
                }
            }
        }
    }

    fn about_clients(&mut self) {
        if self.config.network.connections_max == 0 {
            self.add(&["max.connections"], "no client can connect");
        }
        if self.config.groups.session_timeout_min > self.config.groups.session_timeout_max {
            let message = "no consumer can join a group, because group.min.session.timeout.ms exceeds group.max.session.timeout.ms";
            self.add(&["group.min.session.timeout.ms", "group.max.session.timeout.ms"], message);
        }
        if let Some(host) = advertised_loopback(&self.config.listeners) {
            let message = format!(
                "clients on other machines cannot connect, because the advertised address is {host}: set one that they can reach"
            );
            match self.config.settings.assigned("advertised.listeners").map(|given| given.place.clone()) {
                // A container must listen on all its addresses, even if its clients run on its host.
                Some(place @ Place::Variable(_)) => self.notes.push(Warning { place, message }),
                _ => self.add(&["advertised.listeners", "listeners"], message),
            }
        }
    }

    fn about_controllers(&mut self) {
        let among_others = self.config.controller.as_ref().filter(|controller| controller.has_others());
        let login = among_others.and_then(|controller| controller.to_controllers.login.as_ref());
        if login.is_some_and(|login| ![SaslMechanism::Plain, SaslMechanism::OAuthBearer].contains(&login.mechanism)) {
            let message = "controllers cannot form a quorum with SCRAM, because its users are in the metadata, which needs that quorum. \
                           Their logins fail with SASL_AUTHENTICATION_FAILED: use PLAIN or client certificates between them";
            self.add(&["sasl.mechanism.controller.protocol"], message);
        }
        let name = "controller.listener.names";
        let names = self.config.settings.list(name);
        let is_opened = self.config.listeners.iter().any(|listener| listener.is_for_controllers);
        let listeners = self.config.settings.string("listeners").unwrap_or_default();
        let is_listed = !listener::split(listeners, &names).0.is_empty();
        if self.config.cluster.is_none() && !is_opened && !is_listed && !names.is_empty() {
            self.add(
                &[name],
                "no effect: `listeners` has no listener with this name. Without it, no other broker can join this one",
            );
        }
    }

    /// Settings of single listeners that do not use them.
    fn about_single_listeners(&mut self) {
        let scope = |name: &str| format!("{LISTENER_PREFIX}{}.", name.to_lowercase());
        let controller_listeners = self.config.settings.list("controller.listener.names");
        let outgoing = self.config.cluster.iter().flat_map(|cluster| [&cluster.to_controllers, &cluster.to_brokers]);
        let outgoing: Vec<_> = outgoing.collect();
        for given in self.config.settings.for_listeners().values() {
            if outgoing
                .iter()
                .any(|way| given.scope.starts_with(&scope(&way.listener)) && way.needs(given.setting.name))
            {
                continue;
            }
            let listener = self.config.listeners.iter().find(|one| given.scope.starts_with(&scope(&one.name)));
            let is_tls_setting = given.setting.name.starts_with("ssl.");
            let message = match listener {
                None if controller_listeners.iter().any(|name| given.scope.starts_with(&scope(name))) => {
                    "no effect: the listener for controllers is not open"
                }
                None if self.config.admin.tls.is_some() && given.scope.starts_with(&scope(ADMIN)) => continue,
                None => "no effect: there is no listener with this name",
                Some(listener) if is_tls_setting && listener.tls.is_none() => {
                    "no effect: the listener does not use TLS. Set its protocol to SSL or SASL_SSL"
                }
                Some(listener) if !is_tls_setting && listener.sasl.is_none() => {
                    "no effect: the listener does not use SASL. Set its protocol to SASL_SSL"
                }
                Some(_) if given.setting.name == "sasl.jaas.config" && !given.scope.ends_with(".plain.") => {
                    "no effect: SCRAM users are not part of the configuration. Create them with klamm user set, \
                     kafka-configs or first_users in [security]"
                }
                Some(_) => continue,
            };
            self.warnings.push(Warning { place: given.place.clone(), message: message.into() });
        }
    }

    /// Settings of TLS and SASL that no listener uses, and secrets on unencrypted connections.
    fn about_security(&mut self) {
        let listeners = &self.config.listeners;
        let is_asked = |name: &&'static str| {
            self.config.settings.assigned(name).is_some_and(|given| !given.setting.is_default(&given.text))
        };
        let speaks_tls = |cluster: &ClusterConfig| cluster.to_controllers.protocol.has_tls();
        if listeners.iter().all(|listener| listener.tls.is_none())
            && self.config.admin.tls.is_none()
            && !self.config.cluster.as_ref().is_some_and(speaks_tls)
        {
            let message = "no effect: no listener uses TLS. Add one such as SSL://HOST:PORT";
            let names = ["ssl.client.auth", "ssl.keystore.location", "ssl.keystore.certificate.chain"];
            let asked: Vec<_> = names.into_iter().filter(is_asked).collect();
            self.add(&asked, message);
        }
        let own = |name: &str| self.config.settings.for_listener(name, None);
        if listeners.iter().any(|one| ignores_client_auth(&own(&one.name), &one.name)) && is_asked(&"ssl.client.auth") {
            let message = "no effect on SASL_SSL listeners. To request client certificates there, too, set \
                           listener.name.NAME.ssl.client.auth";
            self.add(&["ssl.client.auth"], message);
        }
        if listeners.iter().all(|listener| listener.sasl.is_none()) {
            let message = "no effect: no listener uses SASL. Add one such as SASL_SSL://HOST:PORT";
            let asked: Vec<_> = ["sasl.enabled.mechanisms"].into_iter().filter(is_asked).collect();
            self.add(&asked, message);
        }
        let message = "no effect without a listener: write listener.name.NAME.plain.sasl.jaas.config, with its name in lower case";
        self.add(&["sasl.jaas.config"], message);
        for listener in listeners {
            let sasl = listener.sasl.iter().find(|sasl| sasl.mechanisms.contains_key(&SaslMechanism::Plain));
            if sasl.is_some_and(|sasl| sasl.plain_users.is_empty()) {
                let own = self.config.settings.for_listener(&listener.name, Some(SaslMechanism::Plain));
                let message = format!(
                    "clients cannot log in with PLAIN on listener {}, because username and password are the broker's own: \
                     add user_NAME=\"PASSWORD\" for each client",
                    listener.name
                );
                let place = own.assigned("sasl.jaas.config").map(|given| given.place.clone());
                self.warnings.extend(place.map(|place| Warning { place, message }));
            }
        }
        for listener in listeners.iter().filter(|listener| listener.has_misleading_name()) {
            let lacking = if listener.protocol.has_tls() {
                "no login"
            } else if listener.protocol.has_sasl() {
                "no encryption"
            } else {
                "no encryption and no login"
            };
            let message = format!(
                "despite its name, listener {} has {lacking}: rename it, or change its protocol",
                listener.name
            );
            self.add(&["listeners"], message);
        }
        let open = |listener: &&Listener| !listener.bind.is_loopback();
        for listener in listeners.iter().filter(open) {
            let sasl = listener.sasl.as_ref().filter(|_| listener.tls.is_none());
            if sasl.is_some_and(|sasl| sasl.mechanisms.keys().any(|mechanism| mechanism.sends_secret())) {
                let message = format!("listener {} transfers passwords and tokens without encryption", listener.name);
                self.add(&["listeners"], message);
            }
        }
    }
}

/// The advertised host, if listeners accept connections from other machines, but all of them advertise a loopback address.
fn advertised_loopback(listeners: &[Listener]) -> Option<String> {
    let mut open = listeners.iter().filter(|listener| !listener.bind.is_loopback()).peekable();
    let first = open.peek()?.advertised.as_ref()?.host.clone();
    open.all(|listener| listener.advertised.as_ref().is_some_and(|address| address.is_loopback())).then_some(first)
}
