//! Compares stored records with golden bytes, which released versions have written.

use super::shard::LogRecord;
use klamm_test_kit::golden::{damage_checksum, hex};
use std::fmt::Debug;

/// Checks records, and accumulates a checksum of how damaged copies of them are read.
pub struct Golden<R, E> {
    read: ReadRecord<R, E>,
    pub checksum: u32,
}

type ReadRecord<R, E> = fn(&[u8], Option<&[u8]>) -> Result<Option<R>, E>;

impl<R: LogRecord + Debug + PartialEq, E: Debug> Golden<R, E> {
    pub fn new(read: ReadRecord<R, E>) -> Golden<R, E> {
        Golden { read, checksum: 0 }
    }

    /// Asserts that a record is written as these bytes, and read from them. An empty value stands for a tombstone.
    pub(crate) fn assert_written(&mut self, record: R, key: &str, value: &str) {
        assert_eq!(record.key(), hex(key), "{record:?}");
        assert_eq!(record.value(), (!value.is_empty()).then(|| hex(value)), "{record:?}");
        self.assert_read(record, key, value);
    }

    /// Asserts that a record is read from these bytes.
    pub(crate) fn assert_read(&mut self, record: R, key: &str, value: &str) {
        let key = hex(key);
        let value = (!value.is_empty()).then(|| hex(value));
        assert_eq!((self.read)(&key, value.as_deref()).unwrap(), Some(record));
        let key_checksum = damage_checksum(&key, |key| self.describe(key, value.as_deref()));
        let value_checksum = damage_checksum(&value.unwrap_or_default(), |value| self.describe(&key, Some(value)));
        self.checksum =
            crc32c::crc32c_append(self.checksum, &[key_checksum.to_be_bytes(), value_checksum.to_be_bytes()].concat());
    }

    fn describe(&self, key: &[u8], value: Option<&[u8]>) -> String {
        let read = (self.read)(key, value).ok();
        format!("{:?}", read.map(|known| known.map(|record| (record.key(), record.value()))))
    }
}
