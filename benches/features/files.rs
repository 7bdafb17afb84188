//! Copies and checks of whole topics, registries and directories, and the start of a broker for a test.

use crate::broker::Broker;
use crate::monitoring::register;
use crate::{Bench, Comparison, Result, check, records};
use std::fs;
use std::process::Command;

const AIM: f64 = 3.0;
const SCHEMA: &str =
    r#"{"type": "object", "required": ["id"], "properties": {"id": {"type": "integer"}, "total": {"minimum": 0}}}"#;

pub fn copies(bench: &mut Bench) -> Result<()> {
    for count in [bench.scaled(1000), bench.scaled(500_000)] {
        of_records(bench, count)?;
    }
    for count in [bench.scaled(10), bench.scaled(1000)] {
        of_schemas(bench, count)?;
    }
    let broker = Broker::start(bench, &[])?;
    let run = |arguments: &'static [&str]| Ok(broker.run(arguments)?.0);
    let start = || run(&["dev", "--topics", "orders:3", "--exit-with-stdin"]);
    let comparison =
        Comparison { feature: "start and stop of `klamm dev`, as in fixtures", floor: "`klamm --version`", aim: AIM };
    bench.compare(&comparison, start, || run(&["--version"]))?;
    let comparison = Comparison { feature: "`klamm dev` with three nodes", floor: "three single brokers", aim: AIM };
    let three = || {
        broker
            .measure(|| (0..3).try_for_each(|_| broker.command(&["dev", "--topics", "orders:3", "--exit-with-stdin"])))
    };
    bench.compare(&comparison, || run(&["dev", "--nodes", "3", "--topics", "orders:3", "--exit-with-stdin"]), three)
}

fn of_records(bench: &mut Bench, count: usize) -> Result<()> {
    let broker = Broker::start(bench, &["log.segment.delete.delay.ms=0"])?;
    records::write_orders(&broker, count)?;
    broker.connect()?.create_topics(["orders".into()], 1)?;
    broker.command(&["produce", "orders", "--lines", "values.jsonl"])?;
    broker.register("orders-value", "JSON", SCHEMA)?;
    let run = |arguments: &[&str]| Ok(broker.run(arguments)?.0);
    let other = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(broker.file("."));
        broker.measure(|| {
            broker.command(&["--version"]).and_then(|()| check(program, command.output()?.status.success(), true))
        })
    };
    let mut compare = |feature: &str, floor, own: &dyn Fn() -> Result<_>, peer: &dyn Fn() -> Result<_>| {
        bench.compare(&Comparison { feature: &format!("{feature}, {count} records"), floor, aim: AIM }, own, peer)
    };
    let read = || run(&["consume", "orders", "-e"]);
    compare(
        "`schema check --topic`",
        "`consume`",
        &|| run(&["schema", "check", "orders-value", "--topic", "orders"]),
        &read,
    )?;
    let removed = |cost| Ok(fs::remove_dir_all(broker.file("copy")).map(|()| cost)?);
    let copy_files = || other("cp", &["-r", "--sparse=always", "data-1", "copy"]).and_then(removed);
    compare("`backup`", "a start and `cp`", &|| run(&["backup", "data-1", "copy"]).and_then(removed), &copy_files)?;
    broker.command(&["backup", "data-1", "stopped"])?;
    compare("`log cat`", "`consume`", &|| run(&["log", "cat", "stopped/orders-0"]), &read)?;
    let sums = || other("find", &["stopped", "-name", "*.log", "-exec", "cksum", "{}", "+"]);
    compare("`log verify`", "a start and `cksum`", &|| run(&["log", "verify", "stopped"]), &sums)?;
    let deleted = |cost| broker.command(&["topic", "delete", "copy", "--yes"]).map(|()| cost);
    let read_and_write = || {
        let both = || {
            broker
                .command(&["consume", "orders", "-e"])
                .and_then(|()| broker.command(&["produce", "copy", "--lines", "values.jsonl"]))
        };
        broker.measure(both).and_then(deleted)
    };
    compare(
        "`topic copy`",
        "`consume` and `produce`",
        &|| run(&["topic", "copy", "orders", "copy"]).and_then(deleted),
        &read_and_write,
    )
}

fn of_schemas(bench: &mut Bench, count: usize) -> Result<()> {
    let source = Broker::start(bench, &[])?;
    let register_all =
        |broker: &Broker| (0..count).try_for_each(|number| register(broker, &format!("subject-{number}")));
    register_all(&source)?;
    let get = |path: &str| {
        source.measure(|| (0..100).try_for_each(|_| source.get(&format!("{}{path}", source.registry)).map(drop)))
    };
    for path in ["/schemas/ids/1", "/subjects/subject-0/versions/latest"] {
        let feature = format!("100 times `GET {path}`, {count} subjects");
        let floor =
            || source.measure(|| (0..100).try_for_each(|_| source.get(&format!("{}/livez", source.console)).map(drop)));
        bench.compare(&Comparison { feature: &feature, floor: "`GET /livez`", aim: AIM }, || get(path), floor)?;
    }
    let mut targets = (0..2 * bench.options.rounds).map(|_| Broker::start(bench, &[])).collect::<Result<Vec<_>>>()?;
    let mut others = targets.split_off(bench.options.rounds);
    let copy = || {
        let target = targets.pop().ok_or("no target")?;
        Ok(target.run(&["schema", "copy", &source.registry, &target.registry])?.0)
    };
    let floor = || {
        let target = others.pop().ok_or("no target")?;
        target.measure(|| target.command(&["--version"]).and_then(|()| register_all(&target)))
    };
    let feature = format!("`schema copy`, {count} subjects");
    bench.compare(&Comparison { feature: &feature, floor: "a start and their registration", aim: AIM }, copy, floor)
}
