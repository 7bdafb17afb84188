//! The fields of JSON values that get columns of their own, in the list of records and in CSV.

use crate::error::HttpError;
use crate::tools::filter::{Document, JsonPath, JsonValue, Node, ParsedValue, TooExpensive};
use serde_json::Value;

/// Columns of fields, at most.
const COLUMNS_MAX: usize = 12;
/// Fields that the page offers as columns.
const OFFERED_MAX: usize = 24;
/// A cell may have this many bytes, and [`CELL_GROWTH_MAX`] more for each byte of its value.
const CELL_BYTES_MIN: usize = 64 << 10;
const CELL_GROWTH_MAX: usize = 4;

/// The names in a list of columns. Commas in brackets belong to a JSONPath.
pub(super) fn names(list: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let names = list.split(|letter| {
        depth = (depth + usize::from(letter == '[')).saturating_sub(usize::from(letter == ']'));
        letter == ',' && depth == 0
    });
    names.map(str::trim).filter(|name| !name.is_empty()).collect()
}

/// Parses a list of JSONPaths. A name without `$`, such as `customer.first-name`, is a path of fields.
pub(super) fn parse(list: &str) -> Result<Vec<JsonPath>, HttpError> {
    let names = names(list);
    if names.len() > COLUMNS_MAX {
        return Err(HttpError::invalid("columns", format!("Enter at most {COLUMNS_MAX} columns.")));
    }
    let parse = |name: &str| {
        let path = match name {
            _ if name.starts_with('$') => name.to_owned(),
            _ if name.contains('[') => format!("$.{name}"),
            _ => name.split('.').fold("$".to_owned(), |path, field| format!("{path}[{}]", Value::from(field))),
        };
        JsonPath::parse(&path)
            .map_err(|error| HttpError::invalid("columns", format!("{name} is not a valid JSONPath: {error}.")))
    };
    names.into_iter().map(parse).collect()
}

/// What a path selects, one node or a list of them, as it is written in the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cell(String);

impl Cell {
    /// Beyond `bytes_max`, the cell is a string with the beginning of its text.
    fn new(nodes: &[Node<'_>], value_bytes: usize, bytes_max: usize) -> Result<Option<Cell>, TooExpensive> {
        let mut json = String::new();
        for node in nodes {
            json += if json.is_empty() { "" } else { "," };
            if node.value().as_str().is_some() {
                // Without the escape sequences that JSON does not need.
                json += &node.to_string();
            } else {
                json += node.text();
            }
            if json.len() > bytes_max {
                break;
            }
            if json.len() > CELL_BYTES_MIN + CELL_GROWTH_MAX * value_bytes {
                return Err(TooExpensive);
            }
        }
        let cell = match nodes.len() {
            0 => return Ok(None),
            1 => Cell(json),
            _ => Cell(format!("[{json}]")),
        };
        if cell.0.len() <= bytes_max {
            return Ok(Some(cell));
        }
        let text = cell.text();
        let start: String = text.char_indices().take_while(|(at, _)| *at < bytes_max).map(|(_, c)| c).collect();
        Ok(Some(Cell(Value::from(start + "…").to_string())))
    }

    /// Valid JSON, in which numbers have their digits.
    pub(super) fn to_json(&self) -> String {
        let document = Document::parse(self.0.as_bytes()).ok().flatten();
        document.map_or_else(|| "null".into(), |document| document.root().to_string())
    }

    /// Strings have no quotes.
    pub(super) fn text(&self) -> String {
        serde_json::from_str::<String>(&self.0).unwrap_or_else(|_| self.0.clone())
    }
}

/// The cell of each path in a value.
pub(super) fn cells(
    paths: &[JsonPath],
    value: &ParsedValue<'_>,
    bytes_max: usize,
) -> Result<Vec<Option<Cell>>, TooExpensive> {
    let document = if paths.is_empty() { None } else { value.get()? };
    let Some(document) = document else { return Ok(vec![None; paths.len()]) };
    let value_bytes = document.root().text().len();
    paths.iter().map(|path| Cell::new(&path.select(document)?, value_bytes, bytes_max)).collect()
}

/// The names of the fields in a JSON value that can be columns.
pub(super) fn offered(value: &[u8]) -> Vec<String> {
    fn add(names: &mut Vec<String>, path: &str, json: Node<'_>) {
        for field in json.fields() {
            let name = field.name();
            if names.len() < OFFERED_MAX
                && !name.is_empty()
                && name.len() < 60
                && name.chars().all(|c| c.is_alphanumeric() || "_-@".contains(c))
            {
                let column = format!("{path}{name}");
                if matches!(field.value(), JsonValue::Object(_)) {
                    add(names, &format!("{column}."), field);
                } else if !names.contains(&column) {
                    names.push(column);
                }
            }
        }
    }
    let mut names = Vec::new();
    if let Ok(Some(document)) = Document::parse(value) {
        add(&mut names, "", document.root());
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_value_with_a_million_objects_offers_no_columns() {
        let value = |count: usize| format!(r#"{{"a":[{}0]}}"#, "{},".repeat(count));
        assert_eq!(offered(value(1).as_bytes()), ["a"]);
        assert!(offered(value(1_000_000).as_bytes()).is_empty());
    }

    #[test]
    fn columns_are_names_of_fields_or_paths() {
        let value = json!({"id": 7, "who": {"first-name": "Ada"}, "items": [{"n": 1}, {"n": 2}], "a,b": 0});
        let paths = parse("id, who.first-name,, items[*].n, $['id','a,b'], none").unwrap();
        let cells = cells(&paths, &ParsedValue::new(value.to_string().as_bytes()), usize::MAX).unwrap();
        let cells: Vec<_> = cells.iter().map(|cell| cell.as_ref().map(Cell::text)).collect();
        let cells: Vec<_> = cells.iter().map(Option::as_deref).collect();
        assert_eq!(cells, [Some("7"), Some("Ada"), Some("[1,2]"), Some("[7,0]"), None]);
        assert_eq!(offered(value.to_string().as_bytes()), ["id", "items", "who.first-name"]);
        assert!(parse("$[").is_err() && parse(&"a,".repeat(13)).is_err());
    }

    #[test]
    fn a_cell_is_a_part_of_the_record() {
        let value = br#"{"a": 19.90, "b": {"z": 1e2, "y": NaN}, "c": "\u00e9\ud83d", "d": 1, "d": 2}"#;
        let cells: Vec<Cell> = cells(&parse("a,b,c,d").unwrap(), &ParsedValue::new(value), usize::MAX)
            .unwrap()
            .into_iter()
            .flatten()
            .collect();
        let all = |form: fn(&Cell) -> String| cells.iter().map(form).collect::<Vec<_>>();
        assert_eq!(all(Cell::text), ["19.90", r#"{"z": 1e2, "y": NaN}"#, "é\u{fffd}", "[1,2]"]);
        assert_eq!(all(Cell::to_json), ["19.90", r#"{"y":"NaN","z":1e2}"#, "\"é\u{fffd}\"", "[1,2]"]);
        assert_eq!(offered(value), ["a", "b.y", "b.z", "c", "d"]);
    }

    #[test]
    fn a_cell_has_a_limit() {
        let value = json!([["x".repeat(20_000)]]).to_string();
        let first =
            |path: &str, bytes_max| cells(&parse(path).unwrap(), &ParsedValue::new(value.as_bytes()), bytes_max);
        assert_eq!(first("$[0][0]", 3).unwrap()[0].as_ref().unwrap().to_json(), r#""xxx…""#);
        assert_eq!(first("$[*,*,*,*][*,*,*,*]", usize::MAX), Err(TooExpensive));
    }
}
