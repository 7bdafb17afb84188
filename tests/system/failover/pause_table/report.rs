//! Prints the table as Markdown, with a line for each failure and side.

use super::clients::{Library, Settings};
use super::progress::{Activity, Pause};
use super::round::Measured;
use super::rows::{Failure, Row};

/// The rounds of a row on one side.
pub struct Line {
    pub row: &'static Row,
    pub side: &'static str,
    pub rounds: Vec<Measured>,
}

const LEGEND: &str = "The longest pause in seconds: the median of the rounds, and their maximum in brackets. \
    `>`: it lasted until the failure was repaired. Commits, transactions and the share group use Java.";

pub fn head() -> String {
    let clients = Library::ALL.map(|library| format!("{0} writes | {0} reads", library.name())).join(" | ");
    let titles =
        format!("| failure | broker | rounds | new leaders | {clients} | commits | transactions | share group |");
    format!("{LEGEND}\n\n{titles}\n|{}", "---|".repeat(titles.matches('|').count() - 1))
}

impl Line {
    /// `None` if no client with these settings ran.
    pub fn render(&self, settings: Settings) -> Option<String> {
        self.rounds.first()?.pauses.keys().find(|key| key.0 == settings)?;
        let pause = |library, activity| {
            cell(self.rounds.iter().filter_map(|round| round.pauses.get(&(settings, library, activity)).copied()))
        };
        let recoveries = self.rounds.iter().filter_map(|round| round.recovery);
        let recovery = cell(recoveries.map(|length| Pause { length, is_open: false }));
        let mut cells = vec![
            format!("{}{}", self.row.title, if settings == Settings::Tuned { ", short timeouts" } else { "" }),
            self.side.to_owned(),
            self.rounds.len().to_string(),
            if self.row.failure == Failure::Restart { format!("in sync: {recovery}") } else { recovery },
        ];
        for library in Library::ALL {
            cells.extend([Activity::Write, Activity::Read].map(|activity| pause(library, activity)));
        }
        cells.extend([Activity::Commit, Activity::Transaction, Activity::Share].map(|one| pause(Library::Java, one)));
        Some(format!("| {} |", cells.join(" | ")))
    }
}

fn cell(pauses: impl Iterator<Item = Pause>) -> String {
    let mut pauses: Vec<_> = pauses.collect();
    pauses.sort_unstable();
    let show = |pause: Pause| {
        let seconds = pause.length.as_secs_f64();
        format!("{}{seconds:.*}", if pause.is_open { ">" } else { "" }, if seconds < 10.0 { 2 } else { 0 })
    };
    match pauses[..] {
        [] => "–".into(),
        [only] => show(only),
        [.., longest] => format!("{} ({})", show(pauses[pauses.len() / 2]), show(longest)),
    }
}
