//! Reads a password for `klamm user set` and `klamm profile set`.

use crate::{Failure, usage};
use std::io::{self, BufRead, ErrorKind, IsTerminal};

/// Prompts on a terminal, and otherwise reads a line of standard input.
///
/// # Errors
/// The password is empty, or is not in UTF-8.
pub(crate) fn read(prompt: &str) -> Result<String, Failure> {
    let password = if io::stdin().is_terminal() { rpassword::prompt_password(prompt)? } else { read_line()? };
    if password.is_empty() { Err(usage("the password is empty")) } else { Ok(password) }
}

fn read_line() -> io::Result<String> {
    let mut line = Vec::new();
    io::stdin().lock().read_until(b'\n', &mut line)?;
    // UTF-16 without a byte order mark can be valid UTF-8, but has zero bytes.
    let text = str::from_utf8(&line).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
        let message = "the password is not in UTF-8: convert it, for instance with iconv -f UTF-16 -t UTF-8";
        io::Error::new(ErrorKind::InvalidData, message)
    })?;
    Ok(text.trim_start_matches('\u{feff}').lines().next().unwrap_or_default().to_owned())
}
