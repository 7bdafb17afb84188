//! Times features through the interfaces that users call, each beside a floor or a peer, and prints the ratios, worst first.
//!
//! A cost is the CPU time of the broker, of the commands, and of this program. Each is the best of several rounds, in which the feature
//! and its floor take turns. Every result is checked. `docs/internals/benchmarks.md` describes the rows.

mod broker;
mod changes;
mod client;
mod contracts;
mod files;
mod floors;
mod monitoring;
mod overviews;
mod records;
mod relay;

use broker::Cost;
use clap::Parser;
use std::path::PathBuf;
use std::time::Duration;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
type AddRows = fn(&mut Bench) -> Result<()>;

/// Each group of rows starts its own brokers.
const GROUPS: [(&str, AddRows); 13] = [
    ("lag", monitoring::lag),
    ("lists", monitoring::lists),
    ("changes", changes::beside_many),
    ("joins", changes::joins),
    ("produce", records::produce),
    ("read", records::read),
    ("redrive", records::redrive),
    ("contracts", contracts::checks),
    ("http", contracts::http),
    ("overviews", overviews::on_one_node),
    ("cluster", overviews::on_three_nodes),
    ("distant", overviews::from_afar),
    ("copies", files::copies),
];

#[derive(Parser)]
struct Options {
    /// Run only these groups of rows.
    #[arg(value_parser = GROUPS.map(|(name, _)| name))]
    groups: Vec<String>,
    /// Measure this program instead of the one that cargo has built.
    #[arg(long, value_name = "FILE", default_value = env!("CARGO_BIN_EXE_klamm"))]
    binary: PathBuf,
    /// Compare searches with the module `duckdb` of this Python. Without it, they are compared with reading all records.
    #[arg(long, value_name = "PYTHON")]
    duckdb: Option<PathBuf>,
    /// Multiply the sizes of all inputs by this factor.
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Repeat each measurement this often.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Cargo passes this.
    #[arg(long, hide = true)]
    bench: bool,
}

/// The options, and the rows so far.
struct Bench {
    options: Options,
    rows: Vec<Row>,
}

struct Row {
    feature: String,
    floor: String,
    /// Those of the feature and of the floor.
    figures: [f64; 2],
    unit: &'static str,
    /// The highest ratio that is good enough.
    aim: f64,
    /// Kafka's requests that the feature has sent.
    requests: u64,
}

/// What a row compares.
struct Comparison<'a> {
    feature: &'a str,
    floor: &'a str,
    aim: f64,
}

impl Bench {
    fn scaled(&self, size: usize) -> usize {
        ((size as f64 * self.options.scale) as usize).max(1)
    }

    /// Adds a row with the CPU times of both.
    fn compare(
        &mut self,
        comparison: &Comparison<'_>,
        feature: impl FnMut() -> Result<Cost>,
        floor: impl FnMut() -> Result<Cost>,
    ) -> Result<()> {
        self.compare_by(|cost| cost.cpu, comparison, feature, floor)
    }

    fn compare_by(
        &mut self,
        time: fn(&Cost) -> Duration,
        comparison: &Comparison<'_>,
        mut feature: impl FnMut() -> Result<Cost>,
        mut floor: impl FnMut() -> Result<Cost>,
    ) -> Result<()> {
        let rounds = (0..self.options.rounds).map(|_| Ok([feature()?, floor()?])).collect::<Result<Vec<_>>>()?;
        let best = |side: usize| rounds.iter().map(|costs| costs[side]).min_by_key(time).ok_or("no round");
        let costs = [best(0)?, best(1)?];
        self.add(comparison, costs.map(|cost| time(&cost).as_secs_f64() * 1e3), "ms", costs[0].requests);
        Ok(())
    }

    fn add(
        &mut self,
        &Comparison { feature, floor, aim }: &Comparison<'_>,
        figures: [f64; 2],
        unit: &'static str,
        requests: u64,
    ) {
        let row = Row { feature: feature.into(), floor: floor.into(), figures, unit, aim, requests };
        eprintln!("{}", row.line());
        self.rows.push(row);
    }
}

impl Row {
    fn ratio(&self) -> f64 {
        self.figures[0] / self.figures[1]
    }

    fn line(&self) -> String {
        let Row { feature, floor, figures: [own, other], unit, aim, requests } = self;
        let (ratio, verdict) = (self.ratio(), if self.ratio() <= *aim { "" } else { ", missed" });
        let requests = if *requests == 0 { "–".into() } else { requests.to_string() };
        format!(
            "| {feature} | {own:.1} {unit} | {requests} | {floor} | {other:.1} {unit} | {ratio:.2} | {aim}{verdict} |"
        )
    }
}

fn main() -> Result<()> {
    let mut bench = Bench { options: Options::parse(), rows: Vec::new() };
    for (name, measure) in GROUPS {
        if bench.options.groups.is_empty() || bench.options.groups.iter().any(|wanted| wanted == name) {
            measure(&mut bench).map_err(|error| format!("{name}: {error}"))?;
        }
    }
    bench.rows.sort_by(|one, other| (other.ratio() / other.aim).total_cmp(&(one.ratio() / one.aim)));
    println!("| feature | cost | requests | floor or peer | cost | ratio | aim |\n|---|---|---|---|---|---|---|");
    bench.rows.iter().for_each(|row| println!("{}", row.line()));
    Ok(())
}

/// Fails unless a result is as expected.
fn check<T: PartialEq + std::fmt::Debug>(what: &str, found: T, expected: T) -> Result<()> {
    if found == expected { Ok(()) } else { Err(format!("{what}: expected {expected:?}, found {found:?}").into()) }
}
