//! The fields of JSON values that get columns of their own, in the list of records and in CSV.

use crate::admin::console::problem::Problem;
use serde_json::Value;
use serde_json_path::JsonPath;

/// Columns of fields, at most.
const COLUMNS_MAX: usize = 12;
/// Fields that the page offers as columns.
const OFFERED_MAX: usize = 24;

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
pub(super) fn parse(list: &str) -> Result<Vec<JsonPath>, Problem> {
    let names = names(list);
    if names.len() > COLUMNS_MAX {
        return Err(Problem::bad("columns", format!("Enter at most {COLUMNS_MAX} columns.")));
    }
    let parse = |name: &str| {
        let path = match name {
            _ if name.starts_with('$') => name.to_owned(),
            _ if name.contains('[') => format!("$.{name}"),
            _ => name.split('.').fold("$".to_owned(), |path, field| format!("{path}[{}]", Value::from(field))),
        };
        JsonPath::parse(&path)
            .map_err(|error| Problem::bad("columns", format!("{name} is not a valid JSONPath: {error}.")))
    };
    names.into_iter().map(parse).collect()
}

/// What a path selects: nothing, one node, or a list of them.
pub(super) fn select(path: &JsonPath, json: &Value) -> Option<Value> {
    match path.query(json).all().as_slice() {
        [] => None,
        [one] => Some((*one).clone()),
        several => Some(several.iter().copied().cloned().collect()),
    }
}

/// The text of a cell: strings have no quotes.
pub(super) fn text(cell: &Value) -> String {
    cell.as_str().map_or_else(|| cell.to_string(), str::to_owned)
}

/// The names of the fields in a JSON value that can be columns.
pub(super) fn offered(value: &[u8]) -> Vec<String> {
    fn add(names: &mut Vec<String>, path: &str, json: &Value) {
        for (name, field) in json.as_object().into_iter().flatten() {
            if names.len() < OFFERED_MAX
                && !name.is_empty()
                && name.len() < 60
                && name.chars().all(|c| c.is_alphanumeric() || "_-@".contains(c))
            {
                match field {
                    Value::Object(_) => add(names, &format!("{path}{name}."), field),
                    _ => names.push(format!("{path}{name}")),
                }
            }
        }
    }
    let mut names = Vec::new();
    add(&mut names, "", &serde_json::from_slice(value).unwrap_or_default());
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn columns_are_names_of_fields_or_paths() {
        let value = json!({"id": 7, "who": {"first-name": "Ada"}, "items": [{"n": 1}, {"n": 2}], "a,b": 0});
        let paths = parse("id, who.first-name,, items[*].n, $['id','a,b'], none").unwrap();
        let cells: Vec<_> = paths.iter().map(|path| select(path, &value).as_ref().map(text)).collect();
        let cells: Vec<_> = cells.iter().map(Option::as_deref).collect();
        assert_eq!(cells, [Some("7"), Some("Ada"), Some("[1,2]"), Some("[7,0]"), None]);
        assert_eq!(offered(value.to_string().as_bytes()), ["id", "items", "who.first-name"]);
        assert!(parse("$[").is_err() && parse(&"a,".repeat(13)).is_err());
    }
}
