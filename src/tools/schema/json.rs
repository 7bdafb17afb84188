//! The JSON text of a decoded record, with limits: a few bytes of Avro or Protobuf can describe gigabytes of JSON.

use serde::Serialize;
use std::io::{self, Write};

/// How deep records, arrays and maps may be nested.
pub(super) const DEPTH_MAX: usize = 64;
/// The longest JSON that is encoded again as a check. Its tree takes up to 40 times as much memory.
pub(super) const TRIAL_BYTES_MAX: usize = 4 << 20;
const BYTES_MIN: usize = 64 << 10;
const BYTES_MAX: usize = 32 << 20;
/// The JSON that each byte of a record may add.
const GROWTH_MAX: usize = 256;
const USUAL_GROWTH: usize = 3;

pub(super) fn too_deep() -> String {
    format!("it is nested deeper than {DEPTH_MAX} levels")
}

/// A buffer that rejects text beyond its limit.
pub(super) struct JsonText {
    bytes: Vec<u8>,
    bytes_max: usize,
}

impl JsonText {
    /// An empty buffer for the JSON of `data`.
    pub(super) fn for_data(data: &[u8]) -> JsonText {
        let bytes_max = data.len().saturating_mul(GROWTH_MAX).clamp(BYTES_MIN, BYTES_MAX);
        JsonText { bytes: Vec::with_capacity((USUAL_GROWTH * data.len()).min(BYTES_MIN)), bytes_max }
    }

    /// Appends text that is JSON already.
    pub(super) fn raw(&mut self, text: &str) -> Result<(), String> {
        self.write_all(text.as_bytes()).map_err(|error| error.to_string())
    }

    /// Appends a string or a number.
    pub(super) fn value(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), String> {
        serde_json::to_writer(self, value).map_err(|error| error.to_string())
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Makes the value that begins at `start` the only field of an object.
    pub(super) fn wrap_in_object(&mut self, start: usize, name: &str) -> Result<(), String> {
        let value = self.bytes.split_off(start);
        self.raw("{")?;
        self.value(name)?;
        self.raw(":")?;
        self.write_all(&value).map_err(|error| error.to_string())?;
        self.raw("}")
    }

    pub(super) fn finish(self) -> Result<String, String> {
        String::from_utf8(self.bytes).map_err(|error| error.to_string())
    }
}

impl Write for JsonText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(io::Error::other(format!("its JSON would be longer than {} bytes", self.bytes_max)));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Checks that `data` is JSON, and returns it on one line. Numbers and the order of fields stay as they are.
pub(super) fn on_one_line(data: &[u8]) -> Result<String, String> {
    let text = std::str::from_utf8(data).map_err(|error| format!("it is not UTF-8: {error}"))?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| format!("it is not JSON: {error}"))?;
    // JSON has line breaks only between its tokens.
    Ok(text.split(['\n', '\r']).map(|line| line.trim_matches([' ', '\t'])).collect())
}
