//! Odd texts, which have the meaning here that they have in Kafka: `tests/golden/kafka-4.3-texts.tsv`.

use crate::Providers;
use crate::sources::jaas::{self, LoginModule};
use crate::sources::properties::{self, Line};
use crate::sources::{login_file, text};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

const KAFKA_TEXTS: &str = include_str!("../../../tests/golden/kafka-4.3-texts.tsv");

/// The texts of a format, each with what Kafka reads in it; `None` where it refuses the text.
fn recorded_cases(format: &str) -> impl Iterator<Item = (String, Option<Value>)> {
    let rows =
        KAFKA_TEXTS.lines().filter_map(move |row| row.strip_prefix(format)?.strip_prefix('\t')?.split_once('\t'));
    rows.map(|(text, read)| (serde_json::from_str(text).unwrap(), serde_json::from_str(read).unwrap()))
}

fn object(pairs: impl IntoIterator<Item = (String, String)>) -> Value {
    pairs.into_iter().map(|(name, value)| (name, Value::from(value))).collect::<Map<_, _>>().into()
}

fn module(module: LoginModule) -> Value {
    json!([module.class, object(module.options)])
}

#[test]
fn properties_are_parsed_as_in_java() {
    let mut count = 0;
    for (text, expected) in recorded_cases("properties") {
        // Java rejects an invalid escape; here it stands for itself.
        let Some(expected) = expected else { continue };
        let text = text::decode_properties("f", text.as_bytes()).unwrap();
        let pairs = properties::parse(&text).into_iter().filter_map(|line| match line {
            Line::Pair(pair) => Some((pair.name, pair.value)),
            Line::Blank | Line::Comment(_) => None,
        });
        assert_eq!(object(pairs), expected, "{text:?}");
        count += 1;
    }
    assert!(count > 50);
}

#[test]
fn login_modules_are_parsed_as_in_kafka() {
    /// Values that Kafka only accepts in quotes.
    const TAKEN_WITHOUT_QUOTES: [&str; 3] = ["C required a=1b;", "C required a=b!;", "C required a=b:c;"];
    let mut count = 0;
    for (text, expected) in recorded_cases("jaas") {
        let read = jaas::parse(&text).ok().map(|read| json!([module(read)]));
        match expected {
            _ if TAKEN_WITHOUT_QUOTES.contains(&text.as_str()) => assert!(read.is_some(), "{text:?}"),
            // A line may end between quotes.
            None if text.contains("\"b\nc\"") => assert!(read.is_some(), "{text:?}"),
            // The class has no package here, and JaasContext refuses a second module.
            Some(Value::Array(modules)) if modules.len() == 1 => {
                let read = read.unwrap_or_else(|| panic!("{text:?} is refused"));
                assert_eq!(read[0][1], modules[0][1], "{text:?}");
                assert!(modules[0][0].as_str().unwrap().ends_with(read[0][0].as_str().unwrap()), "{text:?}");
            }
            Some(_) | None => assert_eq!(read, None, "{text:?}"),
        }
        count += 1;
    }
    assert!(count > 50);
}

#[test]
fn login_files_are_parsed_as_in_java() {
    let jvm = BTreeMap::from([("test.password", "x\"y")]);
    let mut count = 0;
    for (text, expected) in recorded_cases("login-file") {
        let sections = jaas::parse_sections(&text).ok().and_then(|sections| {
            let sections = sections.into_iter().map(|(name, mut modules)| {
                for value in modules.iter_mut().flat_map(|module| module.options.values_mut()) {
                    *value = login_file::expanded(value, &jvm).ok()?;
                }
                let modules: Vec<Value> = modules.into_iter().map(module).collect();
                Some((name, Value::from(modules)))
            });
            // Java has no section without a module.
            let sections =
                sections.collect::<Option<Vec<_>>>()?.into_iter().filter(|(_, modules)| *modules != json!([]));
            Some(Value::from(sections.collect::<Map<_, _>>()))
        });
        match expected {
            // As in `sasl.jaas.config`, single quotes are accepted.
            None if text.contains('\'') => assert!(sections.is_some(), "{text:?}"),
            expected => assert_eq!(sections, expected, "{text:?}"),
        }
        count += 1;
    }
    assert!(count > 20);
}

#[test]
fn references_are_resolved_as_in_kafka() {
    let providers = Providers::with_variables(|name| match name {
        "A" => Some("x".into()),
        "B" => Some("${env:A}".into()),
        "C" => Some(String::new()),
        _ => None,
    });
    let mut count = 0;
    for (text, expected) in recorded_cases("reference") {
        match providers.resolve(&text) {
            Ok(resolved) => assert_eq!(Some(resolved.into()), expected, "{text:?}"),
            // Kafka uses the reference itself as the value.
            Err(_) => assert_eq!(expected, Some(text.into())),
        }
        count += 1;
    }
    assert!(count > 10);
}
