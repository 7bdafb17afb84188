//! The commands that start Klamm and Apache Kafka in each role, with default settings wherever the rows allow it.

use crate::peer::Recipe;
use std::path::Path;
use std::time::Duration;

pub const KLAMM: &str = "klamm";
/// Klamm with `sync = "background"`.
pub const UNSYNCED: &str = "klamm-unsynced";
/// A cluster of Klamm whose nodes are known to share the machine, so that `acks=all` waits for the leader's disk.
pub const ONE_MACHINE: &str = "klamm-one-machine";
/// Another binary of Klamm.
pub const EARLIER: &str = "earlier";
pub const KAFKA: &str = "kafka";

/// The options of Apache Kafka's start script.
const JAVA: &str = "java -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35";
/// Rows wait until the files of a deleted topic are gone, which takes Apache Kafka a minute by default.
const QUICK_DELETION: &str = "log.segment.delete.delay.ms=1000 log.initial.task.delay.ms=1000";
const ONE_REPLICA: &str = "offsets.topic.replication.factor=1 transaction.state.log.replication.factor=1 \
    transaction.state.log.min.isr=1 share.coordinator.state.topic.replication.factor=1 share.coordinator.state.topic.min.isr=1";
const CLIENTS: &str = "PLAINTEXT://127.0.0.1:{port}";
const TLS_CLIENTS: &str = "SSL://127.0.0.1:{tls}";
const KEY: [&str; 2] = ["ssl.keystore.type=PEM", "ssl.keystore.location={identity}"];

/// What a process is.
#[derive(Clone, Copy, Debug)]
pub enum Role<'a> {
    SingleBroker,
    SingleBrokerWithTls,
    /// The only controller of a new cluster.
    Controller,
    /// A broker and controller. The nodes from 1 on have these ports for their controllers.
    Node {
        id: usize,
        controller_ports: &'a [u16],
    },
}

/// Starts this binary of Klamm.
pub fn klamm(binary: &Path, role: Role<'_>) -> Recipe {
    let options = match role {
        Role::SingleBroker => format!("--listen {CLIENTS}"),
        Role::SingleBrokerWithTls => {
            format!("--listen {CLIENTS} --listen {TLS_CLIENTS} --override {}", KEY.join(" --override "))
        }
        Role::Controller => "--node-id 100 --listen CONTROLLER://127.0.0.1:{port} --override process.roles=controller \
            --override controller.listener.names=CONTROLLER"
            .into(),
        Role::Node { id, controller_ports } => {
            format!("--node-id {id} --listen {CLIENTS} --controllers {}", voters(controller_ports))
        }
    };
    let command = format!("exec '{}' serve --data-dir {{data}} --admin-listen 127.0.0.1:0 {options}", binary.display());
    Recipe { name: KLAMM.into(), command }
}

/// The same Klamm, whose acknowledgements do not wait for the disk.
pub fn unsynced(klamm: &Recipe) -> Recipe {
    Recipe { name: UNSYNCED.into(), command: format!("export KLAMM_STORAGE_SYNC=background; {}", klamm.command) }
}

/// The same node of Klamm, which stands for one on a machine of its own.
pub fn on_own_machine(klamm: Recipe) -> Recipe {
    Recipe { command: format!("export KLAMM_TEST_OWN_MACHINE=1; {}", klamm.command), ..klamm }
}

/// The same broker, each of whose syncs takes `delay` longer.
pub fn with_slow_syncs(broker: &Recipe, delay: Duration) -> Recipe {
    let (calls, micros) = ("fdatasync,fsync", delay.as_micros());
    let tracer = format!(
        "exec strace -D -f -qq --seccomp-bpf -o /dev/null -e trace={calls} -e inject={calls}:delay_enter={micros} "
    );
    Recipe { name: broker.name.clone(), command: broker.command.replacen("exec ", &tracer, 1) }
}

/// The same Klamm or Apache Kafka, which applies retention each second.
pub fn with_quick_retention(broker: &Recipe) -> Recipe {
    let setting = "log.retention.check.interval.ms=1000";
    let command = broker.command.replace(QUICK_DELETION, &format!("{QUICK_DELETION} {setting}"));
    Recipe { name: broker.name.clone(), command: command.replace(" serve ", &format!(" serve --override {setting} ")) }
}

/// Starts Apache Kafka from this class path, and formats its directory first if that is new.
pub fn kafka(jars: &str, role: Role<'_>) -> Recipe {
    let single = |listeners: &str| {
        // `free_port` leaves this one free.
        let controller = "127.0.0.1:$(({port} + 1000))";
        format!(
            "node.id=1 process.roles=broker,controller controller.quorum.voters=1@{controller} \
             listeners={listeners},CONTROLLER://{controller} {ONE_REPLICA}"
        )
    };
    let settings = match role {
        Role::SingleBroker => single(CLIENTS),
        Role::SingleBrokerWithTls => format!("{} {}", single(&format!("{CLIENTS},{TLS_CLIENTS}")), KEY.join(" ")),
        Role::Controller => "node.id=100 process.roles=controller controller.quorum.voters=100@127.0.0.1:{port} \
            listeners=CONTROLLER://127.0.0.1:{port}"
            .into(),
        Role::Node { id, controller_ports } => format!(
            "node.id={id} process.roles=broker,controller controller.quorum.voters={} \
             listeners={CLIENTS},CONTROLLER://127.0.0.1:{} min.insync.replicas=2",
            voters(controller_ports),
            controller_ports[id - 1]
        ),
    };
    let command = format!(
        "printf '%s\\n' {settings} {QUICK_DELETION} log.dirs={{data}} controller.listener.names=CONTROLLER \
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL > {{data}}.properties; \
         [ -f {{data}}/meta.properties ] || \
         java -cp '{jars}' kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAQ --config {{data}}.properties && \
         exec {JAVA} -cp '{jars}' kafka.Kafka {{data}}.properties"
    );
    Recipe { name: KAFKA.into(), command }
}

fn voters(ports: &[u16]) -> String {
    (1..).zip(ports).map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
}
