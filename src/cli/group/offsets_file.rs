//! Committed offsets as text: `TOPIC,PARTITION,OFFSET` in each line, as `kafka-consumer-groups.sh --export` writes them.
//!
//! Files can also have the group in front, a header line, and semicolons or blanks instead of commas.

use crate::client::Partition;
use crate::types::TopicName;
use std::collections::BTreeMap;

pub fn format(offsets: &BTreeMap<Partition, i64>) -> String {
    offsets.iter().map(|((topic, index), offset)| format!("{topic},{index},{offset}\n")).collect()
}

/// Parses a file. Of one with several groups, only the lines of `group` count.
///
/// # Errors
/// A line is invalid or contradicts another one, or there are no offsets.
pub fn parse(text: &str, group: &str) -> Result<BTreeMap<Partition, i64>, String> {
    let mut offsets = BTreeMap::new();
    let mut width = None;
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        // Spreadsheets fill each line up to the last column that was ever used.
        let line = line.trim_end_matches([',', ';', ' ', '\t']);
        let fields = fields_from_end(line);
        let is_header = fields.first().is_some_and(|last| last.eq_ignore_ascii_case("offset"));
        if is_header || line.starts_with('#') || fields.iter().all(|field| field.is_empty()) {
            continue;
        }
        let invalid = || format!("line {number}: expected TOPIC,PARTITION,OFFSET, with numbers from 0");
        let ([offset, index, topic] | [offset, index, topic, _]) = fields[..] else { return Err(invalid()) };
        let offset = offset.parse().ok().filter(|offset| *offset >= 0).ok_or_else(invalid)?;
        let index = index.parse().ok().filter(|index| *index >= 0).ok_or_else(invalid)?;
        TopicName::new(topic).map_err(|_| invalid())?;
        // Otherwise `orders,0,1,200` would be a line of another group.
        if *width.get_or_insert(fields.len()) != fields.len() {
            return Err(format!(
                "line {number}: earlier lines have another number of fields; write offsets without separators"
            ));
        }
        if fields.get(3).is_none_or(|named| *named == group || named.replace("\"\"", "\"") == group)
            && offsets.insert((topic.to_owned(), index), offset).is_some_and(|earlier| earlier != offset)
        {
            return Err(format!("line {number}: an earlier line has another offset for partition {index} of {topic}"));
        }
    }
    if offsets.is_empty() { Err(format!("there are no offsets for group {group}")) } else { Ok(offsets) }
}

/// At most four fields, the last one first. The name of a group can contain the separator, also without quotes.
fn fields_from_end(line: &str) -> Vec<&str> {
    let mut unquoted = line.rsplit('"').step_by(2).flat_map(|part| part.chars().rev());
    let Some(separator) = unquoted.find(|letter| [',', ';'].contains(letter)) else {
        return line.split_whitespace().rev().collect();
    };
    let mut is_quoted = false;
    let fields = line.rsplitn(4, |letter: char| {
        is_quoted ^= letter == '"';
        letter == separator && !is_quoted
    });
    fields.map(|field| without_quotes(field.trim())).collect()
}

/// Removes one pair of quotes. Further ones belong to the text, in which CSV doubles them.
fn without_quotes(field: &str) -> &str {
    field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_kafka_rpk_and_spreadsheets_are_read() {
        let expected = BTreeMap::from([(("a".to_owned(), 0), 7), (("a".to_owned(), 1), 0)]);
        for text in [
            format(&expected).as_str(),
            "\"a\",0,7\r\n\r\na,1,0",
            "Topic;Partition;Offset\na; 0; 7\na;1;0\n;;\n",
            "a,0,7,,\r\na,1,0,,\r\n,,,,\r\n",
            "Topic;Partition;Offset;\na;0;7; \na;1;0\n",
            "# saved\na 0 7\na\t1\t0\n",
            "\"g,1\",a,0,7\nother,a,0,9\n\"g,1\",a,1,0\n",
        ] {
            assert_eq!(parse(text, "g,1").as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn quotes_in_the_name_of_a_group_count() {
        let text = ["g,a,0,1", r#""""g""",a,0,2"#, r#""g""h",a,0,3"#].join("\n");
        for (group, offset) in [("g", 1), ("\"g\"", 2), ("g\"h", 3)] {
            assert_eq!(parse(&text, group), Ok(BTreeMap::from([(("a".to_owned(), 0), offset)])), "{group}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (text, expected) in [
            ("a,0,1\na,0", "line 2: expected"),
            ("a,0,-1", "line 1"),
            ("a,0,,", "line 1"),
            ("g,a,0,", "line 1"),
            ("a,0,,7", "line 1"),
            ("a,1,5\na,0,\"1,200\"", "line 2: expected"),
            ("a;1;5\na;0;1,200", "line 2"),
            ("a,1,5\na,0,1,200", "line 2: earlier lines"),
            ("a,0,1\na,0,2", "another offset"),
            ("", "no offsets"),
        ] {
            assert!(parse(text, "g").unwrap_err().contains(expected), "{text}");
        }
    }
}
