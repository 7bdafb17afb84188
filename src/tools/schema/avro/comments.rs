//! Comments in the JSON of a schema, which Avro's parser for Java accepts. Many files begin with their licence.

/// The text with blanks in place of its comments, so that an error keeps its line and column.
pub fn without_comments(text: &str) -> String {
    let mut kept = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['"', '/']) {
        let (before, from) = rest.split_at(at);
        kept.push_str(before);
        let (token, after) = from.split_at(token_length(from));
        if token.starts_with("//") || (token.len() >= 4 && token.starts_with("/*") && token.ends_with("*/")) {
            kept.extend(token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
        } else {
            kept.push_str(token);
        }
        rest = after;
    }
    kept + rest
}

/// The length of the string, comment or slash at the start. One without an end takes the rest.
fn token_length(text: &str) -> usize {
    let length = match text.as_bytes() {
        [b'/', b'/', ..] => text.find(['\r', '\n']),
        [b'/', b'*', ..] => text[2..].find("*/").map(|at| at + 4),
        [b'"', rest @ ..] => {
            let mut is_escaped = false;
            let end = rest.iter().position(|byte| {
                let is_end = *byte == b'"' && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            });
            end.map(|at| at + 2)
        }
        _ => Some(1),
    };
    length.unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_comments_outside_strings_become_blanks() {
        for (text, expected) in [
            ("/* ä\n*/1// \"\r\n", "     \n  1    \r\n"),
            (r#"["a//b\"/*", "\\"/**/]//"#, r#"["a//b\"/*", "\\"    ]  "#),
            ("1 /*/", "1 /*/"),
            ("1 / \"//", "1 / \"//"),
        ] {
            assert_eq!(without_comments(text), expected);
        }
    }
}
