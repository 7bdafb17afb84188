//! Compares brokers that implement Kafka's protocol, over real sockets: their CPU time and memory, and the latency for clients.
//!
//! The load generator is light: it encodes requests once, checks every response, and compares acknowledgements with the log end offsets. If
//! a broker loses records or returns wrong offsets, the table shows the failure instead of a figure. Runs are interleaved: A B C A B C. The
//! table shows medians and ranges. CPU times are compared by the best runs, latencies by the medians.
//! `docs/internals/benchmarks.md` describes the options.

mod admin;
mod aged;
#[path = "../../tests/support/certificates.rs"]
#[allow(dead_code)]
mod certificates;
mod cleaning;
mod cluster;
mod controller;
mod disk;
#[path = "../../tests/support/disk_usage.rs"]
mod disk_usage;
mod encryption;
mod failover;
mod fetch;
mod frames;
#[path = "../../tests/support/group_member.rs"]
mod group_member;
mod groups;
mod latency;
mod limits;
mod link;
mod members;
mod memory;
mod minimal;
mod peer;
mod process;
mod produce;
mod queues;
mod recipes;
mod report;
mod rows;
#[path = "../../tests/support/queues/share_session.rs"]
mod share_session;
mod slow_disk;
#[allow(dead_code, reason = "the benchmark needs no internal topics")]
#[path = "../../tests/support/streams_member.rs"]
mod streams_member;
mod synced;
mod tail;
mod tier;
mod tools;
mod transactions;
mod volume;
mod wire;

use clap::Parser;
use peer::{Peer, Recipe};
use recipes::{EARLIER, KAFKA, KLAMM, ONE_MACHINE, Role};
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
    /// Leave out the rows whose keys contain TEXT, except those of `failover`. Can be repeated
    #[arg(long = "skip", value_name = "TEXT")]
    skipped: Vec<String>,
    /// Run each row this many times, except long ones
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Start a single broker of Klamm with this command
    #[arg(long, value_name = "COMMAND")]
    klamm: Option<String>,
    /// Use this binary of Klamm
    #[arg(long, value_name = "FILE", default_value = env!("CARGO_BIN_EXE_klamm"), hide_default_value = true)]
    binary: PathBuf,
    /// Add this other binary of Klamm as `earlier`, alone and as a cluster
    #[arg(long, value_name = "FILE")]
    earlier: Option<PathBuf>,
    /// Keep the brokers' data in this directory, which needs 25 GB
    #[arg(long, value_name = "DIRECTORY", default_value = "target/tmp")]
    directory: PathBuf,
    /// Add Apache Kafka from the jars in this directory. Without it, rows with Java clients are skipped
    #[arg(long, value_name = "CLASS_PATH")]
    tools: Option<PathBuf>,
    /// Add MirrorMaker 2 from the jars in this directory to the row `mirror`
    #[arg(long, value_name = "CLASS_PATH")]
    mirror_maker: Option<PathBuf>,
    /// Use this server of MinIO. Without it, the row `tier` is skipped
    #[arg(long, value_name = "FILE")]
    minio: Option<PathBuf>,
    #[command(flatten)]
    failover: failover::Options,
    /// Be the floor, or a node of the minimal cluster
    #[arg(long, hide = true)]
    minimal: Option<minimal::Role>,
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
        return minimal::serve(role, &arguments.directory);
    }
    let is_named = |row: &Row| arguments.rows.is_empty() || arguments.rows.iter().any(|key| row.key.starts_with(key));
    let is_chosen = |row: &&Row| is_named(row) && !arguments.skipped.iter().any(|part| row.key.contains(part));
    let chosen: Vec<&Row> = rows::all().filter(is_chosen).collect();
    let synced: Vec<&Row> =
        [synced::ROWS, slow_disk::ROWS, volume::ROWS, tail::ROWS].into_iter().flatten().filter(is_chosen).collect();
    let replicated: Vec<&Row> = cluster::rows().filter(is_chosen).collect();
    let mirrored: Vec<&Row> = cluster::mirror::ROWS.iter().filter(is_chosen).collect();
    let tiered: Vec<&Row> = tier::ROWS.iter().filter(is_chosen).collect();
    if arguments.list {
        let all = chosen.iter().chain(&synced).chain(&replicated).chain(&mirrored).chain(&tiered);
        all.for_each(|row| println!("{}\t{}", row.key, row.title));
        failover::list(&arguments.rows).for_each(|(key, title)| println!("{key}\t{title}"));
        return Ok(());
    }
    let binary = std::fs::canonicalize(&arguments.binary)?;
    // Comes first, because it may download its clients. Its failure does not cost the other rows.
    let failovers = failover::run(&arguments.rows, arguments.runs, &binary, &arguments.failover);
    if chosen.is_empty() && synced.is_empty() && replicated.is_empty() && mirrored.is_empty() && tiered.is_empty() {
        return failovers;
    }
    ensure_congestion_control()?;
    std::fs::create_dir_all(&arguments.directory)?;
    let root = tempfile::tempdir_in(std::fs::canonicalize(&arguments.directory)?)?;
    let identity = encryption::prepare(root.path())?;
    let mut bench = Bench::new(root.path(), binary, arguments.tools.clone());
    bench.controllers = recipes_for(&bench, Role::Controller, &arguments.controllers);
    let ours = arguments.klamm.clone().map(|command| Recipe { name: KLAMM.into(), command });
    let given: Vec<Recipe> = ours.into_iter().chain([minimal::floor()?]).chain(arguments.peers.clone()).collect();
    bench.earlier = arguments.earlier.as_ref().map(std::fs::canonicalize).transpose()?;
    let start = |recipe: &Recipe| {
        let command = recipe.command.replace("{identity}", &identity.to_string_lossy());
        Peer::start(&Recipe { name: recipe.name.clone(), command }, &root.path().join(&recipe.name))
    };
    // Only the rows under TLS get a listener with TLS, because it costs time at the start, and memory.
    let (encrypted, plain): (Vec<&Row>, Vec<&Row>) = chosen.iter().partition(|row| row.needs_tls);
    let tables: [(_, _, WarmUp); 2] =
        [(plain, Role::SingleBroker, wire::warm_up), (encrypted, Role::SingleBrokerWithTls, encryption::warm_up)];
    for (rows, role, load) in tables.into_iter().filter(|(rows, ..)| !rows.is_empty()) {
        let mut recipes = recipes_for(&bench, role, &given);
        recipes.retain(|recipe| !rows[0].needs_tls || recipe.speaks_tls());
        for recipe in recipes.iter_mut().filter(|recipe| [KLAMM, EARLIER].contains(&&*recipe.name)) {
            recipe.command = recipes::unsynced(recipe).command;
        }
        let peers: Vec<Peer> = recipes.iter().map(start).collect::<Result<_>>()?;
        for peer in peers.iter().filter(|peer| peer.name == KAFKA || arguments.virtual_machines.contains(&peer.name)) {
            warm_up(&mut bench, peer, load)?;
        }
        println!("Without syncs: Klamm runs with `sync = \"background\"`.\n");
        print_table(&mut bench, &rows, &peers, &arguments);
    }
    if !synced.is_empty() {
        let mut recipes = recipes_for(&bench, Role::SingleBroker, &given);
        recipes.retain(|recipe| recipe.name != report::FLOOR);
        recipes.insert(1, recipes::unsynced(&recipes[0]));
        let start = |recipe: &Recipe| {
            Peer::start(&recipes::with_quick_retention(recipe), &root.path().join(format!("synced-{}", recipe.name)))
        };
        let peers: Vec<Peer> = recipes.iter().map(start).collect::<Result<_>>()?;
        for peer in peers.iter().filter(|peer| peer.name == KAFKA || arguments.virtual_machines.contains(&peer.name)) {
            warm_up(&mut bench, peer, wire::warm_up)?;
        }
        println!("With default settings: only `{KLAMM}` waits for the disk.\n");
        print_table(&mut bench, &synced, &peers, &arguments);
    }
    if !replicated.is_empty() {
        let peers = cluster::start_all(&bench)?;
        for peer in peers.iter().filter(|peer| peer.name == KAFKA) {
            warm_up(&mut bench, peer, cluster::warm_up)?;
        }
        println!(
            "`{KLAMM}` runs as on three machines: only transactions wait for the disk. With `{ONE_MACHINE}`, `acks=all` does too.\n"
        );
        print_table(&mut bench, &replicated, &peers, &arguments);
    }
    if !mirrored.is_empty() {
        bench.mirror_maker.clone_from(&arguments.mirror_maker);
        let sources = cluster::mirror::start_sources(&bench)?;
        println!("The follower's cluster runs as on three machines, and does not wait for the disk.\n");
        print_table(&mut bench, &mirrored, &sources, &arguments);
    }
    if !tiered.is_empty() && arguments.minio.is_none() {
        eprintln!("tier\tskipped: needs --minio");
    } else if !tiered.is_empty() {
        bench.minio.clone_from(&arguments.minio);
        let template = tier::start_template(&bench)?;
        print_table(&mut bench, &tiered, &[template], &arguments);
    }
    failovers
}

/// Klamm, Apache Kafka if its jars are known, and the `given` programs. These replace one of the same name.
fn recipes_for(bench: &Bench, role: Role<'_>, given: &[Recipe]) -> Vec<Recipe> {
    let mut all = vec![recipes::klamm(bench.binary(), role)];
    all.extend(bench.earlier.iter().map(|binary| Recipe { name: EARLIER.into(), ..recipes::klamm(binary, role) }));
    all.extend(bench.jars().ok().map(|jars| recipes::kafka(&jars, role)));
    for recipe in given {
        match all.iter_mut().find(|known| known.name == recipe.name) {
            Some(known) => known.clone_from(recipe),
            None => all.push(recipe.clone()),
        }
    }
    all
}

/// A load of a few seconds.
type WarmUp = fn(&mut Bench, &Peer) -> Result<()>;

fn warm_up(bench: &mut Bench, peer: &Peer, load: WarmUp) -> Result<()> {
    eprintln!("warming up {}", peer.name);
    let begun = Instant::now();
    while begun.elapsed() < WARM_UP {
        load(bench, peer)?;
    }
    Ok(())
}

fn print_table(bench: &mut Bench, rows: &[&Row], peers: &[Peer], arguments: &Arguments) {
    if peers.is_empty() {
        return;
    }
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
            let lacks_controller = row.needs_controller && bench.controller(&peer.name).is_none();
            let is_beyond_floor = minimal::lacks_row(peer, row.key);
            if results.failures.contains_key(&peer.name) || lacks_controller || is_beyond_floor {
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

/// The system's default applies to the brokers' sockets. If it is another one, root continues in a network namespace of its own.
fn ensure_congestion_control() -> Result<()> {
    const DEFAULT: &str = "/proc/sys/net/ipv4/tcp_congestion_control";
    let name = std::fs::read_to_string(DEFAULT)?;
    let name = name.trim();
    if name == CONGESTION_CONTROL {
        return Ok(());
    }
    // SAFETY: a new network namespace affects no memory and no open file.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
        let advice = format!("run as root, or sysctl -w net.ipv4.tcp_congestion_control={CONGESTION_CONTROL}");
        return Err(format!("the system's TCP congestion control is {name}; {advice}").into());
    }
    if !std::process::Command::new("ip").args(["link", "set", "lo", "up"]).status()?.success() {
        return Err("could not start the loopback device".into());
    }
    Ok(std::fs::write(DEFAULT, CONGESTION_CONTROL)?)
}
