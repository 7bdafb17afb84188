//! The common layout of all pages, and the elements that they share.

use super::text::count;
use maud::{DOCTYPE, Markup, html};
use std::fmt::Write;

/// The sections in the navigation bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    None,
    Overview,
    Topics,
    Groups,
    Clients,
    Transactions,
    Cluster,
    Settings,
}

const SECTIONS: [(Section, &str, &str); 7] = [
    (Section::Overview, "./", "Overview"),
    (Section::Topics, "topics", "Topics"),
    (Section::Groups, "groups", "Groups"),
    (Section::Clients, "clients", "Clients"),
    (Section::Transactions, "transactions", "Transactions"),
    (Section::Cluster, "cluster", "Cluster"),
    (Section::Settings, "settings", "Settings"),
];

tokio::task_local! {
    /// Path and query of the current request.
    static ADDRESS: String;
}

/// Runs a handler with the address of its request. All links are relative to the start page, because a proxy may serve the console under a
/// path that Klamm cannot know.
pub(in super::super) async fn with_address<T>(address: String, answer: impl Future<Output = T>) -> T {
    ADDRESS.scope(address, answer).await
}

/// The relative path from the requested page to the start page, such as `../../`.
pub(super) fn root() -> String {
    let depth = |address: &String| address.split('?').next().unwrap_or_default().matches('/').count();
    match ADDRESS.try_with(depth) {
        Ok(depth) if depth > 1 => "../".repeat(depth - 1),
        _ => "./".to_owned(),
    }
}

/// The address of the requested page, relative to the start page.
fn own_address() -> String {
    ADDRESS.try_with(|address| format!("./{}", address.trim_start_matches('/'))).unwrap_or_default()
}

/// A complete HTML page.
pub(super) fn layout(title: &str, current: Section, content: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · Klamm" }
                base href=(root());
                link rel="stylesheet" href="style.css";
            }
            body {
                a.skip href=(own_address() + "#content") { "Skip to content" }
                header {
                    nav aria-label="Sections" {
                        @for (section, address, name) in SECTIONS {
                            a href=(address) aria-current=[(section == current).then_some("page")] { (name) }
                        }
                    }
                }
                main #content {
                    h1 { (title) }
                    (content)
                }
            }
        }
    }
}

/// A labelled value.
pub(super) fn tile(name: &str, value: &str) -> Markup {
    html! { div.tile { dt { (name) } dd { (value) } } }
}

/// A line chart of `values`, oldest first. The x-axis always has room for `points_max` values.
pub(super) fn chart(name: &str, values: &[f64], points_max: usize, unit: fn(f64) -> String) -> Markup {
    const HEIGHT: f64 = 60.0;
    let max = values.iter().copied().fold(0.0, f64::max);
    let last = values.last().copied().unwrap_or(0.0);
    let first = points_max - values.len().min(points_max);
    let mut line = String::new();
    for (at, value) in values.iter().enumerate() {
        let (x, share) = (first + at, if max > 0.0 { value / max } else { 0.0 });
        write!(line, "{x},{:.1} ", HEIGHT - 1.0 - share * (HEIGHT - 2.0)).expect("writing to a String cannot fail");
    }
    let label = format!("{name}: now {}, peak {}", unit(last), unit(max));
    html! {
        figure.chart {
            figcaption { (name) " " strong { (unit(last)) } small { " peak " (unit(max)) } }
            svg viewBox=(format!("0 0 {points_max} {HEIGHT}")) preserveAspectRatio="none" role="img" aria-label=(label) {
                polygon points=(format!("{first},{HEIGHT} {line}{},{HEIGHT}", points_max - 1)) {}
                polyline points=(line.trim_end()) {}
            }
        }
    }
}

/// One page of a long table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rows {
    pub(super) from: usize,
    pub(super) all: usize,
}

impl Rows {
    /// Rows on one page.
    pub(super) const MAX: usize = 100;

    pub(super) fn new(page: Option<usize>, all: usize) -> Rows {
        Rows { from: page.unwrap_or(0).min(all / Rows::MAX).saturating_mul(Rows::MAX), all }
    }

    pub(super) fn cut<'a, T>(&self, rows: &'a [T]) -> &'a [T] {
        rows.get(self.from..).map_or(&[], |rest| &rest[..rest.len().min(Rows::MAX)])
    }

    /// Links to the previous and next page; the page number is appended to `address`.
    pub(super) fn links(&self, address: &str) -> Markup {
        let (page, last) = (self.from / Rows::MAX, self.all.saturating_sub(1) / Rows::MAX);
        html! {
            @if last > 0 {
                nav.pages aria-label="Pages" {
                    @if page > 0 { a rel="prev" href=(format!("{address}{}", page - 1)) { "← Previous" } }
                    span {
                        (count((self.from + 1) as u64)) "–" (count((self.from + Rows::MAX).min(self.all) as u64))
                        " of " (count(self.all as u64))
                    }
                    @if page < last { a rel="next" href=(format!("{address}{}", page + 1)) { "Next →" } }
                }
            }
        }
    }
}

/// Percent-encodes text for use in a URL.
pub(super) fn encoded(text: &str) -> String {
    let mut written = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'_' | b'-' => written.push(char::from(byte)),
            _ => write!(written, "%{byte:02X}").expect("writing to a String cannot fail"),
        }
    }
    written
}
