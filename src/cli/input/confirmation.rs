//! The confirmation of commands that delete or overwrite data.

use crate::{Failure, printable, usage};
use clap::Args;
use std::io::{self, BufRead, IsTerminal, Write};

/// Options of commands that delete or overwrite data.
#[derive(Args, Clone, Copy, Debug)]
pub struct Confirmation {
    /// Skip the confirmation.
    #[arg(short, long)]
    yes: bool,
    /// Show what would change, but change nothing.
    #[arg(long, conflicts_with = "yes")]
    pub(crate) dry_run: bool,
}

impl Confirmation {
    /// For a command that has `--yes`, but no `--dry-run`.
    pub(crate) fn skipped_if(yes: bool) -> Confirmation {
        Confirmation { yes, dry_run: false }
    }

    /// Prints `preview`, then asks `question` unless `--yes` or `--dry-run` answers it. Returns whether to proceed.
    pub(crate) fn confirm(self, preview: &str, question: &str) -> Result<bool, Failure> {
        // Standard error has no buffer, and a preview can have a line for each of many topics.
        let lines = Vec::from_iter(preview.trim_end().split('\n').map(printable));
        eprintln!("{}", lines.join("\n"));
        if self.yes || self.dry_run {
            return Ok(self.yes);
        }
        if !io::stdin().is_terminal() {
            return Err(usage("standard input is not a terminal: add --yes to confirm"));
        }
        eprint!("{question} [y/N] ");
        io::stderr().flush()?;
        let mut answer = String::new();
        io::stdin().lock().read_line(&mut answer)?;
        Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
    }
}
