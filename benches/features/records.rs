//! Writing, reading, searching and sending back records, with commands and with the console.

use crate::broker::{Broker, Cost, count_lines};
use crate::{Bench, Comparison, Result, check};
use serde_json::{Value, json};
use std::fmt::Write;
use std::fs;
use std::process::Command;
use std::time::Duration;

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "customer", "type": "string"},
    {"name": "status", "type": "string"}, {"name": "total", "type": "double"}, {"name": "note", "type": "string"}]}"#;
const PROTOBUF: &str = "syntax = \"proto3\"; message Order { int64 id = 1; string customer = 2; string status = 3; double total = 4; string note = 5; }";
/// One in so many orders has been returned.
const RETURNED_EVERY: usize = 5000;
const CONDITION: &str = "status=returned";
/// Prints the number of matches, and the CPU time of the query in seconds.
const DUCKDB: &str = r#"
import duckdb, sys, time
duckdb.sql("select 1").fetchall()
began = time.process_time()
rows = duckdb.execute("select * from read_ndjson(?) where status = 'returned'", [sys.argv[1]]).fetchall()
print(len(rows), time.process_time() - began)
"#;

/// Writes the same orders as `values.jsonl`, `records.jsonl` and `orders.csv`.
pub fn write_orders(broker: &Broker, count: usize) -> Result<()> {
    let (mut values, mut records, mut table) =
        (String::new(), String::new(), "id,customer,status,total,note\n".to_owned());
    for id in 0..count {
        let (customer, total) = (format!("customer-{}", id * 7919 % 10_007), (id * 31 % 50_000) as f64 / 100.0 + 0.5);
        let status = if id % RETURNED_EVERY == 0 { "returned" } else { ["paid", "open", "shipped"][id % 3] };
        let note = format!("deliver to door {} of building {}", id % 97, id % 1013);
        let value =
            format!(r#"{{"id":{id},"customer":"{customer}","status":"{status}","total":{total},"note":"{note}"}}"#);
        writeln!(values, "{value}")?;
        writeln!(records, "{}", json!({"key": customer, "payload": value}))?;
        writeln!(table, "{id},{customer},{status},{total},{note}")?;
    }
    let files = [("values.jsonl", values), ("records.jsonl", records), ("orders.csv", table)];
    Ok(files.into_iter().try_for_each(|(name, text)| fs::write(broker.file(name), text))?)
}

pub fn produce(bench: &mut Bench) -> Result<()> {
    let count = bench.scaled(500_000);
    let broker = with_orders(bench, count)?;
    let forms: [(&str, &str, &[&str]); 4] = [
        ("--csv", "json", &["--csv", "--numbers", "id,total", "orders.csv"]),
        ("-J", "json", &["-J", "records.jsonl"]),
        ("with Avro", "avro", &["--schema", "--lines", "values.jsonl"]),
        ("with Protobuf", "protobuf", &["--schema", "--lines", "values.jsonl"]),
    ];
    let run = |topic: &str, options: &[&str]| {
        let cost = broker.run(&[&["produce", topic], options].concat())?.0;
        check("produce", broker.run(&["consume", topic, "-e", "-f", "\\n", "--raw"])?.1, count)?;
        broker.run(&["topic", "trim", topic, "--before", "end", "--yes"]).map(|_| cost)
    };
    for (form, topic, options) in forms {
        let feature = format!("`produce` {form}, {count} records");
        let comparison = Comparison { feature: &feature, floor: "plain lines", aim: 2.0 };
        bench.compare(&comparison, || run(topic, options), || run("json", &["--lines", "values.jsonl"]))?;
    }
    Ok(())
}

pub fn read(bench: &mut Bench) -> Result<()> {
    let count = bench.scaled(500_000);
    let broker = with_orders(bench, count)?;
    broker.connect()?.create_topics(["wide".into()], 200)?;
    broker.run(&["produce", "wide", "-J", "records.jsonl"])?;
    let consume = |options: &[&str], expected: usize| {
        let (cost, lines) = broker.run(&[&["consume", "-e"], options].concat())?;
        check("consume", lines, expected).map(|()| cost)
    };
    let url = format!("{}/topics/wide/download?format=jsonl&from=oldest", broker.console);
    let download = || broker.measure(|| check("download", count_lines(&broker.get(&url)?), count));
    let feature = format!("a download, {count} records in 200 partitions");
    let comparison = Comparison { feature: &feature, floor: "`consume -J`", aim: 1.5 };
    bench.compare(&comparison, download, || consume(&["wide", "-J"], count))?;

    let last = count / 50;
    let megabytes = |options: &[&str], expected: usize| {
        let (bytes, lines) = broker.peak_memory(&[&["consume", "wide", "-e"], options].concat())?;
        check("consume", lines, expected).map(|()| bytes as f64 / 1e6)
    };
    let figures = [megabytes(&["--last", &last.to_string()], last)?, megabytes(&[], count)?];
    let comparison =
        Comparison { feature: &format!("memory of `consume --last {last}`"), floor: "reading all", aim: 1.0 };
    bench.add(&comparison, figures, "MB", 0);

    let matches = count.div_ceil(RETURNED_EVERY);
    let python = bench.options.duckdb.clone();
    let peer = || match &python {
        Some(python) => {
            search_with_duckdb(Command::new(python).args(["-c", DUCKDB]).arg(broker.file("values.jsonl")), matches)
        }
        None => consume(&["json"], count),
    };
    let floor = if python.is_some() { "DuckDB on the JSON" } else { "reading the JSON" };
    for (topic, format, aim) in [("json", "JSON", 1.0), ("avro", "Avro", 2.0), ("protobuf", "Protobuf", 2.0)] {
        let schema: &[&str] = if topic == "json" { &[] } else { &["--schema"] };
        broker.run(&[&["produce", topic], schema, &["--lines", "values.jsonl"]].concat())?;
        let aim = if python.is_some() { aim } else { 3.0 };
        let feature = format!("`--where` in {count} records of {format}");
        bench.compare(
            &Comparison { feature: &feature, floor, aim },
            || consume(&[topic, "--where", CONDITION], matches),
            peer,
        )?;
        let url =
            format!("{}/topics/{topic}/download?format=jsonl&from=oldest&where=status%3Dreturned", broker.console);
        let search = || broker.measure(|| check("search", count_lines(&broker.get(&url)?), matches));
        let feature = format!("the console's search in {count} records of {format}");
        bench.compare(&Comparison { feature: &feature, floor, aim }, search, peer)?;
    }
    Ok(())
}

/// Every tenth order has failed. The dead letters of all partitions alternate.
pub fn redrive(bench: &mut Bench) -> Result<()> {
    let letters = bench.scaled(10_000);
    let broker = with_orders(bench, 10 * letters)?;
    broker.connect()?.create_topics(["orders".into()], 12)?;
    broker.run(&["produce", "orders", "-z", "zstd", "-J", "records.jsonl"])?;
    broker.run(&["consume", "orders", "-e", "-J"])?;
    let output = fs::read_to_string(broker.file("output"))?;
    let mut failed =
        output.lines().step_by(10).map(serde_json::from_str).collect::<std::result::Result<Vec<Value>, _>>()?;
    failed.sort_by_key(|record| record["offset"].as_i64());
    for (topic, has_copies) in [("pointers", false), ("copies", true)] {
        let mut lines = String::new();
        for record in &failed {
            let origin = json!({
                "__dlq.errors.topic": "orders",
                "__dlq.errors.partition": record["partition"],
                "__dlq.errors.offset": record["offset"],
            });
            let [key, payload] = ["key", "payload"].map(|name| has_copies.then(|| &record[name]));
            writeln!(lines, "{}", json!({"key": key, "payload": payload, "headers": origin}))?;
        }
        fs::write(broker.file("letters.jsonl"), lines)?;
        broker.run(&["produce", topic, "-J", "letters.jsonl"])?;
    }
    let run = |topic: &str| {
        let cost = broker.run(&["redrive", topic, "--again", "--to", "json", "--yes"])?.0;
        check("redrive", broker.run(&["consume", "json", "-e"])?.1, letters)?;
        broker.run(&["topic", "trim", "json", "--before", "end", "--yes"]).map(|_| cost)
    };
    let feature = format!("`redrive` of {letters} dead letters, originals in zstd");
    let comparison = Comparison { feature: &feature, floor: "dead letters with copies", aim: 2.0 };
    bench.compare(&comparison, || run("pointers"), || run("copies"))
}

/// A broker with the files of the orders, and with an empty topic for each format.
fn with_orders(bench: &Bench, count: usize) -> Result<Broker> {
    let broker = Broker::start(bench, &["log.segment.delete.delay.ms=0"])?;
    write_orders(&broker, count)?;
    broker.connect()?.create_topics(["json", "avro", "protobuf"].map(str::to_owned), 4)?;
    broker.register("avro-value", "AVRO", AVRO)?;
    broker.register("protobuf-value", "PROTOBUF", PROTOBUF).map(|()| broker)
}

fn search_with_duckdb(command: &mut Command, matches: usize) -> Result<Cost> {
    let output = command.output()?;
    let printed = String::from_utf8(output.stdout)?;
    let (rows, seconds) =
        printed.trim().split_once(' ').ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    check("DuckDB", rows.parse()?, matches)?;
    Ok(Cost { cpu: Duration::from_secs_f64(seconds.parse()?), ..Cost::default() })
}
