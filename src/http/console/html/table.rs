//! Tables, with sorting by a column and pages of rows.

use super::text::count;
use crate::console::address::Address;
use maud::{Html, html};
use std::cmp::Ordering;

/// Rows on one page.
pub(super) const ROWS_MAX: usize = 100;

/// The head of a column.
#[derive(Clone, Copy, Debug)]
pub(in crate::console) struct Column {
    title: &'static str,
    is_number: bool,
    /// The value of `sort` that sorts by this column.
    key: Option<&'static str>,
}

impl Column {
    pub(in crate::console) const fn text(title: &'static str) -> Column {
        Column { title, is_number: false, key: None }
    }

    pub(in crate::console) const fn number(title: &'static str) -> Column {
        Column { title, is_number: true, key: None }
    }

    pub(in crate::console) const fn sorted_by(self, key: &'static str) -> Column {
        Column { key: Some(key), ..self }
    }
}

/// The order of a table, from the field `sort` of the query: a column's key, with a minus in front for descending order.
#[derive(Clone, Copy, Debug)]
pub(in crate::console) struct Sort<'a> {
    address: &'a Address,
    pub(in crate::console) key: &'a str,
    is_descending: bool,
}

impl<'a> Sort<'a> {
    pub(in crate::console) fn new(address: &'a Address, default: &'a str) -> Sort<'a> {
        let wanted = Some(address.query.get("sort")).filter(|wanted| !wanted.is_empty()).unwrap_or(default);
        Sort { address, key: wanted.trim_start_matches('-'), is_descending: wanted.starts_with('-') }
    }

    /// Sorts rows. `compare` gives their ascending order by the key; equal rows keep their order.
    pub(in crate::console) fn apply<T>(&self, rows: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
        rows.sort_by(|a, b| if self.is_descending { compare(b, a) } else { compare(a, b) });
    }

    fn head(&self, column: &Column, key: &str) -> Html {
        let is_current = key == self.key;
        // The first click shows the largest numbers first, and names from A to Z.
        let descends_next = if is_current { !self.is_descending } else { column.is_number };
        let next =
            self.address.with("page", "").with("sort", &format!("{}{key}", if descends_next { "-" } else { "" }));
        let order = is_current.then_some(if self.is_descending { "descending" } else { "ascending" });
        html! { th.number[column.is_number] aria-sort=[order] { a href=(next) { (column.title) } } }
    }
}

/// A table that scrolls sideways on a narrow screen. Its name must be unique on the page.
pub(in crate::console) fn table(name: &str, columns: &[Column], rows: Html) -> Html {
    sorted_table(name, columns, None, rows)
}

/// A table whose column heads are links that sort it.
pub(in crate::console) fn sorted_table(name: &str, columns: &[Column], sort: Option<Sort<'_>>, rows: Html) -> Html {
    html! {
        div.table role="region" aria-label=(name) tabindex="0" { table {
            thead { tr { @for column in columns {
                @match sort.zip(column.key) {
                    Some((sort, key)) => (sort.head(column, key)),
                    None => th.number[column.is_number] { (column.title) },
                }
            } } }
            tbody { (rows) }
        } }
    }
}

/// The rows of the page in the field `page` of the query, and links to the previous and the next page.
pub(in crate::console) fn paged<'a, T>(address: &Address, rows: &'a [T]) -> (&'a [T], Html) {
    let last = rows.len().saturating_sub(1) / ROWS_MAX;
    let page = address.query.get("page").parse().unwrap_or(0).min(last);
    let from = page * ROWS_MAX;
    let to = rows.len().min((page + 1) * ROWS_MAX);
    let link = |page: usize| address.with("page", &page.to_string());
    let links = html! {
        @if last > 0 {
            nav.pages aria-label="Pages" {
                span { (count(from + 1)) "–" (count(to)) " of " (count(rows.len())) }
                @if page > 0 { a rel="prev" href=(link(page - 1)) { "← Previous" } }
                @if page < last { a rel="next" href=(link(page + 1)) { "Next →" } }
            }
        }
    };
    (&rows[from..to], links)
}

/// The first rows of a table without pages, and a note on how many are left out.
pub(in crate::console) fn first<T>(rows: &[T]) -> (&[T], Html) {
    let (shown, rest) = rows.split_at(rows.len().min(ROWS_MAX));
    (shown, html! { @if !rest.is_empty() { p.note { "and " (count(rest.len())) " more" } } })
}
