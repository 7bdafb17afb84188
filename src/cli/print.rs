//! Replaces the printing macros of the standard library in all modules of the command line.
//!
//! Those panic when the reader has closed the pipe, as `head` does. With these, the command finishes its work and keeps its exit code.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static SHOWS_STATUS: AtomicBool = AtomicBool::new(false);

macro_rules! print {
    ($($text:tt)*) => {{ $crate::print::to_output(format_args!($($text)*)); }};
}

macro_rules! println {
    () => { print!("\n") };
    ($($text:tt)*) => { print!("{}\n", format_args!($($text)*)) };
}

macro_rules! eprint {
    ($($text:tt)*) => {{ $crate::print::to_errors(format_args!($($text)*)); }};
}

macro_rules! eprintln {
    () => { eprint!("\n") };
    ($($text:tt)*) => { eprint!("{}\n", format_args!($($text)*)) };
}

/// Writes to standard output. Ends the process if the result is lost for another reason than a closed pipe, such as a full disk.
pub(super) fn to_output(text: Arguments<'_>) {
    if let Err(error) = io::stdout().write_fmt(text)
        && error.kind() != ErrorKind::BrokenPipe
    {
        to_errors(format_args!("klamm: could not write to standard output: {error}\n"));
        std::process::exit(1);
    }
}

/// Writes to standard error. A failure cannot be reported anywhere.
pub(super) fn to_errors(text: Arguments<'_>) {
    clear_status();
    let _ = io::stderr().write_fmt(text);
}

/// Writes a line to the terminal that the next message replaces.
pub(super) fn show_status(text: Arguments<'_>) {
    to_errors(text);
    SHOWS_STATUS.store(true, Relaxed);
}

/// Removes that line.
pub(super) fn clear_status() {
    if SHOWS_STATUS.swap(false, Relaxed) {
        let _ = io::stderr().write_all(b"\r\x1b[K");
    }
}
