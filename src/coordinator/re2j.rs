//! Regular expressions in the syntax of RE2/J, which Kafka uses for topic subscriptions and for patterns of transactional ids.
//!
//! The `regex` crate can match everything that RE2/J can, but its syntax differs. It does not know `\Q…\E`, octal escapes or a `{` that
//! starts no repetition. `&&` and `[` have a special meaning in its classes, and its `\w`, `\d` and `\s` are those of Unicode. [`compile`]
//! parses an expression like RE2/J and translates it to the syntax of the crate, with as few constructs as possible.
//!
//! Invariants:
//! * An expression matches whole names only.
//! * Parsing takes linear time. The limits below bound compiling and matching.
//!
//! Called by `expressions` and by the handler of ListTransactions. Source: `com.google.re2j.Parser`.

#[cfg(test)]
mod tests;

use crate::system::thread_time;
use crate::types::{CLASS_WORK_MAX, class_work};
use regex::bytes::{Regex, RegexBuilder};
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt::Write;
use std::time::Duration;

/// The maximum length of an expression, in bytes. It can name thousands of topics.
const EXPRESSION_BYTES_MAX: usize = 256 << 10;
/// Asking for the processor time takes longer than an ordinary match.
const NAMES_PER_CHECK: usize = 16;
/// The memory that a compiled expression may take, in bytes.
const COMPILED_BYTES_MAX: usize = 8 << 20;
/// The processor time that an expression may take, for all names together.
const PROCESSOR_TIME_MAX: Duration = Duration::from_secs(1);
/// The highest count in `{n,m}`.
const REPEAT_MAX: u32 = 1000;

/// Matches no character.
const NOTHING: &str = r"[^\x{0}-\x{10FFFF}]";

const POSIX_CLASSES: &str = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";

/// The names that `\p{…}` accepts. The crate knows more names, and is less strict about their spelling.
const UNICODE_CLASSES: &str = "Any \
    C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs \
    Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian Cham \
    Cherokee Common Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic \
    Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi \
    Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Latin Lepcha Limbu Linear_B Lisu Lycian \
    Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian \
    Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra Shavian Sinhala Sundanese \
    Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Vai Yi";

/// Why an expression is refused. The text completes an error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidExpression(String);

impl From<&str> for InvalidExpression {
    fn from(reason: &str) -> InvalidExpression {
        InvalidExpression(reason.to_owned())
    }
}

/// A compiled expression. The thread that compiled it must also match names with it, because its processor time is limited.
#[derive(Debug)]
pub struct Expression {
    whole: Regex,
    names_matched: Cell<usize>,
    /// The processor time of the thread at which the limit is reached.
    ends_at: Duration,
}

/// Compiles an expression.
///
/// # Errors
/// RE2/J refuses the expression, or it exceeds a limit.
pub fn compile(expression: &str) -> Result<Expression, InvalidExpression> {
    let ends_at = thread_time() + PROCESSOR_TIME_MAX;
    if expression.len() > EXPRESSION_BYTES_MAX {
        return Err(InvalidExpression(format!("it is longer than {} KiB", EXPRESSION_BYTES_MAX >> 10)));
    }
    let translated = translate(expression)?;
    if class_work(&translated) > CLASS_WORK_MAX {
        return Err("it has too many large character classes".into());
    }
    let whole = RegexBuilder::new(&format!(r"\A(?:{translated})\z")).size_limit(COMPILED_BYTES_MAX).build();
    let whole = whole.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => {
            InvalidExpression(format!("it takes more than {} MiB of memory when compiled", COMPILED_BYTES_MAX >> 20))
        }
        // A translated expression can have no other error.
        _ => "its groups or repetitions are nested too deeply".into(),
    })?;
    Ok(Expression { whole, names_matched: Cell::new(0), ends_at })
}

impl Expression {
    /// Whether the expression matches a whole name.
    ///
    /// # Errors
    /// The expression has taken too long.
    pub fn matches(&self, name: &str) -> Result<bool, InvalidExpression> {
        self.names_matched.update(|count| count + 1);
        if self.names_matched.get() % NAMES_PER_CHECK == 1 && thread_time() > self.ends_at {
            return Err(InvalidExpression(format!("matching takes longer than {PROCESSOR_TIME_MAX:?}")));
        }
        Ok(self.whole.is_match(name.as_bytes()))
    }
}

fn translate(expression: &str) -> Result<String, InvalidExpression> {
    let mut parser = Parser {
        rest: expression,
        written: String::with_capacity(expression.len() * 2),
        flags: Flags::default(),
        writes_folded: false,
        groups: Vec::new(),
        names: HashSet::new(),
        before: Before::Nothing,
        has_no_posix_end: false,
    };
    while !parser.rest.is_empty() {
        parser.parse_next()?;
    }
    if parser.groups.is_empty() { Ok(parser.written) } else { Err("missing closing )".into()) }
}

/// The flags `i`, `m` and `s`. `U` swaps greedy and lazy repetitions, which makes no difference for whole names.
#[derive(Clone, Copy, Debug, Default)]
struct Flags {
    ignores_case: bool,
    has_many_lines: bool,
    dot_matches_newline: bool,
}

/// What precedes the current position, for the check of repetitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Before {
    /// The start, `(` or `|`.
    Nothing,
    /// An operand, which can be repeated. An empty `\Q\E` or `(?i)` after it does not change that.
    Operand,
    /// Another repetition.
    Repetition,
}

struct Parser<'a> {
    rest: &'a str,
    written: String,
    flags: Flags,
    /// Whether the output is in the scope of `(?i)`.
    writes_folded: bool,
    /// The flags and `writes_folded` outside of each open group.
    groups: Vec<(Flags, bool)>,
    names: HashSet<&'a str>,
    before: Before,
    /// No `:]` follows, so `[:` in a class starts no name. This saves repeated searches.
    has_no_posix_end: bool,
}

impl<'a> Parser<'a> {
    fn parse_next(&mut self) -> Result<(), InvalidExpression> {
        if let Some(rest) = self.rest.strip_prefix("(?") {
            self.rest = rest;
            return self.parse_flags();
        }
        let at = self.rest;
        match self.next().expect("the text has not ended") {
            '(' => self.open_group(),
            ')' => {
                let (flags, writes_folded) = self.groups.pop().ok_or("missing opening (")?;
                (self.flags, self.writes_folded) = (flags, writes_folded);
                self.written.push(')');
                self.before = Before::Operand;
            }
            '|' => {
                self.written.push('|');
                self.before = Before::Nothing;
            }
            '^' => self.write_operand(if self.flags.has_many_lines { "(?m:^)" } else { r"\A" }),
            '$' => self.write_operand(if self.flags.has_many_lines { "(?m:$)" } else { r"\z" }),
            '.' => self.write_operand(if self.flags.dot_matches_newline { "(?s:.)" } else { "." }),
            '[' => self.parse_class()?,
            '*' => self.repeat("*")?,
            '+' => self.repeat("+")?,
            // After another operator, the crate would read `?` as a lazy repetition.
            '?' => self.repeat("{0,1}")?,
            '{' => match self.parse_counts()? {
                Some((min, None)) => self.repeat(&format!("{{{min},}}"))?,
                Some((min, Some(max))) => self.repeat(&format!("{{{min},{max}}}"))?,
                None => {
                    self.write_literal('{');
                    // RE2/J allows no repetition after it.
                    self.before = Before::Repetition;
                }
            },
            '\\' => {
                self.rest = at;
                self.parse_escaped()?;
            }
            literal => self.write_literal(literal),
        }
        Ok(())
    }

    fn next(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next();
        self.rest = chars.as_str();
        next
    }

    /// Skips a text if it comes next. Returns whether it did.
    fn skip(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn open_group(&mut self) {
        self.groups.push((self.flags, self.writes_folded));
        self.written.push_str("(?:");
        self.before = Before::Nothing;
    }

    /// Parses what follows `(?`: the name of a group, or flags for a group or for the rest of the current one.
    fn parse_flags(&mut self) -> Result<(), InvalidExpression> {
        if self.skip("P<") || self.skip("<") {
            let (name, rest) = self.rest.split_once('>').ok_or("invalid named capture")?;
            if name.is_empty() || !name.bytes().all(|byte| byte == b'_' || byte.is_ascii_alphanumeric()) {
                return Err("invalid named capture".into());
            }
            if !self.names.insert(name) {
                return Err("duplicate capture group name".into());
            }
            self.rest = rest;
            self.open_group();
            return Ok(());
        }
        let mut flags = self.flags;
        let mut is_set = true;
        let mut has_flag = false;
        loop {
            let next = self.next();
            match next {
                Some('i') => flags.ignores_case = is_set,
                Some('m') => flags.has_many_lines = is_set,
                Some('s') => flags.dot_matches_newline = is_set,
                Some('U') => {}
                Some('-') if is_set => (is_set, has_flag) = (false, false),
                Some(':' | ')') if is_set || has_flag => {
                    if next == Some(':') {
                        self.open_group();
                    }
                    self.flags = flags;
                    self.end_repetition();
                    return Ok(());
                }
                _ => return Err("invalid or unsupported Perl syntax".into()),
            }
            has_flag |= next != Some('-');
        }
    }

    fn repeat(&mut self, operator: &str) -> Result<(), InvalidExpression> {
        // Lazy repetitions make no difference for whole names.
        self.skip("?");
        match self.before {
            Before::Nothing => Err("missing argument to repetition operator".into()),
            Before::Repetition => Err("invalid nested repetition operator".into()),
            Before::Operand => {
                self.written.push_str(operator);
                self.before = Before::Repetition;
                Ok(())
            }
        }
    }

    /// Allows another repetition, as in `a*(?i)*`.
    fn end_repetition(&mut self) {
        if self.before == Before::Repetition {
            self.before = Before::Operand;
        }
    }

    /// Parses the counts of a repetition and its `}`; `None` if `{` stands for itself.
    fn parse_counts(&mut self) -> Result<Option<(u32, Option<u32>)>, InvalidExpression> {
        let end = self.rest.find(|next: char| !next.is_ascii_digit() && next != ',').unwrap_or(self.rest.len());
        let (counts, rest) = self.rest.split_at(end);
        let (min, max) = counts.split_once(',').unwrap_or((counts, counts));
        let is_count = |text: &str| text == "0" || !text.is_empty() && !text.starts_with('0') && !text.contains(',');
        let Some(rest) = rest.strip_prefix('}').filter(|_| is_count(min) && (max.is_empty() || is_count(max))) else {
            return Ok(None);
        };
        let parse = |text: &str| text.parse().ok().filter(|count| *count <= REPEAT_MAX).ok_or("invalid repeat count");
        let min = parse(min)?;
        let max = if max.is_empty() { None } else { Some(parse(max)?) };
        if max.is_some_and(|max| max < min) {
            return Err("invalid repeat count".into());
        }
        self.rest = rest;
        Ok(Some((min, max)))
    }

    /// Parses an escape outside of classes.
    fn parse_escaped(&mut self) -> Result<(), InvalidExpression> {
        if self.skip(r"\Q") {
            let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
            self.rest = rest;
            self.end_repetition();
            quoted.chars().for_each(|literal| self.write_literal(literal));
            return Ok(());
        }
        let places = [(r"\A", r"\A"), (r"\z", r"\z"), (r"\b", r"(?-u:\b)"), (r"\B", r"(?-u:\B)")];
        if let Some((_, written)) = places.into_iter().find(|(place, _)| self.skip(place)) {
            self.write_operand(written);
            return Ok(());
        }
        self.begin_operand();
        if !self.parse_named_class()? {
            let character = self.parse_escape()?;
            self.write_range(character, character);
        }
        Ok(())
    }

    /// Parses a class such as `\d`, `\pN` or `\p{Greek}`, inside or outside of brackets. Returns false if there is none.
    fn parse_named_class(&mut self) -> Result<bool, InvalidExpression> {
        let perl = [
            (r"\d", "[0-9]"),
            (r"\D", "[^0-9]"),
            (r"\s", r"[\t\n\f\r ]"),
            (r"\S", r"[^\t\n\f\r ]"),
            (r"\w", "[0-9A-Za-z_]"),
            (r"\W", "[^0-9A-Za-z_]"),
        ];
        if let Some((_, written)) = perl.into_iter().find(|(class, _)| self.skip(class)) {
            self.written.push_str(written);
            return Ok(true);
        }
        let mut is_negated = match () {
            () if self.skip(r"\p") => false,
            () if self.skip(r"\P") => true,
            () => return Ok(false),
        };
        let invalid = "invalid character class range";
        let name = if self.skip("{") {
            let (name, rest) = self.rest.split_once('}').ok_or(invalid)?;
            self.rest = rest;
            name
        } else {
            let from = self.rest;
            self.next().ok_or(invalid)?;
            &from[..from.len() - self.rest.len()]
        };
        let name = name.strip_prefix('^').inspect(|_| is_negated = !is_negated).unwrap_or(name);
        if !UNICODE_CLASSES.split(' ').any(|class| class == name) {
            return Err(invalid.into());
        }
        let _ = write!(self.written, r"\{}{{{name}}}", if is_negated { 'P' } else { 'p' });
        Ok(true)
    }

    /// Parses the escape of a single character. Returns its code point.
    fn parse_escape(&mut self) -> Result<u32, InvalidExpression> {
        let invalid = "invalid escape sequence";
        self.skip("\\");
        let from = self.rest;
        let first = self.next().ok_or("trailing backslash at end of expression")?;
        match first {
            // One digit would be a back reference, which RE2/J does not have.
            '1'..='7' if !self.rest.starts_with(|next| matches!(next, '0'..='7')) => Err(invalid.into()),
            '0'..='7' => {
                let length = from.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
                self.rest = &from[length..];
                Ok(u32::from_str_radix(&from[..length], 8).expect("these are up to three octal digits"))
            }
            'x' => {
                let digits = if self.skip("{") {
                    let (digits, rest) = self.rest.split_once('}').ok_or(invalid)?;
                    self.rest = rest;
                    digits
                } else {
                    let (digits, rest) = self.rest.split_at_checked(2).ok_or(invalid)?;
                    self.rest = rest;
                    digits
                };
                let is_hexadecimal = !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
                // Any number of leading zeros is allowed.
                let code = format!("0{}", digits.trim_start_matches('0'));
                let code = u32::from_str_radix(&code, 16).ok().filter(|code| *code <= u32::from(char::MAX));
                code.filter(|_| is_hexadecimal).ok_or_else(|| invalid.into())
            }
            'a' => Ok(0x07),
            'f' => Ok(0x0C),
            'n' => Ok(0x0A),
            'r' => Ok(0x0D),
            't' => Ok(0x09),
            'v' => Ok(0x0B),
            _ if first.is_ascii_alphanumeric() => Err(invalid.into()),
            _ => Ok(u32::from(first)),
        }
    }

    /// Parses a class up to its `]`; the first character may be a `]`.
    fn parse_class(&mut self) -> Result<(), InvalidExpression> {
        self.begin_operand();
        self.written.push('[');
        if self.skip("^") {
            self.written.push('^');
        }
        let mut is_first = true;
        while is_first || !self.skip("]") {
            is_first = false;
            if self.parse_posix_class()? || self.parse_named_class()? {
                continue;
            }
            let first = self.parse_class_character()?;
            let last = match self.rest.strip_prefix('-') {
                Some(rest) if !rest.starts_with(']') => {
                    self.rest = rest;
                    self.parse_class_character()?
                }
                _ => first,
            };
            if last < first {
                return Err("invalid character class range".into());
            }
            self.write_range(first, last);
        }
        self.written.push(']');
        Ok(())
    }

    /// Parses a class such as `[:alpha:]`. Returns false if there is none.
    fn parse_posix_class(&mut self) -> Result<bool, InvalidExpression> {
        if self.has_no_posix_end || !self.rest.starts_with("[:") {
            return Ok(false);
        }
        let Some(end) = self.rest.find(":]") else {
            self.has_no_posix_end = true;
            return Ok(false);
        };
        let name = self.rest.get(2..end).unwrap_or_default();
        if !POSIX_CLASSES.split(' ').any(|class| class == name.strip_prefix('^').unwrap_or(name)) {
            return Err("invalid character class range".into());
        }
        let (class, rest) = self.rest.split_at(end + 2);
        self.written.push_str(class);
        self.rest = rest;
        Ok(true)
    }

    fn parse_class_character(&mut self) -> Result<u32, InvalidExpression> {
        if self.rest.starts_with('\\') {
            return self.parse_escape();
        }
        self.next().map(u32::from).ok_or_else(|| "missing closing ]".into())
    }

    /// Begins an operand, and switches case folding if the flags have changed.
    fn begin_operand(&mut self) {
        if self.flags.ignores_case != self.writes_folded {
            self.writes_folded = self.flags.ignores_case;
            self.written.push_str(if self.writes_folded { "(?i)" } else { "(?-i)" });
        }
        self.before = Before::Operand;
    }

    fn write_operand(&mut self, operand: &str) {
        self.written.push_str(operand);
        self.before = Before::Operand;
    }

    fn write_literal(&mut self, literal: char) {
        self.begin_operand();
        self.write_character(literal);
    }

    fn write_character(&mut self, character: char) {
        // `\<` and `\>` have a special meaning in the crate.
        if character.is_ascii_punctuation() && !matches!(character, '<' | '>') {
            self.written.push('\\');
        }
        self.written.push(character);
    }

    /// Writes a character or, in a class, a range. Escapes may denote surrogates, which no text contains.
    fn write_range(&mut self, first: u32, last: u32) {
        let first = char::from_u32(first).unwrap_or('\u{E000}');
        let last = char::from_u32(last).unwrap_or('\u{D7FF}');
        match first.cmp(&last) {
            Ordering::Less => {
                self.write_character(first);
                self.written.push('-');
                self.write_character(last);
            }
            Ordering::Equal => self.write_character(first),
            Ordering::Greater => self.written.push_str(NOTHING),
        }
    }
}
