//! Measures how long real clients pause when a node of three fails, for Klamm and for Apache Kafka. The rows `failover` of
//! `benches/brokers` run it; `docs/internals/benchmarks.md` has the variables.
//!
//! * Nodes and clients have their default timeouts. All clients run at once, so that one failure measures them all.
//! * One cluster serves all rounds of a side. The ledger of the fault tests runs beside the clients, with a light load.

mod clients;
mod large_state;
mod progress;
mod report;
mod round;
mod rows;

use std::time::Duration;

use crate::failover::cluster::{Cluster, Layout, WITH_ACLS};
use crate::failover::nodes::Program;
use crate::failover::{ONE_AT_A_TIME, ledger, variable};
use crate::support::console::Console;
use clients::{Client, Library, Settings};
use report::Line;
use round::{Round, wait_until_steady};
use rows::{Failure, ROWS, Row};

const SIDES: [(&str, &str, Program); 2] = [("klamm", "Klamm", Program::Klamm), ("kafka", "Kafka", Program::Kafka)];
const ROUNDS: usize = 3;
/// Longer than the timeouts of all clients.
const LIMIT_SECONDS: usize = 70;
/// Before each failure. franz-go requests metadata at most every five seconds, which would otherwise be part of the next pause.
const CALM: Duration = Duration::from_millis(5500);

#[test]
fn real_clients_continue_long_before_the_session_of_a_dead_node_ends() {
    let _alone = ONE_AT_A_TIME.lock();
    let libraries = [Library::Librdkafka, Library::KafkaPython];
    install(&libraries);
    let mut cluster = Cluster::start(&layout(Program::Klamm));
    let clients = libraries.map(|library| Client::start(&mut cluster, library, Settings::Default, 1));
    wait_until_steady(&mut cluster, &clients, Duration::from_millis(500));
    let victim = cluster.active_controller();
    let limit = Duration::from_secs(20);
    let round = Round { failure: Failure::ControllerDies, victim, other: victim % 3 + 1, limit, clients: &clients };
    let measured = round.play(&mut cluster);
    assert_eq!(measured.pauses.len(), 2 * libraries.len(), "each client writes and reads");
    // The session takes nine seconds.
    assert!(measured.pauses.values().all(|pause| pause.length < Duration::from_secs(4)), "{measured:?}");
    for (is_right, summary) in clients.map(Client::finish) {
        assert!(is_right, "{summary}");
    }
}

#[test]
fn transactions_and_share_groups_continue_while_a_link_or_a_port_is_down() {
    let _alone = ONE_AT_A_TIME.lock();
    install(&[Library::Java]);
    let mut cluster = Cluster::start(&layout(Program::Klamm));
    let other = cluster.active_controller() % 3 + 1;
    let clients = [Client::start(&mut cluster, Library::Java, Settings::Default, other)];
    for failure in [Failure::LinkFails, Failure::PortUnreachable] {
        wait_until_steady(&mut cluster, &clients, Duration::from_millis(500));
        // Shorter than the timeouts of requests.
        let limit = Duration::from_secs(25);
        let measured = Round { failure, victim: other % 3 + 1, other, limit, clients: &clients }.play(&mut cluster);
        assert_eq!(measured.pauses.len(), 5, "writes, reads, commits, transactions and the share group");
        assert!(measured.pauses.values().all(|pause| !pause.is_open), "{failure:?}: {measured:?}");
    }
    let [(is_right, summary)] = clients.map(Client::finish);
    assert!(is_right, "{summary}");
}

#[test]
fn a_failed_link_shows_in_the_log_the_metrics_and_the_timeline() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut cluster = Cluster::start(&Layout { has_default_timeouts: true, ..Layout::combined(Program::Klamm) });
    let observer = cluster.active_controller() % 3 + 1;
    let victim = observer % 3 + 1;
    // The console listens only on the loopback address.
    cluster.network.enter(observer);
    let console = Console::at("127.0.0.1:9644");
    let has_metric = |sample: &str| console.get("/metrics").1.contains(&format!("\n{sample}"));
    let failed_link = |direction| format!("klamm_failed_links{{broker=\"{victim}\",direction=\"{direction}\"}} 1");
    assert!(has_metric("klamm_link_failovers_total 0") && !has_metric("klamm_failed_links"));

    cluster.network.cut(victim, observer);
    cluster.network.cut(observer, victim);
    cluster.wait_until("the follower was removed", |_| has_metric("klamm_link_failovers_total 1"));
    assert!(has_metric(&failed_link("in")) && has_metric(&failed_link("out")));
    assert_eq!(cluster.node(observer).log().matches("removed a follower from ISRs").count(), 1);
    cluster.network.heal();
    cluster.wait_until_settled();

    cluster.network.block_port(victim, 9092);
    let event = format!("Broker {victim} gave way");
    cluster.wait_until("the timeline has the cause", |_| console.get("/events").1.contains(&event));
    cluster.wait_until("it is logged", |cluster| cluster.node(victim).log().contains("gave up leaderships"));
    assert!(has_metric(&failed_link("out")) && !has_metric(&failed_link("in")));
}

#[test]
#[ignore = "prints figures; needs an optimized broker"]
fn pauses_of_clients_after_each_failure() {
    let _alone = ONE_AT_A_TIME.lock();
    let rows: Vec<_> = ROWS.iter().filter(|row| is_selected("KLAMM_TEST_ROWS", row.key)).collect();
    let sides: Vec<_> = SIDES.into_iter().filter(|(key, ..)| is_selected("KLAMM_TEST_SIDES", key)).collect();
    assert!(!rows.is_empty() && !sides.is_empty(), "KLAMM_TEST_ROWS or KLAMM_TEST_SIDES selects nothing");
    install(&Library::ALL);
    let mut lines = Vec::new();
    let mut failed = Vec::new();
    for (_, side, program) in &sides {
        // With 10,000 partitions, three nodes of Apache Kafka overload two cores: clients pause even without a failure.
        let is_limited = *program == Program::Kafka && std::env::var_os("KLAMM_TEST_SIDES").is_none();
        let fits = |row: &&Row| !is_limited || row.failure != Failure::DiesWithManyPartitions;
        let rows: Vec<_> = rows.iter().copied().filter(fits).collect();
        // In a thread of its own, which enters the network of the cluster. After a panic, the finished rounds are still printed.
        let measure = || measure_side(side, *program, &rows, &mut lines);
        if std::thread::scope(|scope| scope.spawn(measure).join()).is_err() {
            failed.push(*side);
        }
    }
    println!("\n{}", report::head());
    for row in &rows {
        for settings in [Settings::Default, Settings::Tuned] {
            let of_row = lines.iter().filter(|line| line.row.key == row.key);
            of_row.filter_map(|line| line.render(settings)).for_each(|line| println!("{line}"));
        }
    }
    println!();
    for (_, side, _) in sides {
        let verdict = if failed.contains(&side) { "FAILED; see above" } else { "nothing acknowledged was lost" };
        println!("Ledger of {side}: {verdict}.");
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// Whether a variable is missing, or has the beginning of `key` in its list.
fn is_selected(variable: &str, key: &str) -> bool {
    std::env::var(variable).map_or(true, |list| list.split(',').any(|start| key.starts_with(start)))
}

fn install(libraries: &[Library]) {
    libraries.iter().for_each(|library| drop(library.program()));
}

fn layout(program: Program) -> Layout {
    Layout { settings: WITH_ACLS.into(), has_default_timeouts: true, ..Layout::combined(program) }
}

/// Adds a line for each row. Panics if a ledger is wrong.
fn measure_side(side: &'static str, program: Program, rows: &[&'static Row], lines: &mut Vec<Line>) {
    let ledger_program = ledger::program();
    let mut cluster = Cluster::start(&layout(program));
    let ledger_clients = ledger::start_light(ledger_program, &cluster);
    let coordinator = cluster.active_controller() % 3 + 1;
    let start =
        |cluster: &mut Cluster, settings| Library::ALL.map(|one| Client::start(cluster, one, settings, coordinator));
    let mut clients = Vec::from(start(&mut cluster, Settings::Default));
    let mut ledgers = Vec::new();
    for row in rows {
        let is_silent =
            matches!(row.failure, Failure::Vanishes | Failure::Freezes | Failure::Flaps | Failure::PortUnreachable);
        if !is_silent {
            ledgers.extend(clients.drain(Library::ALL.len()..).map(Client::finish));
        } else if clients.len() == Library::ALL.len() {
            clients.extend(start(&mut cluster, Settings::Tuned));
        }
        if row.failure == Failure::DiesWithManyOffsets {
            let group = clients.iter().find_map(|client| client.group.as_deref()).expect("Java commits");
            large_state::commit_many_offsets(&mut cluster, coordinator, group);
        }
        if row.failure == Failure::DiesWithManyPartitions {
            large_state::create_many_partitions(&mut cluster);
        }
        lines.push(Line { row, side, rounds: Vec::new() });
        measure_row(&mut cluster, &clients, coordinator, lines.last_mut().expect("a line was just added"));
    }
    ledgers.extend(clients.into_iter().map(Client::finish));
    ledgers.iter().for_each(|(_, summary)| println!("{side}: {summary}"));
    ledger::check(ledger_clients, &mut cluster);
    assert!(ledgers.iter().all(|(is_right, _)| *is_right), "a ledger of {side} is wrong");
}

fn measure_row(cluster: &mut Cluster, clients: &[Client], coordinator: u8, line: &mut Line) {
    let failure = line.row.failure;
    let limit = Duration::from_secs(variable("KLAMM_TEST_SECONDS").unwrap_or(LIMIT_SECONDS) as u64);
    for number in 0..rounds(failure) {
        wait_until_steady(cluster, clients, CALM);
        let active = cluster.active_controller();
        let plain = (1..=3).find(|id| ![active, coordinator].contains(id)).expect("there are three nodes");
        let victim = match failure {
            Failure::BrokerDies | Failure::LinkFails => plain,
            Failure::CoordinatorDies | Failure::DiesWithManyOffsets => coordinator,
            Failure::ControllerDies => active,
            _ => [plain, active, coordinator][number % 3],
        };
        let other = (1..=3).find(|id| ![active, victim].contains(id)).expect("there are three nodes");
        let round = Line { rounds: vec![Round { failure, victim, other, limit, clients }.play(cluster)], ..*line };
        for text in [Settings::Default, Settings::Tuned].into_iter().filter_map(|settings| round.render(settings)) {
            eprintln!("{text} node {victim}; controller {active}, coordinator {coordinator}");
        }
        line.rounds.extend(round.rounds);
    }
}

/// A round that waits for the timeouts of clients takes a minute, and runs once by default.
fn rounds(failure: Failure) -> usize {
    use Failure::*;
    match failure {
        BrokerDies | CoordinatorDies | ControllerDies | Restart => variable("KLAMM_TEST_ROUNDS").unwrap_or(ROUNDS),
        Vanishes | Freezes | LinkFails | Flaps | PortUnreachable | DiesWithManyOffsets | DiesWithManyPartitions => {
            variable("KLAMM_TEST_LONG_ROUNDS").unwrap_or(1)
        }
    }
}
