//! Listeners: the texts of `listeners`, `advertised.listeners` and `listener.security.protocol.map`.
//!
//! Invariants:
//! * a listener's name is upper case and there once; two listeners never share a host and port;
//! * every listener has a known protocol and an address that clients can use.
//!
//! Source: `SocketServerConfigs.listenerListToEndPoints`, `KafkaConfig.validateAdvertisedListeners…`.

use super::sasl_config::SaslConfig;
use super::tls_config::TlsConfig;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// A host and a port. An empty host means all addresses of the machine, port 0 any free port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A host name, an IPv4 address, an IPv6 address without brackets, or empty.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostPort {
    /// Parses `HOST:PORT`, with an IPv6 address in brackets.
    ///
    /// # Errors
    /// What is wrong, with a hint.
    pub(crate) fn parse(text: &str) -> Result<HostPort, String> {
        if let Some((scheme, rest)) = text.split_once("://") {
            if scheme.contains([':', ';', ' ']) {
                return Err(format!("'{text}' is not HOST:PORT: separate several addresses with commas"));
            }
            return Err(format!(
                "'{text}' is not HOST:PORT: leave {scheme}:// out and write {}",
                rest.trim_end_matches('/')
            ));
        }
        let (host, port) = text.rsplit_once(':').ok_or_else(|| {
            format!("'{text}' has no port: write HOST:PORT, or :PORT for all addresses of this machine")
        })?;
        let port = port.parse().map_err(|_| format!("'{port}' in '{text}' is not a port number from 0 to 65535"))?;
        let bare = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']').ok_or_else(|| format!("'{text}' has no closing bracket"))?,
            None if host.contains(':') => return Err(format!("'{text}': write an IPv6 address in brackets")),
            None => host,
        };
        let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '%' | '.' | '_' | ':');
        if !bare.chars().all(legal) {
            return Err(format!(
                "'{bare}' is not a host name or address: write :{port} for all addresses of this machine"
            ));
        }
        Ok(HostPort { host: bare.into(), port })
    }

    /// Whether only this machine can connect to it.
    pub fn is_loopback(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
            || self.host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    }

    pub(crate) fn is_wildcard(&self) -> bool {
        matches!(self.host.as_str(), "0.0.0.0" | "::" | "0:0:0:0:0:0:0:0")
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A listener's security protocol (`SecurityProtocol`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Unencrypted, without authentication.
    Plaintext,
    /// TLS.
    Ssl,
    /// Unencrypted, with SASL authentication.
    SaslPlaintext,
    /// TLS with SASL authentication.
    SaslSsl,
}

impl Protocol {
    fn from_name(name: &str) -> Option<Protocol> {
        let all = [Protocol::Plaintext, Protocol::Ssl, Protocol::SaslPlaintext, Protocol::SaslSsl];
        all.into_iter().find(|protocol| protocol.name() == name)
    }

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Plaintext => "PLAINTEXT",
            Protocol::Ssl => "SSL",
            Protocol::SaslPlaintext => "SASL_PLAINTEXT",
            Protocol::SaslSsl => "SASL_SSL",
        }
    }

    /// Whether it uses TLS.
    pub fn has_tls(self) -> bool {
        matches!(self, Protocol::Ssl | Protocol::SaslSsl)
    }

    /// Whether it uses SASL.
    pub fn has_sasl(self) -> bool {
        matches!(self, Protocol::SaslPlaintext | Protocol::SaslSsl)
    }
}

/// One address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The name in upper case.
    pub name: String,
    /// The security protocol.
    pub protocol: Protocol,
    /// The TLS configuration, if the protocol uses TLS.
    pub tls: Option<TlsConfig>,
    /// The SASL configuration, if the protocol uses SASL.
    pub sasl: Option<SaslConfig>,
    /// The address to listen on.
    pub bind: HostPort,
    /// The advertised address, if one was set. Port 0 means the port that was bound.
    pub advertised: Option<HostPort>,
    /// Whether it is in `controller.listener.names`: other nodes use it to reach the controller, and clients do not.
    pub is_for_controllers: bool,
}

impl Listener {
    /// Whether its name, such as `SASL-SSL`, promises TLS or SASL that its protocol lacks.
    pub fn has_misleading_name(&self) -> bool {
        let Suggested { tls, sasl, either } = Suggested::by(&self.name);
        (tls && !self.protocol.has_tls())
            || (sasl && !self.protocol.has_sasl())
            || (either && self.protocol == Protocol::Plaintext)
    }

    /// The address for clients, once the port is bound. As in Kafka, a listener on all addresses without an advertised address uses
    /// the machine's host name.
    pub fn advertised_address(&self, bound_port: u16, machine: &str) -> HostPort {
        let address = self.advertised.as_ref().unwrap_or(&self.bind);
        let host = if address.host.is_empty() { machine } else { &address.host };
        let port = match &self.advertised {
            Some(advertised) if advertised.port != 0 => advertised.port,
            _ => bound_port,
        };
        HostPort { host: host.into(), port }
    }
}

/// The security that a listener's name suggests.
struct Suggested {
    tls: bool,
    sasl: bool,
    /// The name does not say which.
    either: bool,
}

impl Suggested {
    /// `name` is in upper case. `EXTERNALSSL` suggests TLS, but `NO_SSL` and `ACCESSLOG` do not.
    fn by(name: &str) -> Suggested {
        let mut words = Vec::new();
        let mut is_negated = false;
        for word in name.split(|letter: char| !letter.is_ascii_alphabetic()) {
            words.extend((!is_negated).then_some(word));
            is_negated = matches!(word, "NO" | "NON" | "NOT" | "WITHOUT");
        }
        let has = |marks: &[&str]| {
            let has_mark = |word: &str, mark: &str| {
                word.starts_with(mark) || word.strip_suffix(mark).is_some_and(|start| !matches!(start, "NO" | "NON"))
            };
            words.iter().any(|word| marks.iter().any(|mark| has_mark(word, mark)))
        };
        Suggested {
            tls: has(&["SSL", "TLS"]),
            sasl: has(&["SASL", "SCRAM", "OAUTH", "KERBEROS", "GSSAPI"]),
            either: words
                .iter()
                .any(|word| matches!(*word, "SECURE" | "SECURED" | "ENCRYPTED" | "AUTH" | "AUTHENTICATED")),
        }
    }
}

/// The protocol that a name in upper case suggests. Unless it is PLAINTEXT, a listener with this name has no default protocol.
pub(crate) fn suggested_protocol(name: &str) -> Protocol {
    match Suggested::by(name) {
        Suggested { tls: false, sasl: false, either: false } => Protocol::Plaintext,
        Suggested { tls: true, sasl: false, .. } => Protocol::Ssl,
        Suggested { tls: false, sasl: true, .. } if name.contains("PLAINTEXT") => Protocol::SaslPlaintext,
        Suggested { .. } => Protocol::SaslSsl,
    }
}

/// A `NAME://HOST:PORT` as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    name: String,
    address: HostPort,
}

/// The listeners in these three settings, without their TLS and SASL configuration.
///
/// # Errors
/// The name of the wrong setting and a message.
pub(crate) fn parse(
    listeners: &str,
    advertised: Option<&str>,
    protocols: &str,
) -> Result<Vec<Listener>, (&'static str, String)> {
    let bound = parse_list(listeners).map_err(|reason| ("listeners", reason))?;
    check_distinct(&bound).map_err(|reason| ("listeners", reason))?;
    let parsed = parse_list(advertised.unwrap_or_default()).map_err(|reason| ("advertised.listeners", reason))?;
    check_advertised(&bound, &parsed).map_err(|reason| ("advertised.listeners", reason))?;
    let protocols = parse_protocols(protocols).map_err(|reason| ("listener.security.protocol.map", reason))?;
    if bound.is_empty() {
        return Err(("listeners", "listeners must name at least one address".into()));
    }
    bound
        .into_iter()
        .map(|Named { name, address }| {
            let protocol = protocols.get(&name).copied().ok_or_else(|| ("listeners", without_protocol(&name)))?;
            let advertised = parsed.iter().find(|other| other.name == name).map(|other| other.address.clone());
            if advertised.is_none() && address.is_wildcard() {
                let reason = format!(
                    "listener {name} is bound to {address}, which clients cannot connect to: set an address for them \
                     (advertised.listeners, advertised in [[listener]], or --advertise), or listen on :{} to advertise \
                     this machine's host name",
                    address.port
                );
                return Err(("listeners", reason));
            }
            Ok(Listener { name, protocol, tls: None, sasl: None, bind: address, advertised, is_for_controllers: false })
        })
        .collect()
}

/// Splits the value of `listeners` into the ones with these names, in upper or lower case, and the others.
pub(crate) fn split(listeners: &str, names: &[String]) -> (String, String) {
    let items = listeners.split(',').map(str::trim).filter(|item| !item.is_empty());
    let (named, others): (Vec<&str>, Vec<&str>) = items.partition(|item| {
        let name = item.split_once("://").map_or(*item, |(name, _)| name);
        names.iter().any(|other| other.eq_ignore_ascii_case(name))
    });
    (named.join(","), others.join(","))
}

/// The names in the value of `listeners`, valid or not, in upper case.
pub(crate) fn names(listeners: &str) -> Vec<String> {
    let items = listeners.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.filter_map(|item| item.split_once("://")).map(|(name, _)| name.to_ascii_uppercase()).collect()
}

/// The protocol map `base` with an entry for each missing one of `names`: a listener from Klamm's own keys or flags is PLAINTEXT by
/// default, unless its name suggests otherwise. `None`: there is nothing to add.
pub(crate) fn protocols_for(names: &[String], base: &str) -> Option<String> {
    let known = parse_protocols(base).unwrap_or_default();
    let open =
        names.iter().filter(|name| !known.contains_key(*name) && suggested_protocol(name) == Protocol::Plaintext);
    let more: Vec<String> = open.map(|name| format!("{name}:PLAINTEXT")).collect();
    (!more.is_empty()).then(|| format!("{base},{}", more.join(",")))
}

/// The address without the listener's name, if it begins with it as in `listeners`.
pub(crate) fn without_name(name: &str, address: String) -> String {
    match address.split_once("://") {
        Some((before, rest)) if before.eq_ignore_ascii_case(name) => rest.to_owned(),
        _ => address,
    }
}

/// An advertised address, with port 0 (the port that is bound) if it has none.
pub(crate) fn with_port(address: &str) -> String {
    let host_and_port = address.rsplit_once("://").map_or(address, |(_, rest)| rest);
    let tail = host_and_port.rsplit_once(']').map_or(host_and_port, |(_, rest)| rest);
    if tail.contains(':') { address.into() } else { format!("{address}:0") }
}

/// The value of `advertised.listeners` with the ports in `listeners` instead of 0, unless they are only known after binding.
pub(crate) fn with_known_ports(advertised: &str, listeners: &str) -> String {
    let bound = parse_list(listeners).unwrap_or_default();
    let with_port = |item: &str| {
        let (name, _) = item.split_once("://")?;
        let listener = bound.iter().find(|listener| listener.name.eq_ignore_ascii_case(name.trim()))?;
        Some(format!("{}:{}", item.trim_end().strip_suffix(":0")?, listener.address.port))
    };
    advertised.split(',').map(|item| with_port(item).unwrap_or_else(|| item.into())).collect::<Vec<_>>().join(",")
}

fn parse_list(text: &str) -> Result<Vec<Named>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(parse_named).collect()
}

fn parse_named(item: &str) -> Result<Named, String> {
    let (name, address) =
        item.split_once("://").ok_or_else(|| format!("'{item}' is not of the form NAME://HOST:PORT"))?;
    if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.')) {
        return Err(format!("'{name}' in '{item}' is not a listener name: use letters, digits, '_', '-' and '.'"));
    }
    Ok(Named { name: name.to_ascii_uppercase(), address: HostPort::parse(address)? })
}

fn check_distinct(bound: &[Named]) -> Result<(), String> {
    for (index, one) in bound.iter().enumerate() {
        for other in &bound[index + 1..] {
            if one.name == other.name {
                return Err(format!(
                    "Each listener must have a different name, but {} occurs twice: write NAME://HOST:PORT, or name = \"NAME\" \
                     in [[listener]]",
                    one.name
                ));
            }
            if one.address.port != 0 && one.address == other.address {
                return Err(format!(
                    "Each listener must have a different port: {} and {} do not",
                    one.name, other.name
                ));
            }
        }
    }
    Ok(())
}

fn check_advertised(bound: &[Named], advertised: &[Named]) -> Result<(), String> {
    for (index, Named { name, address }) in advertised.iter().enumerate() {
        if advertised[..index].iter().any(|other| other.name == *name) {
            return Err(format!("advertised.listeners contains {name} twice"));
        }
        if !bound.iter().any(|other| other.name == *name) {
            let names: Vec<&str> = bound.iter().map(|other| other.name.as_str()).collect();
            return Err(format!(
                "advertised.listeners contains {name}, which is not one of the listeners ({}): write a listener's name before ://",
                names.join(", ")
            ));
        }
        if address.is_wildcard() {
            return Err(format!(
                "advertised.listeners cannot use the nonroutable meta-address {}. Use a routable IP address.",
                address.host
            ));
        }
    }
    Ok(())
}

/// The protocol of a listener in the value of `listener.security.protocol.map`; `name` is in upper case.
pub(crate) fn mapped_protocol(name: &str, map: &str) -> Option<Protocol> {
    parse_protocols(map).ok()?.get(name).copied()
}

fn parse_protocols(text: &str) -> Result<BTreeMap<String, Protocol>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items
        .map(|item| {
            let (name, protocol) =
                item.split_once(':').ok_or_else(|| format!("'{item}' is not of the form NAME:PROTOCOL"))?;
            let text = protocol.trim().to_ascii_uppercase();
            let protocol =
                Protocol::from_name(&text).ok_or_else(|| format!("'{text}' in '{item}' is not a security protocol"))?;
            Ok((name.trim().to_ascii_uppercase(), protocol))
        })
        .collect()
}

fn without_protocol(name: &str) -> String {
    let protocol = suggested_protocol(name);
    let advice = format!("add {name}:{} to listener.security.protocol.map", protocol.name());
    if protocol == Protocol::Plaintext {
        return format!("No security protocol defined for listener {name}: {advice}");
    }
    format!(
        "No security protocol defined for listener {name}, whose name alone does not protect it: {advice}, or protocol = \"{}\" to \
         its [[listener]]",
        protocol.name()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,SSL:SSL,INSIDE:PLAINTEXT";

    fn refused(listeners: &str, advertised: Option<&str>) -> String {
        parse(listeners, advertised, PROTOCOLS).unwrap_err().1
    }

    #[test]
    fn a_listener_has_a_name_a_host_and_a_port() {
        let parsed =
            parse(" plaintext://:9092 , INSIDE://[::1]:0", Some("PLAINTEXT://a.example:19092"), PROTOCOLS).unwrap();
        assert_eq!(parsed[0].name, "PLAINTEXT");
        assert_eq!(parsed[0].bind, HostPort { host: String::new(), port: 9092 });
        assert_eq!(parsed[0].advertised_address(9092, "here").to_string(), "a.example:19092");
        assert_eq!(parsed[1].bind, HostPort { host: "::1".into(), port: 0 });
        assert_eq!(parsed[1].advertised_address(4711, "here").to_string(), "[::1]:4711");
    }

    #[test]
    fn a_listener_on_all_addresses_is_advertised_under_the_machines_name() {
        let parsed = parse("PLAINTEXT://:9092", None, PROTOCOLS).unwrap();
        assert_eq!(parsed[0].advertised_address(9092, "here").to_string(), "here:9092");
    }

    #[test]
    fn a_wildcard_address_is_not_advertised() {
        assert!(refused("PLAINTEXT://0.0.0.0:9092", None).contains("--advertise"));
        assert!(refused("PLAINTEXT://[::]:9092", None).contains("--advertise"));
        assert!(refused("PLAINTEXT://0.0.0.0:9092", Some("PLAINTEXT://0.0.0.0:1")).contains("nonroutable"));
        assert!(parse("PLAINTEXT://0.0.0.0:9092", Some("PLAINTEXT://localhost:0"), PROTOCOLS).is_ok());
    }

    #[test]
    fn contradictory_listeners_are_rejected() {
        assert!(refused("PLAINTEXT://a:1,PLAINTEXT://a:2", None).contains("different name"));
        assert!(refused("PLAINTEXT://a:1,INSIDE://a:1", None).contains("different port"));
        assert!(parse("PLAINTEXT://a:0,INSIDE://a:0", None, PROTOCOLS).is_ok());
        assert!(refused("PLAINTEXT://a:1", Some("INSIDE://a:1")).contains("not one of the listeners (PLAINTEXT)"));
        assert!(refused("PLAINTEXT://a:1", Some("PLAINTEXT://b:1,PLAINTEXT://c:1")).contains("twice"));
        assert!(refused("", None).contains("at least one"));
    }

    #[test]
    fn every_listener_needs_a_known_protocol() {
        assert_eq!(parse("SSL://a:1", None, PROTOCOLS).unwrap()[0].protocol, Protocol::Ssl);
        assert!(refused("OTHER://a:1", None).contains("No security protocol defined for listener OTHER"));
        assert!(parse("PLAINTEXT://a:1", None, "PLAINTEXT:MAGIC").unwrap_err().1.contains("not a security protocol"));
        assert!(parse("PLAINTEXT://a:1", None, "PLAINTEXT").unwrap_err().1.contains("NAME:PROTOCOL"));
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        for text in ["a:1", "PLAINTEXT://a", "PLAINTEXT://a:x", "PLAINTEXT://a:65536", "PLAINTEXT://a:-1", "://a:1"] {
            assert!(parse(text, None, PROTOCOLS).is_err(), "{text}");
        }
        assert!(refused("PLAINTEXT://::1:9092", None).contains("in brackets"));
        assert!(refused("PLAINTEXT://[::1:9092", None).contains("no closing bracket"));
        assert!(refused("PLAINTEXT://a b:9092", None).contains("not a host name or address"));
    }

    #[test]
    fn an_advertised_address_without_a_port_gets_the_bound_one() {
        assert_eq!(with_port("A://host"), "A://host:0");
        assert_eq!(with_port("A://host:1"), "A://host:1");
        assert_eq!(with_port("A://[::1]"), "A://[::1]:0");
        assert_eq!(with_port("A://[::1]:1"), "A://[::1]:1");
        assert_eq!(
            with_known_ports("A://h:0, b://[::1]:0,C://c:3", "A://:0,B://:9093,C://:9"),
            "A://h:0, b://[::1]:9093,C://c:3"
        );
    }
}
