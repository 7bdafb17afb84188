//! Committed offsets as text: `TOPIC,PARTITION,OFFSET` in each line, as `kafka-consumer-groups.sh --export` writes them.
//!
//! Files can also have the group in front, a header line, and semicolons or blanks instead of commas. With a header that names
//! `topic`, `partition` and `offset`, the columns can have any order, and further ones are ignored.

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
    let mut header: Option<Header> = None;
    let mut has_row_numbers = false;
    for (number, whole) in (1..).zip(text.lines()) {
        // Spreadsheets fill each line up to the last column that was ever used.
        let line = whole.trim().trim_end_matches([',', ';', ' ', '\t']);
        let fields = fields_from_end(line);
        if line.starts_with('#') && header.as_ref().is_some_and(|header| header.has_offset_after_text(whole)) {
            return Err(format!("line {number}: it begins with #, but has an offset: remove the # or the line"));
        }
        if line.starts_with('#') || fields.iter().all(|field| field.is_empty()) {
            continue;
        }
        if let Some(found) = Header::parse(whole) {
            let found = found.map_err(|name| format!("line {number}: two columns name the {name}: remove one"))?;
            has_row_numbers = found.is_usual() && found.is_first_unnamed;
            header = Some(found).filter(|found| !found.is_usual());
            continue;
        }
        let fields = match &header {
            Some(header) => header.fields(whole).ok_or_else(|| {
                format!("line {number}: the fields do not fit the header; write offsets without separators")
            })?,
            None if fields.first().is_some_and(|last| last.eq_ignore_ascii_case("offset")) => continue,
            None => fields,
        };
        let expected = if header.is_some() { "a topic, a partition and an offset" } else { "TOPIC,PARTITION,OFFSET" };
        let invalid = || format!("line {number}: expected {expected}, with numbers from 0");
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
        let is_row_number = |cell: &str| has_row_numbers && cell.parse::<u64>().is_ok();
        if fields
            .get(3)
            .is_none_or(|named| *named == group || named.replace("\"\"", "\"") == group || is_row_number(named))
            && offsets.insert((topic.to_owned(), index), offset).is_some_and(|earlier| earlier != offset)
        {
            return Err(format!("line {number}: an earlier line has another offset for partition {index} of {topic}"));
        }
    }
    if !offsets.is_empty() {
        return Ok(offsets);
    }
    let is_by_place = width == Some(4) && header.is_none();
    let hint = if is_by_place {
        ". The first of four columns is the group. If it is something else, move it to the end"
    } else {
        ""
    };
    Err(format!("there are no offsets for group {group}{hint}"))
}

/// A line that names the columns.
struct Header {
    separator: char,
    width: usize,
    /// The columns of the offset, the partition, the topic and, if there is one, the group.
    places: Vec<usize>,
    /// pandas and R put the numbers of the rows under an empty name.
    is_first_unnamed: bool,
}

impl Header {
    /// `None` if the line is no header. The error is a name that two columns have.
    fn parse(line: &str) -> Option<Result<Header, &'static str>> {
        const NAMES: [&str; 4] = ["offset", "partition", "topic", "group"];
        [',', ';', '\t', ' '].into_iter().find_map(|separator| {
            let cells = cells(line, separator);
            let places = NAMES.map(|name| Vec::from_iter((0..cells.len()).filter(|at| is_named(cells[*at], name))));
            if places[..3].iter().any(Vec::is_empty) {
                return None;
            }
            Some(match places.iter().position(|found| found.len() > 1) {
                Some(twice) => Err(NAMES[twice]),
                None => Ok(Header {
                    separator,
                    width: cells.len(),
                    places: places.concat(),
                    is_first_unnamed: cells[0].is_empty(),
                }),
            })
        })
    }

    /// Whether the columns are those of a file without a header, whose first of four is the group under any name.
    fn is_usual(&self) -> bool {
        matches!((self.width, &self.places[..3]), (3, [2, 1, 0]) | (4, [3, 2, 1]))
    }

    /// Whether the line has an offset, and begins with a column that is ignored and can have any text.
    fn has_offset_after_text(&self, line: &str) -> bool {
        !self.places.contains(&0) && self.fields(line).is_some_and(|fields| fields[0].parse::<i64>().is_ok())
    }

    /// The fields in the order of [`fields_from_end`]; `None` if one is missing, or may be in another column.
    fn fields<'a>(&self, line: &'a str) -> Option<Vec<&'a str>> {
        let cells = cells(line, self.separator);
        let fits = if self.separator == ' ' { cells.len() == self.width } else { cells.len() <= self.width };
        self.places.iter().map(|at| cells.get(*at).copied().filter(|_| fits)).collect()
    }
}

/// Whether a cell of a header has this name. The column of the group must not be overlooked, so it has several.
fn is_named(cell: &str, name: &str) -> bool {
    let cell = cell.to_ascii_lowercase().replace([' ', '_', '-', '.'], "");
    let group = if cell == "consumer" { "group" } else { cell.strip_prefix("consumer").unwrap_or(&cell) };
    cell == name || (name == "group" && ["group", "groupid", "groupname"].contains(&group))
}

/// The cells of a line, up to the last one that is not empty. Several blanks are one separator.
fn cells(line: &str, separator: char) -> Vec<&str> {
    let mut is_quoted = false;
    let cells = line.split(|letter: char| {
        is_quoted ^= letter == '"';
        letter == separator && !is_quoted
    });
    let cells = cells.map(str::trim).filter(|cell| separator != ' ' || !cell.is_empty());
    let mut cells: Vec<&str> = cells.map(without_quotes).collect();
    while cells.pop_if(|cell| cell.is_empty()).is_some() {}
    cells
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
    fn named_columns_have_any_order_and_further_ones_are_ignored() {
        let expected = BTreeMap::from([(("a".to_owned(), 0), 7), (("a".to_owned(), 1), 0)]);
        for text in [
            "offset,topic,partition\n7,a,0\n0,a,1\n",
            "topic,offset,partition\na,7,0\ntopic,offset,partition\na,0,1\n",
            "partition,topic,offset\n0,a,7\n1,a,0\n",
            "# saved\nTopic;Partition;Offset;Note;\na;0;7;1,5 or \"x;y\"\n;;;\na;1;0\n",
            "note\tlag\ttopic\tpartition\toffset\n\t3\ta\t0\t7\nmy offset\t\ta\t1\t0\n",
            "TOPIC  PARTITION  OFFSET  LAG\na      0          7       -\na      1          0       3\n",
            "\"topic\",\"Group ID\",\"partition\",\"offset\"\na,\"g,1\",0,7\nb,other,0,9\na,\"g,1\",1,0\n",
            "app,topic,partition,offset\ng,1,a,0,7\nother,b,0,9\ng,1,a,1,0\n",
            "consumer,topic,partition,offset,lag\n\"g,1\",a,0,7,1\nother,b,0,9,1\n\"g,1\",a,1,0,1\n",
            ",topic,partition,offset\n0,a,0,7\n1,a,1,0\n",
            "\"\",\"topic\",\"partition\",\"offset\"\n\"1\",\"a\",0,7\n\"2\",\"a\",1,0\n",
            ",topic,partition,offset\ng,1,a,0,7\nother,b,0,9\ng,1,a,1,0\n",
            "offset,topic,partition\n7,a,0\n#9,a,2\n0,a,1\n",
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
            ("partition,topic,offset\n0,a,1,200", "line 2: the fields do not fit"),
            ("topic,partition,lag,offset\na,0,3", "line 2: the fields do not fit"),
            ("topic partition offset lag\na 0 3", "line 2: the fields do not fit"),
            ("topic,partition,offset,lag\na,0,,3", "line 2: expected a topic"),
            ("topic,partition,offset,Offset\na,0,1,2", "line 1: two columns name the offset"),
            ("note,offset,topic,partition\n#1,5,a,0", "line 2: it begins with #"),
            ("note,topic,partition,offset\nx,a,0,5", "The first of four columns is the group"),
            ("", "no offsets"),
        ] {
            assert!(parse(text, "g").unwrap_err().contains(expected), "{text}");
        }
    }
}
