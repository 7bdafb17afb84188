use super::*;
use klamm_test_kit::caps::{Caps, runs_of};
use proptest::prelude::*;

const TABLE: &str = include_str!("expressions.txt");

fn matching<'a>(expression: &str, names: &[&'a str]) -> Result<Vec<&'a str>, InvalidExpression> {
    let line_feeds = |text: &str| text.replace('␤', "\n");
    let expression = compile(&line_feeds(expression))?;
    Ok(names.iter().copied().filter(|name| expression.matches(&line_feeds(name)).unwrap()).collect())
}

#[test]
fn expressions_match_the_same_names_as_in_re2j() {
    let mut lines = TABLE.lines().skip_while(|line| line.starts_with('#'));
    let names: Vec<&str> = lines.next().unwrap().split(' ').collect();
    let mut count = 0;
    for line in lines.skip(1) {
        let (expression, expected) = line.split_once('\t').unwrap();
        let found = match matching(expression, &names) {
            Ok(found) => found.join(" "),
            // RE2/J returns no reason for this one.
            Err(error) if error.0 == "missing opening (" => "error: regexp/syntax: internal error".to_owned(),
            Err(error) => format!("error: {error}"),
        };
        assert_eq!(found, expected, "{expression}");
        count += 1;
    }
    assert!(count > 200, "{count} expressions");
}

#[test]
fn an_expression_may_name_thousands_of_topics() {
    let names: Vec<String> =
        (0..2000).map(|number| format!("eu.orders.of-customer-{number}.created_or_changed")).collect();
    let expression: Vec<String> = names.iter().map(|name| format!(r"\Q{name}\E")).collect();
    let expression = compile(&expression.join("|")).unwrap();
    assert!(names.iter().all(|name| expression.matches(name).unwrap()));
    assert!(!expression.matches("eu.orders.of-customer-2000.created_or_changed").unwrap());
}

#[test]
fn costly_expressions_are_refused_quickly() {
    let refused = |expression: &str| {
        let since = thread_time();
        let error = compile(expression).unwrap_err().to_string();
        (error, thread_time() - since < Duration::from_secs(10))
    };
    let long = "a".repeat(EXPRESSION_BYTES_MAX + 1);
    assert_eq!(refused(&long), ("it is longer than 256 KiB".into(), true));
    let large = "it takes more than 8 MiB of memory when compiled";
    assert_eq!(refused("((a{1000}){1000}){1000}"), (large.into(), true));
    assert_eq!(refused(&r"\pL".repeat(2000)), (large.into(), true));
    for class in [r"\pL", r"(?i)\p{Any}", r"(?i)[a\W]"] {
        let expression = class.repeat(EXPRESSION_BYTES_MAX / class.len());
        Caps { stack_kib: 2048, memory_mib: 64 }.run(|| assert!(refused(&expression).0.contains("character classes")));
    }
    let nested = "its groups or repetitions are nested too deeply";
    assert_eq!(refused(&format!("{}a{}", "(".repeat(100_000), ")".repeat(100_000))), (nested.into(), true));
    for unclosed in ["{", "[[:", "[", "(", r"\Q", r"\x{", "(?<"] {
        let length = EXPRESSION_BYTES_MAX / unclosed.len();
        let since = thread_time();
        let _ = compile(&unclosed.repeat(length));
        assert!(thread_time() - since < Duration::from_secs(10), "{unclosed}");
    }
}

#[rustfmt::skip]
const TOKENS: &[&str] = &[
    "a", ".", "(", ")", "(?i)", "(?<", "[", "]", "[:", "^", "-", "|", "*", "?", "{", "{99}", r"\", r"\Q", r"\W", r"\pL", r"\p{Any}",
    r"[a\W]", r"\x{10FFFF}", "(a|b)", "é",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_expression_stays_within_the_caps(text in runs_of(TOKENS, &[1, 1, 1, 1, 14, 3000])) {
        Caps { stack_kib: 2048, memory_mib: 64 }.run(|| {
            let _ = compile(&text).map(|expression| expression.matches(&"a".repeat(249)));
        });
    }
}
