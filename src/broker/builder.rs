//! Builds and starts a broker inside another program, such as a test suite.

use super::secured::{Identity, Secured};
use super::temporary::{self, Temporary};
use super::threads::Threads;
use super::{Broker, Error, users};
use crate::config::{self, BrokerConfig, Flags, MirrorConfig, Password, StartTopic, TierConfig};
use crate::kraft::controller::NewTopic;
use crate::remote::Store;
use crate::runtime::logging::warn;
use crate::runtime::{Clock, Disk, on_blocking_pool};
use crate::tier::restore::{self, Restore};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

/// Settings of an ephemeral broker. They avoid delays and large internal topics.
pub(super) const EPHEMERAL: &str = r#"
[storage]
sync = "background"
flush_delay = "0ms"
[admin]
listen = "127.0.0.1:0"
open = true
write = true
[kafka]
"group.initial.rebalance.delay.ms" = 0
"log.segment.delete.delay.ms" = 1000
"offsets.topic.num.partitions" = 1
"transaction.state.log.num.partitions" = 1
"#;

/// Turns the schema registry on if this build has it, and then returns the address.
pub(super) fn add_registry(config: &mut BrokerConfig, address: SocketAddr) -> Option<SocketAddr> {
    let address = cfg!(feature = "console").then_some(address)?;
    config.admin.registry_listen = Some(host_and_port(address));
    Some(address)
}

pub(super) fn host_and_port(address: SocketAddr) -> config::HostPort {
    config::HostPort { host: address.ip().to_string(), port: address.port() }
}

/// Why a broker could not be built and started.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The settings are invalid.
    #[error(transparent)]
    Config(#[from] config::Error),
    /// The broker could not start.
    #[error(transparent)]
    Broker(#[from] Error),
    /// A topic could not be created.
    #[error("could not create topic {name}: {reason}")]
    Topic {
        /// The name of the topic.
        name: String,
        /// The error message, with Kafka's wording.
        reason: String,
    },
    /// The certificate for [`tls`](Builder::tls) could not be created.
    #[error("could not create a TLS certificate: {0}")]
    Certificate(String),
    /// The broker's threads could not be started.
    #[error("could not start the broker's threads: {0}")]
    NoThreads(#[source] io::Error),
    /// The temporary data directory could not be created or written.
    #[error("could not create temporary data: {0}")]
    NoPlace(#[source] io::Error),
}

/// Builds a broker. Without further calls, [`start`](Builder::start) starts the same broker as the command `klamm`.
///
/// Tests usually need an [`ephemeral`](Builder::ephemeral) broker: it listens on a free port, keeps its data in memory, and removes them
/// when it is dropped. One process can run any number of brokers.
///
/// ```
/// # mod klamm { pub use klamm_broker as broker; }
/// use klamm::broker::Broker;
/// use rskafka::client::ClientBuilder;
/// use rskafka::client::partition::{Compression, UnknownTopicHandling};
/// use rskafka::record::Record;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let broker = Broker::builder().ephemeral().topic("orders", 3).start().await?;
///
/// let client = ClientBuilder::new(vec![broker.address()]).build().await?;
/// let orders = client.partition_client("orders", 2, UnknownTopicHandling::Error).await?;
/// let order = Record { key: None, value: Some(b"one".into()), headers: Default::default(), timestamp: Default::default() };
/// let offsets = orders.produce(vec![order], Compression::NoCompression).await?;
/// let (records, _high_watermark) = orders.fetch_records(offsets[0], 1..1_000_000, 1_000).await?;
/// assert_eq!(records[0].record.value.as_deref(), Some(&b"one"[..]));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "a builder does nothing until `start` is called"]
pub struct Builder {
    is_ephemeral: bool,
    pub(super) flags: Flags,
    pub(super) topics: Vec<StartTopic>,
    pub(super) secured: Secured,
    pub(super) ingest_port: Option<u16>,
    mirrors: Vec<MirrorConfig>,
    backup_url: Option<String>,
}

impl Builder {
    /// Keeps the data in a temporary directory, in memory if possible. Listens on a free port of 127.0.0.1 unless
    /// [`listen`](Builder::listen) is called.
    pub fn ephemeral(mut self) -> Builder {
        self.is_ephemeral = true;
        self
    }

    /// Listens on an address, given as HOST:PORT. Port 0 selects a free port.
    pub fn listen(mut self, address: impl Into<String>) -> Builder {
        self.flags.listen.push(address.into());
        self
    }

    /// Sets the address to which clients connect, given as HOST or HOST:PORT.
    pub fn advertise(mut self, address: impl Into<String>) -> Builder {
        self.flags.advertise.push(address.into());
        self
    }

    /// Enables TLS. At startup, the broker creates a certificate for `localhost` and its addresses. Clients must trust the certificate
    /// authority in the file [`authority`](Broker::authority).
    pub fn tls(mut self) -> Builder {
        self.secured.is_encrypted = true;
        self
    }

    /// Requires clients to log in, and adds a user. They can use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Builder {
        self.secured.users.push((name.into(), password.into()));
        self
    }

    /// Takes records over HTTP on this port of 127.0.0.1, and in a cluster on the following ones too. Port 0 selects free ports.
    pub fn ingest(mut self, port: u16) -> Builder {
        self.ingest_port = Some(port);
        self
    }

    /// Sets the data directory.
    pub fn data_dir(mut self, path: impl Into<String>) -> Builder {
        self.flags.data_dir = Some(path.into());
        self
    }

    /// Sets a property of Kafka's server.properties.
    pub fn setting(mut self, name: &str, value: impl std::fmt::Display) -> Builder {
        self.flags.overrides.push(format!("{name}={value}"));
        self
    }

    /// Creates a topic at startup. Without a number of partitions, the broker's default applies.
    pub fn topic(self, name: impl Into<String>, partitions: impl Into<Option<i32>>) -> Builder {
        self.topic_with(StartTopic { name: name.into(), partitions: partitions.into(), ..StartTopic::default() })
    }

    /// Creates a topic with settings at startup.
    pub fn topic_with(mut self, topic: StartTopic) -> Builder {
        self.topics.push(topic);
        self
    }

    /// Adds a mirror of another cluster.
    #[doc(hidden)]
    pub fn mirror(mut self, mirror: MirrorConfig) -> Builder {
        self.mirrors.push(mirror);
        self
    }

    /// Begins with the backup in a bucket, and never writes there.
    #[doc(hidden)]
    pub fn restore(mut self, url: &str) -> Builder {
        self.backup_url = Some(url.to_owned());
        self
    }

    /// Starts the broker. When this returns, it accepts clients, and its topics are ready.
    ///
    /// If the caller's runtime has a single thread, as in a `#[tokio::test]`, the broker starts its own threads. It therefore also serves
    /// clients that block the caller's thread.
    ///
    /// # Errors
    /// The settings are invalid, or the broker or one of its topics could not be started.
    pub async fn start(self) -> Result<Broker, BuildError> {
        let Some(threads) = Threads::if_needed().map_err(BuildError::NoThreads)? else {
            return self.start_on_this_runtime().await;
        };
        let mut broker = threads.run(self.start_on_this_runtime()).await?;
        broker.threads = Some(threads);
        Ok(broker)
    }

    async fn start_on_this_runtime(mut self) -> Result<Broker, BuildError> {
        let mut data = None;
        if self.is_ephemeral {
            let made = if self.backup_url.is_some() { temporary::make_on_disk() } else { temporary::make() };
            let directory: Temporary = made.map_err(BuildError::NoPlace)?;
            self.flags.data_dir = Some(directory.path().display().to_string());
            data = Some(directory);
            if self.flags.listen.is_empty() {
                self.flags.listen.push("127.0.0.1:0".into());
            }
        }
        let authority = self.secure()?;
        let text = if self.is_ephemeral { EPHEMERAL } else { "" };
        let mut config = BrokerConfig::parse("the broker's own settings", text, &self.flags)?;
        config.mirrors.append(&mut self.mirrors);
        if let Some(port) = self.ingest_port {
            config.admin.ingest.listen = Some(host_and_port((Ipv4Addr::LOCALHOST, port).into()));
        }
        if self.is_ephemeral {
            // Only a single broker can be reset.
            config.close_unprotected_controller();
            add_registry(&mut config, (Ipv4Addr::LOCALHOST, 0).into());
        }
        if let Some(url) = self.backup_url.take() {
            config.tier = TierConfig { url: Some(url.clone()), is_read_only: true, ..TierConfig::default() };
            restore(url, &config).await.map_err(|error| BuildError::NoPlace(io::Error::other(error)))?;
        }
        let disk = if self.is_ephemeral { Disk::system().without_syncs() } else { Disk::system() };
        let mut broker = Broker::start_with(config, Clock::system(), disk).await?;
        broker.temporary = data;
        if let Err(error) = self.prepare(&mut broker, authority).await {
            // A dropped broker still writes files, even while its directory is being removed. The first error explains more.
            let _ = broker.shutdown().await;
            return Err(error);
        }
        Ok(broker)
    }

    /// Gives a running broker its certificate authority, users and topics.
    async fn prepare(self, broker: &mut Broker, authority: Option<String>) -> Result<(), BuildError> {
        if let Some(authority) = authority {
            let path = broker.config.data_dir.join("authority.pem");
            std::fs::write(&path, authority).map_err(BuildError::NoPlace)?;
            broker.authority = Some(path);
        }
        let users = self.secured.users.iter().map(|(name, password)| (name.clone(), Password(password.clone())));
        users::create_on_broker(&broker.services, users.collect()).await?;
        let topics = self.create_topics(broker).await?;
        if self.is_ephemeral {
            let _ = broker.services.first_topics.set(topics);
        }
        if let Some(services) = &broker.services.broker {
            services.mirrors.wait_for_topics().await;
        }
        Ok(())
    }

    /// Returns the topics as they were created.
    pub(super) async fn create_topics(&self, broker: &Broker) -> Result<Vec<NewTopic>, BuildError> {
        let topics: Vec<_> = self.topics.iter().map(|topic| NewTopic::configured(topic, &broker.config)).collect();
        for topic in &topics {
            let created = broker.services.create_topic(topic.clone()).await;
            created.map_err(|reason| BuildError::Topic { name: topic.name.clone(), reason })?;
        }
        Ok(topics)
    }

    /// Adds the settings for [`tls`](Builder::tls) and [`user`](Builder::user). Returns the certificate authority that clients must trust,
    /// if any.
    pub(super) fn secure(&mut self) -> Result<Option<String>, BuildError> {
        let protocol = self.secured.protocol();
        for address in self.flags.listen.iter_mut().filter(|address| !address.contains("://")) {
            *address = format!("{protocol}://{address}");
        }
        let mut settings = self.secured.login_settings();
        let mut authority = None;
        if self.secured.is_encrypted {
            let addresses = self.flags.listen.iter().chain(&self.flags.advertise);
            let host = |address: &String| {
                let address = address.rsplit("://").next().unwrap_or_default();
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                host.trim_matches(['[', ']']).to_owned()
            };
            let mut names: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
            names.extend(addresses.map(host).filter(|host| !host.is_empty()));
            names.sort_unstable();
            names.dedup();
            let made = Identity::make(names).map_err(|error| BuildError::Certificate(error.to_string()))?;
            settings.push(("ssl.keystore.type".into(), "PEM".into()));
            settings.push(("ssl.keystore.certificate.chain".into(), made.certificate));
            settings.push(("ssl.keystore.key".into(), made.key));
            authority = Some(made.authority);
        }
        // Settings of the caller take precedence, so they come last.
        let own = settings.into_iter().map(|(name, value)| format!("{name}={value}"));
        self.flags.overrides.splice(0..0, own);
        Ok(authority)
    }
}

/// Fills the data directory from a bucket. What the bucket lacks is only a warning.
async fn restore(url: String, config: &BrokerConfig) -> Result<(), restore::Error> {
    let path = config.data_dir.clone();
    let node_id = config.node_id;
    let runtime = tokio::runtime::Handle::current();
    let run = move || {
        runtime.block_on(
            Restore {
                store: &Store::open_for_command(&url)?,
                path: &path,
                node_id,
                is_partial: true,
                state: restore::State::Current,
                tiers_all: false,
                without: &[],
                announce: &|_, _| {},
            }
            .run(),
        )
    };
    on_blocking_pool(run).await?.losses.iter().for_each(|error| warn!(%error, "the copy of the bucket is incomplete"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_start_that_fails_on_a_topic_shuts_the_broker_down() {
        let data = tempfile::tempdir().unwrap();
        let mut builder = Broker::builder().listen("127.0.0.1:0").data_dir(data.path().display().to_string());
        builder.flags.admin_listen = Some(String::new());
        assert!(matches!(builder.topic("a", 0).start().await, Err(BuildError::Topic { .. })));
        assert!(data.path().join(".kafka_cleanshutdown").exists());
    }
}
