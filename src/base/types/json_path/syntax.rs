//! The syntax of JSONPath (RFC 9535), and its parser.
//!
//! Invariants:
//! * the parser never goes back by more than blanks, so it takes linear time;
//! * it recurses at most [`DEPTH_MAX`] levels, and so does everything that walks its result;
//! * regular expressions are constants, and are compiled once.

use super::compare::Operator;
use super::constant::Constant;
use super::error::SyntaxError;
use super::pattern::{Pattern, WEIGHT_MAX};

/// Of filters, parentheses and functions.
pub const DEPTH_MAX: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Query {
    /// Whether it starts with `$` rather than `@`.
    pub(super) is_absolute: bool,
    pub(super) segments: Vec<Segment>,
}

#[derive(Clone, Debug)]
pub(super) struct Segment {
    /// Whether it starts with `..`.
    pub(super) descends: bool,
    pub(super) selectors: Vec<Selector>,
}

#[derive(Clone, Debug)]
pub(super) enum Selector {
    Name(String),
    Wildcard,
    Index(i64),
    Slice { start: Option<i64>, end: Option<i64>, step: i64 },
    Filter(Box<Test>),
}

#[derive(Clone, Debug)]
pub(super) enum Test {
    Any(Vec<Test>),
    All(Vec<Test>),
    Not(Box<Test>),
    Exists(Query),
    Compare(Operand, Operator, Operand),
    Matches(Operand, Pattern),
}

#[derive(Clone, Debug)]
pub(super) enum Operand {
    Constant(Constant),
    /// The node that the query selects, if it selects exactly one. A singular query can also select fields with the same name.
    Node(Query),
    Length(Box<Operand>),
    Count(Query),
}

impl Query {
    pub(super) fn is_singular(&self) -> bool {
        let selects_one = |segment: &Segment| matches!(segment.selectors[..], [Selector::Name(_) | Selector::Index(_)]);
        self.segments.iter().all(|segment| !segment.descends && selects_one(segment))
    }
}

pub(super) struct Parser<'a> {
    text_bytes: usize,
    depth: usize,
    pub(super) rest: &'a str,
    /// Of the regular expressions so far.
    pub(super) weight: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Parser<'a> {
        Parser { text_bytes: text.len(), depth: 0, rest: text, weight: 0 }
    }

    pub(super) fn expected(&self, wanted: &'static str) -> SyntaxError {
        SyntaxError::Expected { wanted, position: self.text_bytes - self.rest.len() }
    }

    /// Reads a query, and the blanks after it.
    pub(super) fn query(&mut self) -> Result<Query, SyntaxError> {
        let is_absolute = self.take("$");
        if !is_absolute && (self.depth == 0 || !self.take("@")) {
            return Err(self.expected("a path"));
        }
        let mut segments = Vec::new();
        loop {
            let descends = self.take("..");
            let selectors = if self.take("[") {
                self.selectors()?
            } else if descends || self.take(".") {
                vec![self.shorthand()?]
            } else {
                return Ok(Query { is_absolute, segments });
            };
            segments.push(Segment { descends, selectors });
        }
    }

    fn shorthand(&mut self) -> Result<Selector, SyntaxError> {
        if self.take("*") {
            return Ok(Selector::Wildcard);
        }
        if !self.rest.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_' || !letter.is_ascii()) {
            return Err(self.expected("the name of a field"));
        }
        let name = self.take_while(|letter| letter.is_ascii_alphanumeric() || letter == '_' || !letter.is_ascii());
        Ok(Selector::Name(name.to_owned()))
    }

    fn selectors(&mut self) -> Result<Vec<Selector>, SyntaxError> {
        let selectors = self.list(",", Self::selector)?;
        self.require("]")?;
        Ok(selectors)
    }

    fn selector(&mut self) -> Result<Selector, SyntaxError> {
        if self.take("*") {
            return Ok(Selector::Wildcard);
        }
        if self.take("?") {
            return Ok(Selector::Filter(Box::new(self.nested(Self::alternatives)?)));
        }
        if self.rest.starts_with(['\'', '"']) {
            return self.string().map(Selector::Name);
        }
        let start = self.integer()?;
        if !self.take(":") {
            return start.map(Selector::Index).ok_or_else(|| self.expected("a name in quotes, an index, * or ?"));
        }
        let end = self.integer()?;
        let step = if self.take(":") { self.integer()? } else { None };
        Ok(Selector::Slice { start, end, step: step.unwrap_or(1) })
    }

    fn alternatives(&mut self) -> Result<Test, SyntaxError> {
        self.list("||", |parser| parser.list("&&", Self::test).map(Test::All)).map(Test::Any)
    }

    fn test(&mut self) -> Result<Test, SyntaxError> {
        if self.take("!") {
            return Ok(Test::Not(Box::new(self.nested(Self::test)?)));
        }
        if self.take("(") {
            return self.closed(Self::alternatives);
        }
        if self.take("match(") {
            return self.closed(|parser| parser.matches("(?R)^(?:", ")$"));
        }
        if self.take("search(") {
            return self.closed(|parser| parser.matches("(?R)", ""));
        }
        let left = if self.rest.starts_with(['@', '$']) {
            let query = self.query()?;
            if Operator::split(self.rest).is_none() {
                return Ok(Test::Exists(query));
            }
            self.singular(query)?
        } else {
            self.operand()?
        };
        self.skip_blanks();
        let (operator, rest) = Operator::split(self.rest).ok_or_else(|| self.expected("a comparison"))?;
        self.rest = rest;
        Ok(Test::Compare(left, operator, self.operand()?))
    }

    /// Reads the arguments of `match` or `search`, whose expression goes between `before` and `after`.
    fn matches(&mut self, before: &str, after: &str) -> Result<Test, SyntaxError> {
        let operand = self.operand()?;
        self.require(",")?;
        if !self.rest.trim_ascii_start().starts_with(['\'', '"']) {
            return self.operand().and(Err(SyntaxError::VariablePattern));
        }
        let pattern = Pattern::parse(&format!("{before}{}{after}", self.string()?), WEIGHT_MAX - self.weight)?;
        self.weight += pattern.weight;
        Ok(Test::Matches(operand, pattern))
    }

    fn operand(&mut self) -> Result<Operand, SyntaxError> {
        if self.take("length(") {
            return Ok(Operand::Length(Box::new(self.closed(Self::operand)?)));
        }
        if self.take("count(") {
            return self.closed(Self::query).map(Operand::Count);
        }
        if self.take("value(") {
            return self.closed(Self::query).map(Operand::Node);
        }
        if self.rest.starts_with(['@', '$']) {
            let query = self.query()?;
            return self.singular(query);
        }
        if self.rest.starts_with(['\'', '"']) {
            return Ok(Operand::Constant(self.string()?.as_str().into()));
        }
        let invalid = self.expected("a path, a function or a constant");
        let word = self.take_while(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
        Constant::parse(word).map(Operand::Constant).ok_or(invalid)
    }

    fn singular(&self, query: Query) -> Result<Operand, SyntaxError> {
        if query.is_singular() { Ok(Operand::Node(query)) } else { Err(self.expected("a path to a single node")) }
    }

    fn string(&mut self) -> Result<String, SyntaxError> {
        self.skip_blanks();
        let invalid = self.expected("a valid text in quotes");
        let mut letters = self.rest.chars();
        let Some(quote @ ('\'' | '"')) = letters.next() else { return Err(invalid) };
        // The escape sequences are those of JSON, except for the quotes.
        let mut json = String::from('"');
        loop {
            match letters.next() {
                None => return Err(invalid),
                Some(letter) if letter == quote => break,
                Some('"') => json.push_str("\\\""),
                Some('\\') => match letters.next() {
                    Some('\'') => json.push('\''),
                    escaped => json.extend(std::iter::once('\\').chain(escaped)),
                },
                Some(letter) => json.push(letter),
            }
        }
        json.push('"');
        self.rest = letters.as_str();
        serde_json::from_str(&json).map_err(|_| invalid)
    }

    fn integer(&mut self) -> Result<Option<i64>, SyntaxError> {
        self.skip_blanks();
        let invalid = self.expected("an index");
        match self.take_while(|letter| letter.is_ascii_digit() || letter == '-') {
            "" => Ok(None),
            digits => digits.parse().map(Some).map_err(|_| invalid),
        }
    }

    fn list<T>(
        &mut self,
        separator: &str,
        item: impl Fn(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<Vec<T>, SyntaxError> {
        let mut items = vec![item(self)?];
        while self.take(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Reads what follows an opening parenthesis, and the closing one.
    fn closed<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T, SyntaxError>) -> Result<T, SyntaxError> {
        let inner = self.nested(inner)?;
        self.require(")")?;
        Ok(inner)
    }

    fn nested<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T, SyntaxError>) -> Result<T, SyntaxError> {
        if self.depth >= DEPTH_MAX {
            return Err(SyntaxError::TooDeep(DEPTH_MAX));
        }
        self.depth += 1;
        let inner = inner(self);
        self.depth -= 1;
        inner
    }

    fn require(&mut self, token: &'static str) -> Result<(), SyntaxError> {
        if self.take(token) { Ok(()) } else { Err(self.expected(token)) }
    }

    /// Skips blanks, and then the token if it follows.
    fn take(&mut self, token: &str) -> bool {
        self.skip_blanks();
        let Some(rest) = self.rest.strip_prefix(token) else { return false };
        self.rest = rest;
        true
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let text = self.rest;
        let (taken, rest) = text.split_at(text.find(|letter: char| !belongs(letter)).unwrap_or(text.len()));
        self.rest = rest;
        taken
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }
}
