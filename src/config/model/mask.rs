//! The rules of `[admin] mask`: which parts of which topics' records the console does not show.
//!
//! The console masks a whole value if it cannot apply a JSONPath: for invalid JSON, more than a million objects and
//! arrays, data that it cannot decode with a schema, a Protobuf `Any` of an unknown type, or a path with the branch
//! name of an Avro union. So it does if a path takes too much work. A path beyond the limits of the parser, or without a valid
//! regular expression in quotes in `match()` or `search()`, masks even plain text.
//!
//! Masking a field leaves all other bytes of the value as they are.

use crate::types::json_path::{JsonPath, SyntaxError};

/// A rule that masks a part of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mask {
    /// The name of a topic, or a prefix followed by `*`.
    topics: String,
    /// The masked part.
    pub field: MaskedField,
    /// Set if the rule masks more than its author has asked for.
    pub warning: Option<String>,
}

/// A part of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MaskedField {
    /// The whole key.
    Key,
    /// The whole value.
    Value,
    /// The values of the headers with this name, in upper or lower case.
    Header(String),
    /// Everything that this path selects in the value.
    Path(JsonPath),
}

impl Mask {
    /// Whether the rule applies to a topic.
    pub fn applies_to(&self, topic: &str) -> bool {
        self.topics.strip_suffix('*').map_or(self.topics == topic, |prefix| topic.starts_with(prefix))
    }

    /// Parses rules that are separated by semicolons or line breaks.
    ///
    /// # Errors
    /// The first invalid rule, and what to write instead.
    pub(crate) fn parse_all(text: &str) -> Result<Vec<Mask>, String> {
        text.split([';', '\n']).map(str::trim).filter(|rule| !rule.is_empty()).map(Mask::parse).collect()
    }

    fn parse(rule: &str) -> Result<Mask, String> {
        let invalid = |hint: &str| format!("'{rule}' is not a mask: {hint}");
        // A JSONPath may contain colons, but the name of a topic cannot start with a dollar sign.
        let (topics, field) = rule.split_once(':').filter(|_| !rule.starts_with('$')).unwrap_or(("*", rule));
        let topics = topics.trim();
        let field = field.trim();
        let name = topics.strip_suffix('*').unwrap_or(topics);
        if topics.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
            return Err(invalid("before the colon, write the name of a topic, or a prefix followed by *"));
        }
        let mut warning = None;
        let field = match (field, field.strip_prefix("header.")) {
            ("key", _) => MaskedField::Key,
            ("value", _) => MaskedField::Value,
            (_, Some(name)) if name.contains([',', ' ']) => return Err(invalid("separate rules with semicolons")),
            (_, Some(name)) if !name.is_empty() => MaskedField::Header(name.to_owned()),
            _ if field.starts_with('$') => match JsonPath::parse(field) {
                Ok(path) => MaskedField::Path(path),
                Err(error @ SyntaxError::Expected { .. }) => {
                    return Err(invalid(&format!("the JSONPath is invalid ({error}); separate rules with semicolons")));
                }
                // An error would stop a broker that started before an upgrade.
                Err(error) => {
                    warning =
                        Some(format!("the mask '{rule}' hides whole values, until you simplify its JSONPath: {error}"));
                    MaskedField::Value
                }
            },
            _ => return Err(invalid("write key, value, header.NAME or a JSONPath such as $.customer.email")),
        };
        Ok(Mask { topics: topics.to_owned(), field, warning })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_apply_to_one_topic_a_prefix_or_all() {
        let masks = Mask::parse_all("orders: $.card ;\r\n pay*:key\n$.items[0:2];header.token;").unwrap();
        let applying = |topic| masks.iter().map(|mask| mask.applies_to(topic)).collect::<Vec<_>>();
        assert_eq!(applying("orders"), [true, false, true, true]);
        assert_eq!(applying("orders-2"), [false, false, true, true]);
        assert_eq!(applying("payments"), [false, true, true, true]);
        assert_eq!(masks[3].field, MaskedField::Header("token".into()));
    }

    #[test]
    fn a_path_beyond_the_limits_masks_the_whole_value() {
        let nested = |levels| format!("$[?{}@.a{}]", r"(@.b=='\')' && ".repeat(levels), ")".repeat(levels));
        let field = |path: &str| Mask::parse(path).unwrap().field;
        assert!(matches!(field(&nested(15)), MaskedField::Path(_)));
        assert!(matches!(field("$[?@.a == 123456789012345678901234567890]"), MaskedField::Path(_)));
        for path in [&nested(16), &nested(5000), "$[?match(@.a, @.b)]"] {
            assert_eq!(field(path), MaskedField::Value, "{path}");
            assert!(Mask::parse(path).unwrap().warning.unwrap().contains("hides whole values"));
        }
    }

    #[test]
    fn a_path_with_an_invalid_pattern_masks_the_whole_value() {
        let field = |filter: &str| Mask::parse(&format!("$[?{filter}]")).unwrap().field;
        for wrong in ["match(@.a, '[')", r#"search(@.a , "(?=a)" )"#, r"@.b == '\'' && match(@.a, 'a\\')"] {
            assert_eq!(field(wrong), MaskedField::Value, "{wrong}");
        }
        for right in
            [r#"match(@.a, '\\["\'')"#, r#"match(@.a, "\\\\\"'")"#, "match('[', 'a')", "(@.a == '[')", "@['a', '[']"]
        {
            assert!(matches!(field(right), MaskedField::Path(_)), "{right}");
        }
    }

    #[test]
    fn a_rule_that_would_mask_nothing_is_rejected() {
        for wrong in ["email", "t:", ":key", "*s:key", "a b:key", "header.", "$[", "$.a, $.b", "header.a, header.b"] {
            let error = Mask::parse_all(wrong).unwrap_err();
            assert!(error.starts_with(&format!("'{wrong}' is not a mask: ")), "{error}");
        }
    }
}
