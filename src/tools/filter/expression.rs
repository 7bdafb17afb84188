//! Parses conditions such as `status=paid and (total > 399 or customer.name ~ Ann)`.
//!
//! Invariant: the parser takes linear time, and recurses at most [`DEPTH_MAX`] levels.

use super::condition::{Condition, Subject, Term, Test};
use crate::types::json_path::{Constant, DEPTH_MAX, JsonPath, Number, Operator, Pattern, SyntaxError, WEIGHT_MAX};
use serde_json::Value;

const AND: [&str; 2] = ["and", "&&"];
const OR: [&str; 2] = ["or", "||"];
const SIGNS: [char; 5] = ['=', '!', '<', '>', '~'];
const AMOUNT_SIGNS: [char; 7] = [',', ' ', '\'', '%', '$', '€', '£'];

/// Compiles a regular expression, with or without limits.
pub(super) type PatternParser = fn(&str) -> Result<Pattern, SyntaxError>;

pub(super) fn parse(text: &str, parse_pattern: PatternParser) -> Result<Condition, SyntaxError> {
    let mut parser = Parser { text_bytes: text.len(), rest: text, weight: 0, parse_pattern };
    let condition = parser.alternatives(0)?;
    if parser.rest.is_empty() { Ok(condition) } else { Err(parser.expected("'and' or 'or'")) }
}

struct Parser<'a> {
    text_bytes: usize,
    rest: &'a str,
    weight: usize,
    parse_pattern: PatternParser,
}

impl<'a> Parser<'a> {
    fn alternatives(&mut self, depth: usize) -> Result<Condition, SyntaxError> {
        let mut any = Vec::new();
        while any.is_empty() || self.take_word(OR) {
            let mut all = Vec::new();
            while all.is_empty() || self.take_word(AND) {
                all.push(self.operand(depth)?);
            }
            any.push(Condition::All(all));
        }
        Ok(Condition::Any(any))
    }

    fn operand(&mut self, depth: usize) -> Result<Condition, SyntaxError> {
        if !self.take("(") {
            let term = self.term()?;
            self.weight += term.weight();
            return if self.weight > WEIGHT_MAX { Err(SyntaxError::TooLarge) } else { Ok(Condition::Term(term)) };
        }
        if depth >= DEPTH_MAX {
            return Err(SyntaxError::TooDeep(DEPTH_MAX));
        }
        let inner = self.alternatives(depth + 1)?;
        if self.take(")") { Ok(inner) } else { Err(self.expected(")")) }
    }

    fn term(&mut self) -> Result<Term, SyntaxError> {
        let is_json_path = self.rest.starts_with('$');
        let subject = if is_json_path { self.json_path()? } else { self.field()? };
        self.rest = self.rest.trim_start();
        let is_negated = self.rest.starts_with('!');
        let test = if self.take("~") || self.take("!~") {
            let text = self.quoted()?.map_or_else(|| self.unquoted(), Ok)?;
            Test::Matches((self.parse_pattern)(text)?)
        } else if self.take("==") || self.take("=") || self.take("!=") {
            let (text, json) = self.literal()?;
            Test::Equals { text: text.to_owned(), json }
        } else if let Some((operator, rest)) = Operator::split(self.rest) {
            self.rest = rest;
            self.comparison(operator)?
        } else if is_json_path {
            Test::Exists
        } else {
            return Err(self.expected("=, !=, <, <=, >, >=, ~ or !~"));
        };
        Ok(Term { subject, test, is_negated })
    }

    /// Reads the value after `<` or `>`. An amount such as `1,000` or `$5` would be compared as text, so it is refused.
    fn comparison(&mut self, operator: Operator) -> Result<Test, SyntaxError> {
        if let Some(text) = self.quoted()? {
            return Ok(Test::Compares(operator, text.into()));
        }
        let unclear = self.expected("a number such as 1234.5, or a text in quotes");
        let (text, _) = self.literal()?;
        let as_number = |text: &str| Number::parse(text.trim()).map(Constant::from);
        match as_number(text) {
            Some(number) => Ok(Test::ComparesNumber(operator, number)),
            None if text.contains(AMOUNT_SIGNS) && as_number(&text.replace(AMOUNT_SIGNS, "")).is_some() => Err(unclear),
            None => Ok(Test::Compares(operator, text.into())),
        }
    }

    fn json_path(&mut self) -> Result<Subject, SyntaxError> {
        let (path, rest) = JsonPath::parse_start(self.rest).map_err(|error| match error {
            SyntaxError::Expected { wanted, position } => {
                SyntaxError::Expected { wanted, position: position + self.text_bytes - self.rest.len() }
            }
            other => other,
        })?;
        Ok(Subject::Path { name: self.advance(self.rest.len() - rest.len()).trim_end().to_owned(), path })
    }

    /// Reads a name such as `key`, `customer.first-name` or `items[0].price`.
    fn field(&mut self) -> Result<Subject, SyntaxError> {
        let invalid = self.expected("the name of a field");
        let ends = |letter: char| letter.is_whitespace() || SIGNS.contains(&letter) || "()'\"".contains(letter);
        let name = self.advance(self.rest.find(ends).unwrap_or(self.rest.len()));
        if let Some(subject) = Subject::part_of_record(name) {
            return Ok(subject);
        }
        let mut path = String::from("$");
        for step in name.strip_prefix('.').unwrap_or(name).split('.') {
            let (field, indexes) = step.split_at(step.find('[').unwrap_or(step.len()));
            if field.is_empty() {
                return Err(invalid);
            }
            path += &format!("[{}]{indexes}", Value::from(field));
        }
        Ok(Subject::Path { name: name.to_owned(), path: JsonPath::parse(&path).map_err(|_| invalid)? })
    }

    /// Reads a value. Returns its text, and its meaning as JSON unless it is in quotes.
    fn literal(&mut self) -> Result<(&'a str, Option<Constant>), SyntaxError> {
        if let Some(text) = self.quoted()? {
            return Ok((text, None));
        }
        let unclear = self.expected("'and' or 'or' between comparisons, or quotes around the value");
        let text = self.unquoted()?;
        if text.split_once([' ', ',', '&', '|']).is_some_and(|(_, later)| later.contains(['=', '<', '>', '~'])) {
            return Err(unclear);
        }
        Ok((text, Constant::parse(text)))
    }

    /// There are no escape sequences, so a regular expression keeps its backslashes.
    fn quoted(&mut self) -> Result<Option<&'a str>, SyntaxError> {
        let Some(quote) = ["'", "\""].into_iter().find(|quote| self.take(quote)) else { return Ok(None) };
        let (text, rest) = self.rest.split_once(quote).ok_or_else(|| self.expected("a text with a closing quote"))?;
        self.rest = rest;
        Ok(Some(text))
    }

    /// Reads up to `and`, `or`, or a parenthesis that was opened before the text.
    fn unquoted(&mut self) -> Result<&'a str, SyntaxError> {
        let mut open = 0_usize;
        let mut previous = '=';
        let mut length = self.rest.len();
        for (at, letter) in self.rest.char_indices() {
            let is_word = |words| previous.is_whitespace() && after_word(&self.rest[at..], words).is_some();
            match letter {
                _ if previous == '\\' => {}
                _ if open == 0 && (letter == ')' || is_word(AND) || is_word(OR)) => {
                    length = at;
                    break;
                }
                '(' => open += 1,
                ')' => open -= 1,
                _ => {}
            }
            previous = if previous == '\\' && letter == '\\' { '=' } else { letter };
        }
        if length == 0 || self.rest.starts_with(SIGNS) {
            return Err(self.expected("a value"));
        }
        Ok(self.advance(length).trim_end())
    }

    /// Skips blanks, and then the token if it follows.
    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(token).inspect(|rest| self.rest = rest).is_some()
    }

    fn take_word(&mut self, spellings: [&str; 2]) -> bool {
        self.rest = self.rest.trim_start();
        after_word(self.rest, spellings).inspect(|rest| self.rest = rest).is_some()
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    fn expected(&self, wanted: &'static str) -> SyntaxError {
        SyntaxError::Expected { wanted, position: self.text_bytes - self.rest.len() }
    }
}

/// The text after a whole word at its start, in upper or lower case.
fn after_word<'a>(text: &'a str, spellings: [&str; 2]) -> Option<&'a str> {
    spellings.into_iter().find_map(|word| {
        let (start, rest) = text.split_at_checked(word.len())?;
        let is_whole = rest.chars().next().is_none_or(|next| next.is_whitespace() || next == '(');
        (is_whole && start.eq_ignore_ascii_case(word)).then_some(rest)
    })
}
