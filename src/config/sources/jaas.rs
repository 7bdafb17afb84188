//! Parses JAAS login modules: the value of `sasl.jaas.config`, and the sections of a login configuration file.
//!
//! Invariants:
//! * a text that Kafka or Java accepts has the same meaning here, as `tests/golden/kafka-4.3-texts.tsv` shows;
//! * unlike in Kafka, values without quotes may begin with a digit or contain special characters;
//! * messages and `Debug` output never contain parts of the text.
//!
//! Source: `org.apache.kafka.common.security.JaasConfig`, `sun.security.provider.ConfigFile`, `java.io.StreamTokenizer`.

use std::collections::BTreeMap;
use std::fmt;

/// One login module.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// The class, without its package.
    pub class: String,
    /// The options by name.
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginModule").field("class", &self.class).finish_non_exhaustive()
    }
}

impl LoginModule {
    /// The module as a value of `sasl.jaas.config`.
    pub(super) fn to_jaas_config(&self) -> String {
        let quoted =
            |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
        let options = self.options.iter().map(|(name, value)| format!(" {}={}", quoted(name), quoted(value)));
        format!("{} required{};", quoted(&self.class), options.collect::<String>())
    }
}

/// Parses the value of `sasl.jaas.config`, a single login module: `CLASS required NAME="VALUE" …;`.
///
/// # Errors
/// What is wrong, without parts of the text.
pub fn parse(text: &str) -> Result<LoginModule, &'static str> {
    let mut tokens = Tokens { rest: text, signs: &['=', ';'] };
    let module = tokens.login_module()?;
    match tokens.next()? {
        None => Ok(module),
        Some(_) => Err("only one login module is allowed, and it ends at the first ';' outside quotes"),
    }
}

/// Parses a login configuration file: sections `NAME { MODULE; MODULE; };` with unique names.
///
/// # Errors
/// The line, counted from 1, and what is wrong there, without parts of the text.
pub(crate) fn parse_sections(text: &str) -> Result<BTreeMap<String, Vec<LoginModule>>, (usize, &'static str)> {
    let mut tokens = Tokens { rest: text, signs: &['=', ';', '{', '}'] };
    tokens.sections().map_err(|reason| (text[..text.len() - tokens.rest.len()].matches('\n').count() + 1, reason))
}

#[derive(PartialEq, Eq)]
enum Token {
    Word(String),
    Sign(char),
}

/// The rest of a text, and the characters that are separate tokens.
struct Tokens<'a> {
    rest: &'a str,
    signs: &'static [char],
}

impl Tokens<'_> {
    fn sections(&mut self) -> Result<BTreeMap<String, Vec<LoginModule>>, &'static str> {
        let mut sections = BTreeMap::new();
        while let Some(token) = self.next()? {
            let (Token::Word(name), Some(Token::Sign('{'))) = (token, self.next()?) else {
                return Err("a section begins with NAME {, and comments with //");
            };
            let mut modules = Vec::new();
            while !self.skip('}')? {
                modules.push(self.login_module()?);
            }
            if !self.skip(';')? {
                return Err("a section ends with };");
            }
            if sections.insert(name, modules).is_some() {
                return Err("there are two sections with this name");
            }
        }
        Ok(sections)
    }

    fn login_module(&mut self) -> Result<LoginModule, &'static str> {
        let path = self.word("a login module begins with its class: CLASS required NAME=\"VALUE\";")?;
        let flag = self.word("the class of a login module is followed by 'required'")?;
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.to_lowercase().as_str()) {
            return Err("the class of a login module is followed by 'required'");
        }
        let mut options = BTreeMap::new();
        while !self.skip(';')? {
            let name = self.word("a login module ends with ';'")?;
            if !self.skip('=')? {
                return Err("an option is written NAME=\"VALUE\"");
            }
            options.insert(name, self.word("an option is written NAME=\"VALUE\"")?);
        }
        Ok(LoginModule { class: path.rsplit('.').next().unwrap_or_default().into(), options })
    }

    fn word(&mut self, expected: &'static str) -> Result<String, &'static str> {
        match self.next()? {
            Some(Token::Word(word)) => Ok(word),
            Some(Token::Sign(_)) | None => Err(expected),
        }
    }

    /// Consumes this sign if it comes next.
    fn skip(&mut self, sign: char) -> Result<bool, &'static str> {
        self.skip_blanks()?;
        let behind = self.rest.strip_prefix(sign);
        self.rest = behind.unwrap_or(self.rest);
        Ok(behind.is_some())
    }

    fn next(&mut self) -> Result<Option<Token>, &'static str> {
        self.skip_blanks()?;
        let Some(first) = self.rest.chars().next() else { return Ok(None) };
        if self.signs.contains(&first) {
            self.rest = &self.rest[first.len_utf8()..];
            return Ok(Some(Token::Sign(first)));
        }
        if matches!(first, '"' | '\'') {
            return self.quoted(first).map(|word| Some(Token::Word(word)));
        }
        let ends = |(at, character): (usize, char)| {
            is_blank(character) || character == '"' || self.signs.contains(&character) || is_comment(&self.rest[at..])
        };
        let end = self.rest.char_indices().find(|place| ends(*place)).map_or(self.rest.len(), |(at, _)| at);
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        Ok(Some(Token::Word(word.into())))
    }

    /// Skips blanks and comments, and a backslash before a blank, which continues a line. The properties parser removes these, but
    /// environment variables can contain them.
    fn skip_blanks(&mut self) -> Result<(), &'static str> {
        loop {
            self.rest = self.rest.trim_start_matches(is_blank);
            let end = if self.rest.starts_with('\\') && self.rest[1..].starts_with(is_blank) {
                1
            } else if self.rest.starts_with("//") {
                self.rest.find('\n').unwrap_or(self.rest.len())
            } else if self.rest.starts_with("/*") {
                self.rest.find("*/").ok_or("a comment /* has no end")? + 2
            } else {
                return Ok(());
            };
            self.rest = &self.rest[end..];
        }
    }

    /// Consumes a quoted text, with the escapes of `StreamTokenizer`.
    fn quoted(&mut self, quote: char) -> Result<String, &'static str> {
        let mut value = String::new();
        let mut characters = self.rest.char_indices().skip(1).peekable();
        while let Some((at, character)) = characters.next() {
            if character == quote {
                self.rest = &self.rest[at + 1..];
                return Ok(value);
            }
            let escaped = if character == '\\' { characters.next() } else { None };
            value.push(match escaped {
                None => character,
                Some((_, 'a')) => '\u{7}',
                Some((_, 'b')) => '\u{8}',
                Some((_, 'f')) => '\u{c}',
                Some((_, 'n')) => '\n',
                Some((_, 'r')) => '\r',
                Some((_, 't')) => '\t',
                Some((_, 'v')) => '\u{b}',
                Some((_, first @ '0'..='7')) => {
                    // Octal, up to \377.
                    let mut code = first.to_digit(8).unwrap_or_default();
                    for _ in 0..if first <= '3' { 2 } else { 1 } {
                        let Some(digit) = characters.peek().and_then(|(_, next)| next.to_digit(8)) else { break };
                        code = code * 8 + digit;
                        characters.next();
                    }
                    char::from_u32(code).unwrap_or_default()
                }
                Some((_, other)) => other,
            });
        }
        Err("a quotation mark has no counterpart")
    }
}

fn is_blank(character: char) -> bool {
    character <= ' ' || character.is_whitespace() || character == '\u{feff}'
}

/// Whether a comment begins here, inside a word. One that would extend to the end of the text is part of the word, as in a URL.
fn is_comment(text: &str) -> bool {
    (text.starts_with("//") && text.contains('\n')) || (text.starts_with("/*") && text.contains("*/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_without_quotes_can_contain_special_characters() {
        let module = parse("a.C required user_a=1s!c/r%t user_b=http://b:1 c=d'e;").unwrap();
        assert_eq!(module.class, "C");
        let options: Vec<_> = module.options.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(options, [("c", "d'e"), ("user_a", "1s!c/r%t"), ("user_b", "http://b:1")]);
    }

    #[test]
    fn a_formatted_module_parses_to_the_same_value() {
        let module = parse("C required 'user_a b'=\"c\\\"d\\\\e\\nf;\" g='h';").unwrap();
        assert_eq!(parse(&module.to_jaas_config()).unwrap(), module);
    }

    #[test]
    fn messages_contain_no_part_of_the_text() {
        for text in [
            "",
            "sesame",
            "C sesame;",
            "C required sesame",
            "C required sesame;",
            "C required a=sesame",
            "C required a=\"sesame;",
            "C required a=sesame; sesame",
            "C required /* sesame",
        ] {
            let message = parse(text).unwrap_err();
            assert!(!message.contains("sesame"), "{message}");
            let (_, message) = parse_sections(&format!("KafkaServer {{ {text}")).unwrap_err();
            assert!(!message.contains("sesame"), "{message}");
        }
        assert!(!format!("{:?}", parse("C required a=sesame;")).contains("sesame"));
    }

    #[test]
    fn an_error_in_a_file_has_its_line() {
        assert_eq!(parse_sections("A {\n C required;\n};\nB {\n C required a;\n};").unwrap_err().0, 5);
    }
}
