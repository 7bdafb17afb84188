//! Receives and unpacks the body of a request, within a budget of memory.
//!
//! Invariants:
//! * a body takes from the budget only the bytes that have arrived, so a slow sender cannot reserve it;
//! * a request waits for the memory to process its body only once, and holds none of that meanwhile.

use super::error::Refusal;
use super::records::{RECORD_BYTES, RECORDS_MAX};
use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH};
use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use futures_util::StreamExt;
use std::io::Read;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The size limit of a body, both before and after unpacking.
pub(super) const BODY_BYTES_MAX: usize = 16 << 20;
/// A worker handles a body of up to this size itself, as it does a batch.
const WORKER_BYTES_MAX: usize = 16 << 10;
/// A larger body is copied while it grows.
const RESERVED_BYTES_MAX: usize = 1 << 20;
/// The most that one byte of gzip unpacks to.
const GZIP_RATIO_MAX: usize = 1032;
/// The records are in memory three times: as the body, as batches, and as a Produce request.
const COPIES: usize = 3;

/// The budgets of a listener. A permit is one KiB.
pub(super) struct Memory {
    arriving: Arc<Semaphore>,
    working: Arc<Semaphore>,
}

/// A body as it has arrived.
pub(super) struct Packed {
    pub(super) bytes: Bytes,
    is_gzip: bool,
    _charges: Vec<OwnedSemaphorePermit>,
}

/// The memory to process one request.
pub(super) struct Room(OwnedSemaphorePermit);

impl Memory {
    /// The largest request always fits.
    pub(super) fn new(budget_bytes: u64) -> Memory {
        let half = usize::try_from(budget_bytes / 2).unwrap_or(usize::MAX);
        let budget = |least: usize| Arc::new(Semaphore::new(kibibytes(half.max(least)) as usize));
        Memory { arriving: budget(2 * BODY_BYTES_MAX), working: budget(working_bytes(BODY_BYTES_MAX, RECORDS_MAX)) }
    }

    pub(super) async fn receive(&self, headers: &HeaderMap, body: Body) -> Result<Packed, Refusal> {
        let encoding = headers.get(CONTENT_ENCODING).map(|value| value.as_bytes().to_ascii_lowercase());
        let is_gzip = match encoding.as_deref() {
            None | Some(b"" | b"identity") => false,
            Some(b"gzip" | b"x-gzip") => true,
            Some(_) => return Err(Refusal::invalid("The Content-Encoding is not supported. Send gzip, or none.")),
        };
        let announced = headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        if announced.is_some_and(|length| length > BODY_BYTES_MAX as u64) {
            return Err(too_large());
        }
        // Its pages take memory only when bytes arrive.
        let mut bytes = Vec::with_capacity(announced.map_or(0, |length| length as usize).min(RESERVED_BYTES_MAX));
        let (mut charges, mut charged) = (Vec::new(), 0);
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let chunk =
                chunk.map_err(|_| Refusal::invalid("The body is incomplete, or did not arrive within 30 s."))?;
            if bytes.len() + chunk.len() > BODY_BYTES_MAX {
                return Err(too_large());
            }
            let more = kibibytes(bytes.len() + chunk.len()) - charged;
            if more > 0 {
                let charge = self.arriving.clone().try_acquire_many_owned(more);
                charges.push(charge.map_err(|_| Refusal::unavailable("Too many requests are arriving. Try again."))?);
                charged += more;
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(Packed { bytes: bytes.into(), is_gzip, _charges: charges })
    }

    /// Waits for the most that this body can need.
    pub(super) async fn reserve(&self, packed: &Packed) -> Room {
        let bytes = packed.bytes.len() * if packed.is_gzip { GZIP_RATIO_MAX } else { 1 };
        let bytes = bytes.min(BODY_BYTES_MAX);
        let wanted = kibibytes(working_bytes(bytes, RECORDS_MAX.min(bytes / 2 + 1)));
        Room(self.working.clone().acquire_many_owned(wanted).await.expect("the semaphore is never closed"))
    }
}

impl Room {
    /// Returns what an unpacked body with so many records does not need.
    pub(super) fn shrink(&mut self, bytes: usize, records: usize) {
        let needed = kibibytes(working_bytes(bytes, records)) as usize;
        drop(self.0.split(self.0.num_permits().saturating_sub(needed)));
    }
}

impl Packed {
    /// Whether its work may delay the other tasks of a worker.
    pub(super) fn is_large(&self) -> bool {
        self.is_gzip || self.bytes.len() > WORKER_BYTES_MAX
    }

    pub(super) fn unpack(self) -> Result<Bytes, Refusal> {
        if !self.is_gzip {
            return Ok(self.bytes);
        }
        let mut unpacked = Vec::new();
        let read = MultiGzDecoder::new(&self.bytes[..]).take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut unpacked);
        read.map_err(|error| {
            Refusal::invalid(format!("The body is not gzip, as its Content-Encoding says: {error}."))
        })?;
        if unpacked.len() > BODY_BYTES_MAX { Err(too_large()) } else { Ok(unpacked.into()) }
    }
}

fn working_bytes(body_bytes: usize, records: usize) -> usize {
    COPIES * body_bytes + RECORD_BYTES * records
}

fn kibibytes(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX)
}

fn too_large() -> Refusal {
    Refusal::too_large(format!("The body exceeds {} MiB. Send fewer records in a request.", BODY_BYTES_MAX >> 20))
}
