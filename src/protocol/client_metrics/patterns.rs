//! The patterns with which a subscription selects clients.
//!
//! A broker stores every pattern that Kafka accepts. `klamm client subscribe` first checks that it can have its effect.

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, HirKind};
use std::collections::HashSet;

/// The limit for a compiled pattern, and for the cache of its automaton.
const COMPILED_BYTES_MAX: usize = 64 << 10;
const INSTANCE_ID_BYTES: usize = 22;

/// Why a subscription would not select the intended clients.
#[derive(Debug, thiserror::Error)]
pub enum PatternError {
    #[error("'{0}' is not PROPERTY=PATTERN. A comma starts the next pattern; for alternatives, use |")]
    Malformed(String),
    #[error("{0} has several patterns, and only the last would apply. For alternatives, use | in one pattern")]
    Repeated(String),
    #[error(
        "'{0}' can match no client: write a short regular expression without commas, look-around, back references or \\Q"
    )]
    Unsupported(String),
    #[error("'{0}' can match no client: write a regular expression for {1}")]
    Impossible(String, &'static str),
}

/// Checks the setting `match` of a subscription. The broker checks the names of the properties.
///
/// # Errors
/// A pattern would be ignored, or can match no client.
pub fn check_patterns(list: &str) -> Result<(), PatternError> {
    let mut properties = HashSet::new();
    for item in list.split(',').filter(|item| !item.trim().is_empty()) {
        let (property, pattern) = item.split_once('=').ok_or_else(|| PatternError::Malformed(item.into()))?;
        let property = property.trim();
        if !properties.insert(property) {
            return Err(PatternError::Repeated(property.into()));
        }
        let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern.trim());
        let parsed = compile(pattern).ok().and(parsed.ok()).ok_or_else(|| PatternError::Unsupported(item.into()))?;
        let expected = match property {
            "client_source_address" if !may_consist_of(&parsed, b"0123456789abcdef.:") => {
                r"IP addresses, such as 10\..*"
            }
            "client_source_port" if !may_consist_of(&parsed, b"0123456789") => "numbers",
            "client_instance_id" if !may_have_length(&parsed, INSTANCE_ID_BYTES) => "ids of 22 characters in Base64",
            _ => continue,
        };
        return Err(PatternError::Impossible(item.into(), expected));
    }
    Ok(())
}

/// Compiles a pattern for whole values. As in Java, classes such as `\w` have only ASCII.
pub(super) fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(&format!(r"\A(?:{})\z", pattern.trim()))
        .unicode(false)
        .size_limit(COMPILED_BYTES_MAX)
        .dfa_size_limit(COMPILED_BYTES_MAX)
        .build()
}

/// Returns `false` if every match needs a literal outside the alphabet.
fn may_consist_of(pattern: &Hir, alphabet: &[u8]) -> bool {
    let fits = |part: &Hir| may_consist_of(part, alphabet);
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(_) => true,
        HirKind::Literal(literal) => literal.0.iter().all(|byte| alphabet.contains(byte)),
        HirKind::Repetition(repetition) => repetition.min == 0 || fits(&repetition.sub),
        HirKind::Capture(capture) => fits(&capture.sub),
        HirKind::Concat(parts) => parts.iter().all(fits),
        HirKind::Alternation(parts) => parts.iter().any(fits),
    }
}

fn may_have_length(pattern: &Hir, bytes: usize) -> bool {
    let properties = pattern.properties();
    (properties.minimum_len().unwrap_or(0)..=properties.maximum_len().unwrap_or(usize::MAX)).contains(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_that_would_be_ignored_or_can_match_no_client_are_refused() {
        for list in [
            "",
            r"client_id=a|b, client_source_address = 10\..*|::1",
            r"client_instance_id=Ab.*,client_source_port=9\d+",
        ] {
            check_patterns(list).unwrap();
        }
        for (list, hint) in [
            ("client_id=a,b", "PROPERTY=PATTERN"),
            ("client_id=a,client_id=b", "only the last"),
            ("client_id=(?!test).*", "look-around"),
            ("client_id=(.{1000}){8}", "short"),
            ("client_source_address=10.0.0.0/8", "IP addresses"),
            ("client_source_address=localhost", "IP addresses"),
            ("client_source_port=1000-2000", "numbers"),
            ("client_instance_id=b69cc35a-7a54-4790-aa69-cc2bd4ee4538", "Base64"),
        ] {
            assert!(check_patterns(list).unwrap_err().to_string().contains(hint), "{list}");
        }
    }
}
