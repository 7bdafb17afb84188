//! Reads a password for `klamm user set` and `klamm profile set`.

use crate::types::encoding::{NotText, TextReader};
use crate::{Failure, usage};
use std::io::{self, BufRead, BufReader, IsTerminal, Stdin};
use std::sync::{LazyLock, Mutex, PoisonError};

/// A command can read several passwords, and only the start of the input tells their encoding.
static INPUT: LazyLock<Mutex<Input>> =
    LazyLock::new(|| Mutex::new(BufReader::new(TextReader::new(BufReader::new(io::stdin())))));

type Input = BufReader<TextReader<BufReader<Stdin>>>;

/// Prompts on a terminal, and otherwise reads a line of standard input.
///
/// # Errors
/// The password is empty, or is not text.
pub(crate) fn read(prompt: &str) -> Result<String, Failure> {
    let password = if io::stdin().is_terminal() { rpassword::prompt_password(prompt)? } else { read_line()? };
    if password.is_empty() { Err(usage("the password is empty")) } else { Ok(password) }
}

fn read_line() -> io::Result<String> {
    let mut line = String::new();
    INPUT.lock().unwrap_or_else(PoisonError::into_inner).read_line(&mut line)?;
    if line.contains('\0') {
        return Err(NotText::Zeros.into());
    }
    // Each of several files that were joined can have a mark.
    Ok(line.trim_start_matches('\u{feff}').lines().next().unwrap_or_default().to_owned())
}
