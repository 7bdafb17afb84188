//! The log of a broker's process on standard error, as text or as JSON lines (`KLAMM_LOG_FORMAT`).
//!
//! Invariants:
//! * an event is one line, whatever its values contain;
//! * in JSON, the reason for an exit is a line of JSON too, whatever the log filter is.

mod filter;

use super::printable;
use super::terminal::printable_json;
use crate::runtime::Loggers;
use crate::runtime::logging::warn;
use crate::types::IsoTime;
use std::fmt::Display;
use std::io::{self, IsTerminal, Write, stderr};
use std::sync::OnceLock;
use std::time::SystemTime;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt, reload};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Text,
    Json,
}

/// Not set in commands without a log.
static FORMAT: OnceLock<Format> = OnceLock::new();

/// Sends the log to standard error. The environment sets the format and the initial filter; clients can change log levels later.
///
/// # Errors
/// `KLAMM_LOG_FORMAT` or `KLAMM_LOG` is invalid.
pub(super) fn log_to_stderr() -> Result<(), String> {
    let format = format_from_environment()?;
    let _ = FORMAT.set(format);
    let (directives, note) = filter::from_environment()?;
    let (filter, handle) = reload::Layer::new(EnvFilter::new(&directives));
    // Errors of the log itself would also go to standard error, and a failure to write them would panic.
    let lines = fmt::layer().with_writer(stderr).log_internal_errors(false);
    let lines = match format {
        Format::Text => lines.fmt_fields(EscapedFields).compact().with_ansi(stderr().is_terminal()).boxed(),
        Format::Json => {
            lines.with_writer(|| EscapedJson(stderr())).json().flatten_event(true).with_span_list(false).boxed()
        }
    };
    tracing_subscriber::registry().with(filter).with(lines).init();
    Loggers::install(directives, move |changed| {
        handle.reload(changed).expect("the subscriber lives as long as the process");
    });
    if let Some(note) = note {
        warn!("{note}");
    }
    Ok(())
}

/// Formats the message and the fields of an event without control characters.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(text))
    }
}

/// Escapes the control characters that JSON allows in strings. Each write must be a whole event.
struct EscapedJson<W>(W);

impl<W: Write> Write for EscapedJson<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        self.0.write_all(printable_json(&String::from_utf8_lossy(event)).as_bytes()).map(|()| event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Reports why the process exits.
pub(super) fn report_exit(reason: &dyn Display) {
    match FORMAT.get() {
        None | Some(Format::Text) => eprintln!("klamm: {}", printable(reason)),
        Some(Format::Json) => {
            let timestamp = IsoTime::format_utc(SystemTime::now(), 6);
            let message = reason.to_string();
            let line =
                serde_json::json!({"timestamp": timestamp, "level": "ERROR", "message": message, "target": "klamm"});
            eprintln!("{}", printable_json(&line.to_string()));
        }
    }
}

fn format_from_environment() -> Result<Format, String> {
    let text = std::env::var_os("KLAMM_LOG_FORMAT").unwrap_or_default();
    match text.to_string_lossy().trim().to_lowercase().as_str() {
        "" | "text" => Ok(Format::Text),
        "json" => Ok(Format::Json),
        _ => Err(format!("KLAMM_LOG_FORMAT={}: this is not a log format: use text or json", text.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn json_has_no_control_characters() {
        let mut log = EscapedJson(Vec::new());
        log.write_all("{\"group\":\"ö\u{9b}\u{2028}\"}\n".as_bytes()).unwrap();
        assert_eq!(String::from_utf8(log.0).unwrap(), "{\"group\":\"ö\\u009b\\u2028\"}\n");
    }

    #[test]
    fn a_value_cannot_begin_a_line_or_control_a_terminal() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = fmt::layer().with_writer(Arc::new(file.reopen().unwrap())).fmt_fields(EscapedFields);
        let group = "a\u{1b}[31m\nERROR b";
        let subscriber = tracing_subscriber::registry().with(lines.compact().with_ansi(false));
        tracing::subscriber::with_default(subscriber, || warn!(%group, "group is empty"));
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert!(log.ends_with("group is empty group=a\\u{1b}[31m\\nERROR b\n"), "{log}");
    }
}
