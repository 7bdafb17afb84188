//! Compares brokers that implement Kafka's protocol, over real sockets: their CPU time and memory, and the latency for clients.
//!
//! The load generator is light: it encodes requests once, checks every response, and compares acknowledgements with the log end offsets. If
//! a broker loses records or returns wrong offsets, the table shows the failure instead of a figure. Runs are interleaved: A B C A B C. The
//! table shows medians and ranges. CPU times are compared by the best runs, latencies by the medians.
//! `docs/internals/benchmarks.md` describes the options.

mod admin;
#[path = "../../tests/support/certificates.rs"]
#[allow(dead_code)]
mod certificates;
mod cleaning;
mod cluster;
mod controller;
mod disk;
mod encryption;
mod failover;
mod fetch;
mod frames;
#[path = "../../tests/support/group_member.rs"]
mod group_member;
mod groups;
mod latency;
mod link;
mod members;
mod memory;
mod peer;
mod process;
mod produce;
mod queues;
mod report;
mod rows;
#[path = "../../tests/support/queues/share_session.rs"]
mod share_session;
#[allow(dead_code, reason = "the benchmark needs no internal topics")]
#[path = "../../tests/support/streams_member.rs"]
mod streams_member;
mod tier;
mod tools;
mod transactions;
mod wire;

use clap::Parser;
use peer::{Peer, Recipe};
use report::Results;
use rows::{Bench, Row};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The congestion control of the generator's sockets. It must also be the system's default, which brokers use for their responses.
const CONGESTION_CONTROL: &str = "reno";

/// Compare Klamm with other brokers
#[derive(Debug, Parser)]
struct Arguments {
    /// Add a broker: a shell command with {port} and {data}, and with {tls} and {identity} for rows under TLS. Can be repeated
    #[arg(long = "peer", value_name = "NAME=COMMAND")]
    peers: Vec<Recipe>,
    /// Add a controller for the row `controller`: a shell command with {port} and {data}, for a new cluster. Can be repeated
    #[arg(long = "controller", value_name = "NAME=COMMAND")]
    controllers: Vec<Recipe>,
    /// Warm up this broker for a minute, because it runs in a Java virtual machine. Can be repeated
    #[arg(long = "jvm", value_name = "NAME")]
    virtual_machines: Vec<String>,
    /// Measure only rows whose keys start with KEY. Can be repeated
    #[arg(long = "row", value_name = "KEY")]
    rows: Vec<String>,
    /// Run each row this many times, except long ones
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Start Klamm with this command instead of the binary of this build
    #[arg(long, value_name = "COMMAND")]
    klamm: Option<String>,
    /// Use this binary of Klamm for the rows `cluster`, `mirror`, `tier` and `failover`
    #[arg(long, value_name = "FILE", default_value = env!("CARGO_BIN_EXE_klamm"), hide_default_value = true)]
    binary: PathBuf,
    /// Keep the brokers' data in this directory, which needs 20 GB
    #[arg(long, value_name = "DIRECTORY", default_value = "target/tmp")]
    directory: PathBuf,
    /// Use the Apache Kafka jars in this directory. Without it, rows with Java clients are skipped, and the rows `cluster` lack Apache Kafka
    #[arg(long, value_name = "CLASS_PATH")]
    tools: Option<PathBuf>,
    /// Use this server of MinIO. Without it, the row `tier` is skipped
    #[arg(long, value_name = "FILE")]
    minio: Option<PathBuf>,
    #[command(flatten)]
    failover: failover::Options,
    /// Be a node of the minimal cluster
    #[arg(long, hide = true)]
    minimal: Option<cluster::minimal::Role>,
    /// List all rows
    #[arg(long)]
    list: bool,
    /// Passed by Cargo to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

const WARM_UP: Duration = Duration::from_secs(60);

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    if let Some(role) = arguments.minimal {
        return cluster::minimal::serve(role, &arguments.directory);
    }
    let is_chosen = |row: &&Row| arguments.rows.is_empty() || arguments.rows.iter().any(|key| row.key.starts_with(key));
    let chosen: Vec<&Row> = rows::all().filter(is_chosen).collect();
    let replicated: Vec<&Row> = cluster::rows().filter(is_chosen).collect();
    let mirrored: Vec<&Row> = cluster::mirror::ROWS.iter().filter(is_chosen).collect();
    let tiered: Vec<&Row> = tier::ROWS.iter().filter(is_chosen).collect();
    if arguments.list {
        let all = chosen.iter().chain(&replicated).chain(&mirrored).chain(&tiered);
        all.for_each(|row| println!("{}\t{}", row.key, row.title));
        failover::list(&arguments.rows).for_each(|(key, title)| println!("{key}\t{title}"));
        return Ok(());
    }
    let binary = std::fs::canonicalize(&arguments.binary)?;
    failover::run(&arguments.rows, arguments.runs, &binary, &arguments.failover)?;
    if chosen.is_empty() && replicated.is_empty() && mirrored.is_empty() && tiered.is_empty() {
        return Ok(());
    }
    check_congestion_control()?;
    let klamm = format!(
        "exec {} serve --listen 127.0.0.1:{{port}} --listen SSL://127.0.0.1:{{tls}} --data-dir {{data}} \
         --override ssl.keystore.type=PEM --override ssl.keystore.location={{identity}}",
        env!("CARGO_BIN_EXE_klamm")
    );
    let ours = Recipe { name: "klamm".into(), command: arguments.klamm.clone().unwrap_or(klamm) };
    let mut recipes: Vec<Recipe> = std::iter::once(ours).chain(arguments.peers.clone()).collect();
    std::fs::create_dir_all(&arguments.directory)?;
    let root = tempfile::tempdir_in(std::fs::canonicalize(&arguments.directory)?)?;
    let identity = encryption::prepare(root.path())?;
    for recipe in &mut recipes {
        recipe.command = recipe.command.replace("{identity}", &identity.to_string_lossy());
    }
    let controllers = std::iter::once(controller::klamm()).chain(arguments.controllers.clone());
    let mut bench = Bench::new(root.path(), binary, arguments.tools.clone(), controllers.collect());
    let start = |recipe: &Recipe| Peer::start(recipe, &root.path().join(&recipe.name));
    if !chosen.is_empty() {
        let peers: Vec<Peer> = recipes.iter().map(start).collect::<Result<_>>()?;
        for peer in peers.iter().filter(|peer| arguments.virtual_machines.contains(&peer.name)) {
            warm_up(&mut bench, peer, wire::warm_up)?;
        }
        print_table(&mut bench, &chosen, &peers, &arguments);
    }
    if !replicated.is_empty() {
        let mut peers = cluster::start_all(&bench)?;
        peers.extend(recipes.iter().find(|recipe| recipe.name == report::FLOOR).map(start).transpose()?);
        for peer in peers.iter().filter(|peer| peer.name == cluster::KAFKA) {
            warm_up(&mut bench, peer, cluster::warm_up)?;
        }
        print_table(&mut bench, &replicated, &peers, &arguments);
    }
    if !mirrored.is_empty() {
        let sources = cluster::mirror::start_sources(&bench)?;
        print_table(&mut bench, &mirrored, &sources, &arguments);
    }
    if !tiered.is_empty() && arguments.minio.is_none() {
        eprintln!("tier\tskipped: needs --minio");
    } else if !tiered.is_empty() {
        bench.minio.clone_from(&arguments.minio);
        let template = tier::start_template(&bench)?;
        print_table(&mut bench, &tiered, &[template], &arguments);
    }
    Ok(())
}

fn warm_up(bench: &mut Bench, peer: &Peer, load: fn(&mut Bench, &Peer) -> Result<()>) -> Result<()> {
    eprintln!("warming up {}", peer.name);
    let begun = Instant::now();
    while begun.elapsed() < WARM_UP {
        load(bench, peer)?;
    }
    Ok(())
}

fn print_table(bench: &mut Bench, rows: &[&Row], peers: &[Peer], arguments: &Arguments) {
    let names: Vec<String> = peers.iter().map(|peer| peer.name.clone()).collect();
    let mut all: BTreeMap<&str, Results> = BTreeMap::new();
    print!("{}", report::head(&names));
    for row in rows {
        if row.needs_tools && arguments.tools.is_none() {
            eprintln!("{}\tskipped: needs --tools", row.key);
            continue;
        }
        let results = run(bench, row, peers, arguments.runs);
        all.insert(row.key, results);
        print!("{}", report::lines(row.title, row.figures, row.key, &all, &names));
    }
    println!();
}

fn run(bench: &mut Bench, row: &Row, peers: &[Peer], runs: usize) -> Results {
    let mut results = Results::default();
    for _ in 0..if row.is_repeated { runs } else { 1 } {
        for peer in peers {
            let lacks_tls = row.needs_tls && !peer.recipe().speaks_tls();
            let lacks_controller = row.needs_controller && bench.controller(&peer.name).is_none();
            if results.failures.contains_key(&peer.name) || lacks_tls || lacks_controller {
                continue;
            }
            match (row.measure)(bench, peer) {
                Ok(values) if values.is_empty() => {}
                Ok(values) => {
                    eprintln!("{}\t{}\t{values:.3?}", row.key, peer.name);
                    results.values.entry(peer.name.clone()).or_default().push(values);
                }
                Err(error) => {
                    eprintln!("{}\t{}\tfailed: {error}", row.key, peer.name);
                    results.failures.insert(peer.name.clone(), error.to_string());
                }
            }
        }
    }
    results
}

/// Checks the system's default, which applies to the brokers' sockets unless they choose another one.
fn check_congestion_control() -> Result<()> {
    let name = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control")?;
    match name.trim() == CONGESTION_CONTROL {
        true => Ok(()),
        false => Err(format!(
            "the system's TCP congestion control is {}; run sysctl -w net.ipv4.tcp_congestion_control={CONGESTION_CONTROL}",
            name.trim()
        )
        .into()),
    }
}
