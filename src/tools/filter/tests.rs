//! Conditions and paths: their meaning, and their limits with random text.

use super::*;
use crate::record::{BatchBuilder, BatchView};
use crate::types::{Offset, TimestampMs};
use klamm_test_kit::caps::{Caps, hostile_json, runs_of};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;

#[test]
fn conditions_match_fields_and_json_values() {
    let value = br#"{"customer": {"id": 7}, "total": 120}"#;
    let headers: &[(&str, Option<&[u8]>)] = &[("trace", Some(b"a=b"))];
    let batch = BatchBuilder::new(Offset(0)).append(TimestampMs(5), Some(b"k1"), Some(value), headers).build();
    let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
    let record = records.next_record().unwrap().unwrap();
    for (condition, expected) in [
        ("key=k1", true),
        ("key=k", false),
        ("key!=k", true),
        ("key~^k", true),
        ("key!~^k", false),
        ("value~total", true),
        ("header.trace=a=b", true),
        ("header.span=", false),
        ("$.customer.id", true),
        ("$.customer.name", false),
        ("$[?@.id == 7]", true),
        ("$[?@.id == 7].id < 7", false),
        ("$.total > 100", true),
        ("$.total<=119.5", false),
        ("$.customer.id==7", true),
        ("$.customer.id != 7", false),
        ("$.customer == Ada", false),
    ] {
        assert_eq!(Filter::parse(condition).unwrap().matches(&record), expected, "{condition}");
    }
    for wrong in ["", "key", "colour red", "key~(", "$["] {
        assert!(Filter::parse(wrong).is_err(), "{wrong}");
    }
}

const ORDER: &str = r#"{"status": "paid", "total": 400, "zip": "01234", "price": "99.50", "gift": true, "state": "OR",
    "customer": {"first-name": "Ann Lee"}, "items": [{"sku": "a"}, {"sku": "b"}], "title": "War and Peace"}"#;

fn with_order<T>(key: &str, read: impl FnOnce(&RecordView<'_>) -> T) -> T {
    let mut batch = BatchBuilder::new(Offset(0));
    let batch =
        batch.append(TimestampMs(5), Some(key.as_bytes()), Some(ORDER.as_bytes()), &[("tries", Some(b"10"))]).build();
    let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
    read(&records.next_record().unwrap().unwrap())
}

#[test]
fn expressions_compare_fields_and_combine_comparisons() {
    for (condition, expected) in [
        ("status=paid", true),
        (" status == 'paid' ", true),
        ("status != paid", false),
        ("colour != red", false),
        ("total > 399 AND total<=400.0", true),
        ("total='400'", false),
        ("zip=01234 and zip != 1234 and zip > 999", true),
        ("price < 100 && gift=true", true),
        ("status > 5", false),
        ("total > 09 and total > .5 and total > +399", true),
        ("status > 2026-01-01 10:00 and status > 1.2.3 and status > nan and status > '1,000'", true),
        ("state = OR and customer.first-name = Ann Lee", true),
        (r"(customer.first-name ~ ^(Ann|Bo)\s\)?) and total !~ 5", true),
        ("items[*].sku=b and items[0].sku=a", true),
        ("title=\"War and Peace\"", true),
        ("status=paid or total=1 and gift=false", true),
        ("(status=paid or total=1) and gift=false", false),
        ("(key=b or key = a)", true),
        ("header.tries > 9", true),
        ("$.gift and $.items[?@.sku == 'b']", true),
    ] {
        let filter = Filter::parse(condition).unwrap();
        assert_eq!(with_order("a", |record| filter.matches(record)), expected, "{condition}");
        assert_eq!(filter.hint(), None, "{condition}");
    }
    for wrong in
        ["a=", "a=1 and", "a=1 b=2", "a=1,b=2", "a => 1", "(a=1", "a=1)", "a='x", "title=War and Peace", "a..b=1"]
    {
        assert!(Filter::parse(wrong).unwrap_err().contains("expected"), "{wrong}");
    }
    for amount in ["1,000", "399,5", "$399", "5 €"] {
        assert!(Filter::parse(&format!("total > {amount}")).unwrap_err().contains("a number such as"), "{amount}");
    }
}

#[test]
fn a_verbatim_condition_keeps_its_whole_text_and_gets_a_hint() {
    for (condition, key) in [("key=a or key=b", "a or key=b"), ("key = a", " a"), ("key==a", "=a"), ("key ~ a", " a")] {
        let filter = Filter::parse(condition).unwrap();
        assert_eq!([key, "a"].map(|key| with_order(key, |record| filter.matches(record))), [true, false]);
        assert!(filter.hint().unwrap().ends_with(&format!("'({condition})'")));
    }
    for condition in ["$.total > 1 and status=paid", "header.tries>=3"] {
        let matches = |text: &str| with_order("a", |record| Filter::parse(text).unwrap().matches(record));
        assert!(!matches(condition) && matches(&format!("({condition})")), "{condition}");
        assert!(Filter::parse(condition).unwrap().hint().is_some(), "{condition}");
    }
    for condition in ["key=a", "value=War and Peace", "$.title == War and Peace", "$.total > 1"] {
        assert_eq!(Filter::parse(condition).unwrap().hint(), None, "{condition}");
    }
}

#[test]
fn an_expression_that_starts_with_a_header_can_read_the_value() {
    let reads_only_headers = |text| Filter::parse(text).unwrap().reads_only_headers();
    assert_eq!(["header.a > 1 or total > 1", "(header.a=1 or header.b=1)"].map(reads_only_headers), [false, true]);
}

#[test]
fn a_field_that_no_record_has_gets_a_hint() {
    for (condition, advice) in [
        ("total=1 and stauts=paid", "is status"),
        ("$.totl > 1", "is total"),
        ("sku=a", "is items[*].sku"),
        ("header.trys=1", "is header.tries"),
        ("warehouse=1", "include customer, "),
    ] {
        let mut missing = MissingFields::new(&[Filter::parse(condition).unwrap()]);
        assert!(missing.hints().is_empty());
        with_order("a", |record| missing.add_record(record));
        assert!(matches!(&missing.hints()[..], [hint] if hint.contains(advice)), "{:?}", missing.hints());
    }
}

const DOCUMENT: &str =
    r#"{"a": [1, 2.0, "ab", {"a": [null, true], "b": 2}, [0, [3]]], "b": {"a": "b", "b": 2}, "é'\"": 1}"#;
const CAPS: Caps = Caps { stack_kib: 512, memory_mib: 32 };
const TOKENS: &[&str] = &[
    "$",
    "@",
    ".",
    "..",
    "a",
    "b",
    "*",
    "[",
    "]",
    "[?",
    "(",
    ")",
    "!",
    "&&",
    " and a=",
    "||",
    "==",
    "<",
    ",",
    ":",
    "-1",
    "0",
    "9223372036854775807",
    "-9223372036854775808",
    "'",
    "\"",
    "\\",
    "é",
    " ",
    "length(",
    "count(",
    "match(",
    "'a+'",
    "[*,*]",
    "..*",
    "[?@",
    "{99}",
    "|",
    "+",
    r"\w",
    "(?i)",
    r"\p{Any}",
];

fn try_matches(condition: &str, value: &str) -> Result<bool, TooExpensive> {
    apply(&Filter::parse(condition).unwrap(), value)
}

fn apply(filter: &Filter, value: &str) -> Result<bool, TooExpensive> {
    let batch = BatchBuilder::new(Offset(0)).append(TimestampMs(5), None, Some(value.as_bytes()), &[]).build();
    let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
    let record = records.next_record().unwrap().unwrap();
    filter.try_matches(&record)
}

#[test]
fn numbers_are_compared_exactly() {
    let value = r#"{"id": 9007199254740993, "top": 18446744073709551615, "half": 0.5, "ids": [9007199254740993]}"#;
    for (condition, expected) in [
        ("$.id == 9007199254740993", true),
        ("$.id == 9007199254740992", false),
        ("$.id > 9007199254740992", true),
        ("$.id > 9007199254740992.0", true),
        ("$.top != 18446744073709551614", true),
        ("$.id == 9007199254740993.0", true),
        ("$.id == 9007199254740992.00", false),
        ("$.ids[?@ == 9007199254740993.0]", true),
        ("$.top == 18446744073709551615.0", true),
        ("$.id < 1.2345678901234568e18", true),
        ("$.id > -1e18", true),
        ("$.top > -1", true),
        ("$.half > 0", true),
        ("$.ids[?@ == 9007199254740992]", false),
        ("$.ids[?@ >= 9007199254740993]", true),
        ("$.id == 9.007199254740993e15", true),
        ("$.id > 9007199254740992.5", true),
        ("$.top < 18446744073709551616", true),
    ] {
        assert_eq!(try_matches(condition, value), Ok(expected), "{condition}");
    }
    let value =
        r#"{"id": 12345678901234567890123, "sum": 1234567890123456.78, "price": 19.90, "text": "0.10000000000000001"}"#;
    for (condition, expected) in [
        ("id=12345678901234567890123", true),
        ("id=12345678901234567890124", false),
        ("sum=1234567890123456.78", true),
        ("sum > 1234567890123456.77", true),
        (r"price=19.9 and price ~ ^19\.90$", true),
        ("text > 0.1", true),
    ] {
        assert_eq!(try_matches(condition, value), Ok(expected), "{condition}");
    }
}

#[test]
fn no_spelling_of_a_value_hides_its_fields() {
    for value in [
        r#"{"status": "paid", "weight": NaN, "range": [-Infinity, Infinity, 1e999]}"#,
        "\u{feff}{\"status\": \"paid\"}",
        r#"{"note": "cut \ud83d", "status": "paid"}"#,
        r#"{"st\u0061tus": "p\u0061id"}"#,
        r#"{"status": "paid", "status": "new"}"#,
        r#"{"status": "new", "status": "paid"}"#,
    ] {
        for condition in ["status=paid", "$.status == paid", "$..status", "status ~ ^paid$"] {
            assert_eq!(try_matches(condition, value), Ok(true), "{condition} in {value}");
        }
        assert_eq!(try_matches("status=sent", value), Ok(false), "{value}");
    }
}

#[test]
fn a_filter_holds_if_it_does_for_any_field_with_the_name() {
    for (filter, expected) in [
        ("@.k == 'a'", true),
        ("@.k == 'bb'", true),
        ("!(@.k == 'a')", true),
        ("length(@.k) == 2", true),
        ("match(@.k, 'a')", true),
        ("@.k == 'c'", false),
        ("!(@.k != 'c')", false),
    ] {
        assert_eq!(try_matches(&format!("$[?{filter}]"), r#"[{"k": "a", "k": "bb"}]"#), Ok(expected), "{filter}");
    }
    let repeated = format!("[{{{}\"k\":0}}]", "\"k\":0,".repeat(5000));
    assert_eq!(try_matches("$[?length(@.k) != length(@.k)]", &repeated), Err(TooExpensive));
}

#[test]
fn nan_and_infinity_can_be_found() {
    let value = r#"{"nan": NaN, "top": Infinity, "word": "NaN", "hash": "12e45678"}"#;
    for (condition, expected) in [
        ("nan=NaN and word=NaN and nan != 1 and nan ~ ^NaN$", true),
        ("nan > 0 or nan <= 0", false),
        ("$.nan == NaN", true),
        ("$.word == NaN", true),
        ("$.nan != NaN", false),
        ("top > 1e999", true),
        ("$.hash == 12e45678", true),
    ] {
        assert_eq!(try_matches(condition, value), Ok(expected), "{condition}");
    }
}

#[test]
fn texts_beyond_a_limit_are_refused() {
    let nested = |open: &str, close: &str, count| format!("{}@.a{}", open.repeat(count), close.repeat(count));
    for (condition, expected) in [
        (format!("$[?{}]", nested("(", ")", 1000)), "nested deeper"),
        (format!("$[?{}]", nested("@[?", "]", 30)), "nested deeper"),
        (format!("$[?{}]", nested("!", "", 1000)), "nested deeper"),
        (format!("$[?{} > 1]", nested("length(", ")", 100)), "nested deeper"),
        (format!("key~{}", nested("(", ")", 1000)), "nested"),
        (format!("key={}", "a".repeat(5000)), "longer than"),
        (nested("(", ")", 1000), "nested deeper"),
        (r"a~\w{20} or ".repeat(10) + "a=1", "too large"),
        (r"key~\w{1000}".into(), "too large"),
        (format!("key~(?i){}", r"\p{Any}".repeat(500)), "too large"),
        ("key~((a{999}){999}){999}".into(), "too large"),
        (format!("$[?{}@]", r"search(@, '\\w{20}') && ".repeat(10)), "too large"),
        ("$[?match(@.a, @.b)]".into(), "in quotes"),
    ] {
        let error = Filter::parse(&condition).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert!(Filter::parse(r"key~^\w{32}$").is_ok());
}

#[test]
fn paths_that_multiply_their_nodes_are_stopped() {
    let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
    for path in ["[*,*,*,*]".repeat(14), "..*".repeat(40), format!("{}{}", "..[?$".repeat(10), "]".repeat(10))] {
        assert_eq!(try_matches(&format!("${path}"), &deep), Err(TooExpensive), "{path}");
    }
    assert_eq!(try_matches("$..[?@ == 1]", &deep), Ok(true));
}

#[test]
fn a_long_expression_is_not_applied_to_a_large_value() {
    let value = json_list(&"x".repeat(60_000), 2);
    for condition in ["value~a[ab]{4900}[cd]", "$[?search(@, 'a[ab]{4900}[cd]')]"] {
        assert_eq!(try_matches(condition, &value), Err(TooExpensive), "{condition}");
        assert_eq!(try_matches(condition, &json_list("x", 2)), Ok(false), "{condition}");
    }
    let ids: Vec<String> = (0..400).map(|id| format!("{id:03}-order")).collect();
    assert_eq!(try_matches(&format!("value~{}", ids.join("|")), &value.repeat(2)), Ok(false));
    assert_eq!(try_matches(&format!("value~id: ({})", ids.join("|")), &value.repeat(2)), Ok(false));
}

#[test]
fn a_trusted_expression_has_no_limit_of_size_or_work() {
    let value = format!("error, a timeout for a@b {}", "x".repeat(1 << 20));
    for condition in ["value~error.{0,1000}timeout", "value~[a-z]{6000}|a@b", &format!("value!={}", "x".repeat(5000))] {
        assert_eq!(apply(&Filter::parse_trusted(condition).unwrap(), &value), Ok(true), "{condition}");
    }
}

#[test]
fn a_value_with_a_million_objects_is_not_parsed() {
    let value = format!("[{}0]", "{},".repeat(1_000_000));
    assert_eq!(try_matches("$[0]", &value), Err(TooExpensive));
}

fn json_list(text: &str, count: usize) -> String {
    Value::from(vec![text; count]).to_string()
}

fn valid_path() -> impl Strategy<Value = String> {
    let index = || prop_oneof![Just(String::new()), (-6..7).prop_map(|index: i32| index.to_string())];
    let operand = || select(vec!["@", "@.b", "@[0]", "$.b.b", "2", "'ab'", "length(@)", "count(@.*)", "value(@..b)"]);
    let comparison = (operand(), select(vec!["==", "!=", "<", ">"]), operand());
    let segment = prop_oneof![
        select(vec![".a", ".b", ".*", "..a", "..*", "[-1]", "[0, 3]", r#"['é\'"', "b"]"#, "..[1]"])
            .prop_map(String::from),
        select(vec!["[?@.a]", "[?!@.a || (@.b && @.c)]", "[?match(@, 'a.')]", "[?search(@.a, 'b')]"])
            .prop_map(String::from),
        (index(), index(), index()).prop_map(|(start, end, step)| format!(".a[{start}:{end}:{step}]")),
        comparison
            .prop_filter("an order of other types is undefined", |(left, sign, right)| {
                sign.contains('=') || [left, right].contains(&&"2")
            })
            .prop_map(|(left, sign, right)| format!("..[?{left} {sign} {right}]")),
    ];
    prop::collection::vec(segment, 0..3).prop_map(|segments| format!("${}", segments.concat()))
}

proptest! {
    #[test]
    fn paths_select_what_another_implementation_selects(path in valid_path()) {
        let document = Document::parse(DOCUMENT.as_bytes()).unwrap().unwrap();
        let json: Value = serde_json::from_str(DOCUMENT).unwrap();
        let expected = serde_json_path::JsonPath::parse(&path).unwrap().query(&json).all();
        let nodes = JsonPath::parse(&path).unwrap().select(&document).unwrap();
        let found: Vec<Value> = nodes.iter().map(|node| serde_json::from_str(node.text()).unwrap()).collect();
        prop_assert_eq!(found.iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn any_condition_stays_within_the_caps(
        start in select(vec!["$", "$[?", "$..*", "value~", "", "(a=", "a~b or "]),
        rest in runs_of(TOKENS, &[1, 1, 1, 1, 14, 900]),
    ) {
        let memory = CAPS.run(|| {
            let _ = Filter::parse(&format!("{start}{rest}")).map(|filter| apply(&filter, DOCUMENT));
        });
        prop_assert!(memory.bytes_total < 256 << 20, "{:?}", memory);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_value_stays_within_the_caps(path in valid_path(), value in hostile_json()) {
        CAPS.run(|| {
            let _ = try_matches(&path, &value);
        });
    }
}
