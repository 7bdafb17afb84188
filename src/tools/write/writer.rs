//! Writes the records that a target admits.

use super::{Objection, Record, Target};
use crate::client::{self, Message, Producer};
use crate::record::Compression;

/// Why a record was not written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It would do harm. The records before it are still buffered.
    #[error(transparent)]
    Objection(#[from] Objection),
    /// Its partition does not exist, or a flush has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// A target and a producer for its topic. It sends batches.
pub struct Writer {
    /// Its notes are for the user.
    pub target: Target,
    producer: Producer,
}

impl Writer {
    /// Keeps batches within the topic's `max.message.bytes`, and compresses a record that fits only then.
    pub fn new(target: Target, producer: Producer) -> Writer {
        Writer { producer: producer.limit_bytes(target.bytes_max()), target }
    }

    /// The same, but leaves it to the broker to refuse a record that is too large.
    pub fn with_given_compression(target: Target, producer: Producer) -> Writer {
        Writer { producer: producer.limit_batch_bytes(target.bytes_max()), target }
    }

    /// See [`Producer::set_compression`].
    pub fn set_compression(&mut self, compression: Compression) {
        self.producer.set_compression(compression);
    }

    /// Buffers a record that the target [admits](Target::admit), and flushes the buffer if it is large enough.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn write(&mut self, record: &Record<'_>) -> Result<(), Error> {
        let partition = self.target.admit(record).await?;
        let Record { key, value, headers, timestamp, .. } = *record;
        let message = Message { key, value, headers: &[], timestamp, partition };
        Ok(self.producer.write_with_raw_headers(&message, headers).await?)
    }

    /// Sends all buffered records, and waits until they are acknowledged.
    ///
    /// # Errors
    /// As [`Producer::flush`].
    pub async fn flush(&mut self) -> Result<(), client::Error> {
        self.producer.flush().await
    }

    /// The number of acknowledged records.
    pub fn sent(&self) -> u64 {
        self.producer.sent()
    }

    /// See [`Producer::refused_record`].
    pub fn refused_record(&self) -> Option<u64> {
        self.producer.refused_record()
    }

    /// Ends the write.
    pub fn into_producer(self) -> Producer {
        self.producer
    }
}
