//! Addresses of pages, and the fields of queries and forms.
//!
//! Invariant: all links are relative to the start page, because a proxy may serve the console under a path that Klamm cannot know.

pub(super) use crate::types::text::{encoded, group_address};
use axum::http::Uri;
use std::fmt;

/// The fields of a query or a form, in their order. Names may repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fields(Vec<(String, String)>);

impl Fields {
    /// Parses `NAME=VALUE&…`.
    pub(super) fn parse(text: &[u8]) -> Fields {
        Fields(serde_urlencoded::from_bytes(text).unwrap_or_default())
    }

    /// All values of a field.
    pub(super) fn all<'a, 'n>(&'a self, name: &'n str) -> impl Iterator<Item = &'a str> + use<'a, 'n> {
        self.0.iter().filter(move |(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// The first value of a field; empty if there is none.
    pub(super) fn get(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.all(name).next().is_some()
    }
}

/// The address of a page. It is displayed relative to the start page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    /// The path without its first slash, percent-encoded.
    path: String,
    pub(super) query: Fields,
}

impl Address {
    pub(super) fn new(path: impl Into<String>) -> Address {
        Address { path: path.into(), query: Fields::default() }
    }

    /// The address that a request asks for.
    pub(super) fn from_uri(uri: &Uri) -> Address {
        let path = uri.path().strip_prefix('/').unwrap_or_default().to_owned();
        Address { path, query: Fields::parse(uri.query().unwrap_or_default().as_bytes()) }
    }

    /// The relative path from this page to the start page, such as `../../`.
    pub(super) fn root(&self) -> String {
        match self.path.matches('/').count() {
            0 => "./".to_owned(),
            depth => "../".repeat(depth),
        }
    }

    /// The same query at another path.
    pub(super) fn at(&self, path: impl Into<String>) -> Address {
        Address { path: path.into(), query: self.query.clone() }
    }

    /// The same address with another value of a field. An empty value removes the field.
    pub(super) fn with(&self, name: &str, value: &str) -> Address {
        let mut address = self.clone();
        address.query.0.retain(|(found, _)| found != name);
        address.query.0.extend((!value.is_empty()).then(|| (name.to_owned(), value.to_owned())));
        address
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Only these characters are safe at the start: a slash or a colon could make the link point to another site.
        let first = self.path.split('/').next().unwrap_or_default();
        let is_plain = !first.is_empty() && first.bytes().all(|byte| byte.is_ascii_alphanumeric());
        write!(f, "{}{}", if is_plain { "" } else { "./" }, self.path)?;
        for (at, (name, value)) in self.query.0.iter().enumerate() {
            write!(f, "{}{}={}", if at == 0 { '?' } else { '&' }, encoded(name), encoded(value))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_relative_to_the_start_page() {
        let parse = |uri: &'static str| Address::from_uri(&Uri::from_static(uri));
        assert_eq!(
            parse("/topics/t/messages?a=1&b=%26").with("a", "x y").to_string(),
            "topics/t/messages?b=%26&a=x%20y"
        );
        assert_eq!((parse("/topics/t/messages?a=/").root(), parse("/topics").root()), ("../../".into(), "./".into()));
        assert_eq!(parse("/?span=1h").with("span", "").to_string(), "./");
        assert_eq!(parse("///example.org/").to_string(), ".///example.org/");
        assert_eq!(parse("/javascript:x").to_string(), "./javascript:x");
    }
}
