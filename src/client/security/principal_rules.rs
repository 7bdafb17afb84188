//! Maps the name in a certificate to a user name (`ssl.principal.mapping.rules`).
//!
//! Invariants: the first rule whose pattern matches the whole name applies. A name without a matching rule belongs to no user.
//! Source: `org.apache.kafka.common.security.ssl.SslPrincipalMapper`.

use regex::{Captures, Regex};

/// The rules of a listener.
#[derive(Debug)]
pub(super) struct PrincipalRules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    /// `DEFAULT`: the name as it is.
    Default,
    Replace {
        pattern: Regex,
        replacement: String,
        case: Case,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    AsItIs,
    Lower,
    Upper,
}

impl PrincipalRules {
    /// Parses `DEFAULT` and `RULE:PATTERN/REPLACEMENT/[LU]`, separated by commas.
    ///
    /// # Errors
    /// What is wrong.
    pub(super) fn parse(text: &str) -> Result<PrincipalRules, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            if let Some(behind) = rest.strip_prefix("DEFAULT") {
                rules.push(Rule::Default);
                rest = behind;
            } else {
                let rule = rest.strip_prefix("RULE:").and_then(|rule| {
                    let (pattern, rule) = up_to_slash(rule)?;
                    let (replacement, rule) = up_to_slash(rule)?;
                    Some((pattern, replacement, rule))
                });
                let Some((pattern, replacement, behind)) = rule else {
                    return Err(format!("'{rest}' is not a rule: write RULE:PATTERN/REPLACEMENT/ or DEFAULT"));
                };
                let case = match behind.chars().next() {
                    Some('L') => Case::Lower,
                    Some('U') => Case::Upper,
                    _ => Case::AsItIs,
                };
                rest = if case == Case::AsItIs { behind } else { &behind[1..] };
                let pattern = Regex::new(&format!("^(?:{pattern})$"))
                    .map_err(|error| format!("the pattern '{pattern}' is invalid: {error}"))?;
                rules.push(Rule::Replace { pattern, replacement: replacement.into(), case });
            }
            rest = rest.trim_start();
            rest = match rest.strip_prefix(',') {
                Some(behind) => behind.trim_start(),
                None if rest.is_empty() => rest,
                None => return Err(format!("a comma is missing before '{rest}'")),
            };
        }
        if rules.is_empty() { Err("there is no rule: use DEFAULT".into()) } else { Ok(PrincipalRules(rules)) }
    }

    /// The user for a name; `None` if no rule matches.
    pub(super) fn apply(&self, name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(name.to_owned()),
            Rule::Replace { pattern, replacement, case } => {
                let user = replaced(replacement, &pattern.captures(name)?);
                Some(match case {
                    Case::AsItIs => user,
                    Case::Lower => user.to_lowercase(),
                    Case::Upper => user.to_uppercase(),
                })
            }
        })
    }
}

/// The texts before and after the next slash that is not escaped.
fn up_to_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let end = text.find(|c: char| {
        let ends = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        ends
    })?;
    Some((&text[..end], &text[end + 1..]))
}

/// A replacement with Java's group references: `$1` ends where the number of the last group ends.
fn replaced(replacement: &str, groups: &Captures<'_>) -> String {
    let mut text = String::new();
    let mut rest = replacement;
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        match character {
            '\\' => {
                let escaped = rest.chars().next();
                text.extend(escaped);
                rest = &rest[escaped.map_or(0, char::len_utf8)..];
            }
            '$' => {
                let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
                let group = (1..=digits).rev().find_map(|length| {
                    let number: usize = rest[..length].parse().ok()?;
                    (number < groups.len()).then_some((number, length))
                });
                match group {
                    Some((number, length)) => {
                        text.push_str(groups.get(number).map_or("", |group| group.as_str()));
                        rest = &rest[length..];
                    }
                    None => text.push('$'),
                }
            }
            other => text.push(other),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &str, name: &str) -> Option<String> {
        PrincipalRules::parse(rules).unwrap().apply(name)
    }

    #[test]
    fn names_are_mapped_as_in_kafka() {
        // From Kafka's documentation of ssl.principal.mapping.rules, and its SslPrincipalMapperTest.
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, \
                     RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
                     RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U, \
                     RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, \
                     DEFAULT";
        for (name, expected) in [
            ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "Duke"),
            ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            ("cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"),
            ("cN=duke,OU=JavaSoft,O=Sun Microsystems", "duke"),
            ("OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"),
        ] {
            assert_eq!(user(rules, name).as_deref(), Some(expected), "{name}");
        }
        assert_eq!(user("RULE:^CN=(.*?)$/$1/", "OU=x"), None);
        assert_eq!(user("RULE:CN=(.*),O=x\\/y/$12$2\\$/", "CN=a,O=x/y").as_deref(), Some("a2$2$"));
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in ["", "deny", "RULE:CN=(.*)", "RULE:CN=(.*)/$1", "DEFAULT DEFAULT", "RULE:(/$1/", "RULE:(?=x)/$1/"]
        {
            assert!(PrincipalRules::parse(rules).is_err(), "{rules}");
        }
    }
}
