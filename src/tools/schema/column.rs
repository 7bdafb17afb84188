//! Converts the cells of a table to the JSON that the fields of a schema take.

use super::json_tree::Json;

/// The type of the field that a column fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnType {
    /// Whether the field takes a string, even if that looks like a number.
    pub is_text: bool,
    /// Whether the string is a decimal number.
    pub is_decimal: bool,
    /// Whether an empty cell is null.
    pub is_nullable: bool,
}

impl ColumnType {
    /// The JSON of a cell. `None` if the field gets its default.
    pub fn convert(self, cell: &str) -> Option<Json> {
        let word = if self.is_text { cell } else { cell.trim() };
        Some(match word {
            "" if self.is_nullable => Json::Null,
            _ if self.is_text => Json::String(cell.to_owned()),
            "" => return None,
            _ if word.eq_ignore_ascii_case("true") => Json::Bool(true),
            _ if word.eq_ignore_ascii_case("false") => Json::Bool(false),
            _ => Json::parse(word.as_bytes()).unwrap_or_else(|_| Json::String(word.to_owned())),
        })
    }
}
