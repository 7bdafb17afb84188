//! `klamm log inspect` and `klamm log cat`: print the batches and records of segments of Klamm and Apache Kafka, without a broker.
//!
//! Invariants:
//! * files are only read, so a broker can use them at the same time;
//! * memory use is bounded by one batch and the journal, regardless of the size of the log.

use crate::FAILED;
use crate::failure::exit_code;
use crate::output::format::{Format, PrintedRecord};
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, Malformed};
use crate::storage::UnreplayedJournals;
use crate::system::FileExt;
use clap::Args;
use serde_json::json;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Arguments of `klamm log inspect`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
#[command(after_help = "Example:\n  klamm log inspect klamm-data/orders-0")]
pub struct Inspect {
    /// Segment files (.log) or partition directories.
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Print one JSON object per line.
    #[arg(short = 'J', long)]
    json: bool,
}

/// Arguments of `klamm log cat`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
#[command(
    after_help = "Records of aborted transactions are included. The command reports and skips a batch with a wrong
checksum, and stops at a batch that it cannot parse. In both cases, the exit code is 1.

Example:
  klamm log cat klamm-data/orders-0 -f '%o %k=%s\\n'"
)]
pub struct Cat {
    /// Segment files (.log) or partition directories.
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Print each record in this format, as for `klamm consume`, or as json.
    #[arg(short, long, value_name = "FORMAT", default_value = "%s\\n")]
    format: String,
}

/// Prints the batches.
pub(crate) fn inspect(arguments: &Inspect) -> ExitCode {
    let mut out = BufWriter::new(io::stdout().lock());
    let heading = ["offset", "last", "records", "bytes", "codec", "producer", "kind", "crc"];
    let written = (!arguments.json).then(|| line(&mut out, heading.map(String::from))).transpose().and_then(|_| {
        each_batch(&arguments.paths, |_, batch| {
            let info = batch.info();
            let kind = match (info.attributes.is_control(), info.attributes.is_transactional()) {
                (true, _) => "control",
                (false, true) => "transaction",
                (false, false) => "records",
            };
            let codec = info.attributes.compression().map_or("unknown".into(), |codec| format!("{codec:?}").to_lowercase());
            let crc = if batch.verify_crc() { "ok" } else { "WRONG" };
            let first = info.base_offset.0;
            let last = info.last_offset().0;
            if !arguments.json {
                let numbers = [first, last, info.record_count.into(), info.size_bytes.into()].map(|n| n.to_string());
                let [first, last, records, bytes] = numbers;
                let producer = info.producer_id.0.to_string();
                return line(&mut out, [first, last, records, bytes, codec, producer, kind.into(), crc.into()]);
            }
            let object = json!({
                "offset": first, "last_offset": last, "records": info.record_count, "bytes": info.size_bytes,
                "codec": codec, "kind": kind, "crc": crc, "leader_epoch": info.leader_epoch.0,
                "producer_id": info.producer_id.0, "producer_epoch": info.producer_epoch.0, "sequence": info.base_sequence.0,
                "first_timestamp": info.base_timestamp.0, "max_timestamp": info.max_timestamp.0,
            });
            writeln!(out, "{object}")
        })
    });
    exit_code(written.and_then(|()| out.flush()))
}

fn line(out: &mut impl Write, cells: [String; 8]) -> io::Result<()> {
    let [first, last, records, bytes, codec, producer, kind, crc] = cells;
    writeln!(out, "{first:>12} {last:>12} {records:>8} {bytes:>9} {codec:>7} {producer:>9} {kind:>11} {crc:>5}")
}

/// Prints the records, including those of aborted transactions, but not those of damaged batches.
pub(super) fn cat(arguments: &Cat) -> ExitCode {
    let is_terminal = io::stdout().is_terminal();
    let format = match Format::parse(&arguments.format) {
        Ok(format) => format,
        Err(reason) => return crate::serve::refuse(&reason),
    };
    let mut out = BufWriter::new(io::stdout().lock());
    let mut is_damaged = false;
    let written = each_batch(&arguments.paths, |(topic, partition), batch| {
        let info = batch.info();
        if !batch.verify_crc() {
            let first = info.base_offset;
            let last = info.last_offset();
            eprintln!("klamm: {topic}-{partition}: skipped offsets {first} to {last}: {}", Malformed::Checksum);
            is_damaged = true;
            return Ok(());
        }
        if info.attributes.is_control() {
            return Ok(());
        }
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(io::Error::other)?;
        while let Some(record) = records.next_record() {
            let record = &record.map_err(io::Error::other)?;
            let offset = info.base_offset.0 + i64::from(record.offset_delta);
            let timestamp = record.timestamp(info).0;
            let shown = PrintedRecord { topic, partition, offset, timestamp, record };
            if is_terminal {
                format.write_escaped(&mut out, &shown, &Default::default(), "")?;
            } else {
                format.write(&mut out, &shown, "")?;
            }
        }
        Ok(())
    });
    let code = exit_code(written.and_then(|()| out.flush()));
    if is_damaged { ExitCode::from(FAILED) } else { code }
}

/// Calls `show` for each batch, with the topic and partition that its directory is named after.
fn each_batch(
    paths: &[PathBuf],
    mut show: impl FnMut((&str, i32), &BatchView<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let mut journals = UnreplayedJournals::default();
    let mut outdated = Ok(());
    for path in paths {
        let replayed = check_replayed(&mut journals, path);
        for segment in segments(path)? {
            let directory = segment.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
            // A directory that was set aside is called `TOPIC-PARTITION.UNIQUE…-stray`.
            let name = directory
                .strip_suffix("-stray")
                .and_then(|name| name.rsplit_once('.'))
                .map_or(&*directory, |parts| parts.0);
            let partition = name.rsplit_once('-').and_then(|(topic, index)| Some((topic, index.parse().ok()?)));
            let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", segment.display()));
            if let Err(error) = read(&segment, |batch| show(partition.unwrap_or((&directory, -1)), batch)) {
                // A torn batch can be whole in the journal.
                return Err(replayed
                    .err()
                    .filter(|_| error.kind() == ErrorKind::InvalidData)
                    .unwrap_or_else(|| named(error)));
            }
        }
        outdated = outdated.and(replayed);
    }
    outdated
}

/// Fails if a power failure has left records of this partition only in the journal.
fn check_replayed(journals: &mut UnreplayedJournals, path: &Path) -> io::Result<()> {
    // A link can lead into a data directory, or out of it.
    for absolute in [std::path::absolute(path), path.canonicalize()].into_iter().flatten() {
        let directory = absolute.parent().filter(|_| !path.is_dir()).unwrap_or(&absolute);
        let bytes = journals.bytes_missing_from(directory).map_err(io::Error::other)?;
        if bytes > 0 {
            return Err(io::Error::other(format!(
                "{}: up to {bytes} bytes of records are only in the journal. Start the broker once, or read a copy from `klamm backup`",
                directory.display()
            )));
        }
    }
    Ok(())
}

/// The path itself if it is a segment, or the segments of a directory in order.
fn segments(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = path.read_dir()?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    let mut segments: Vec<PathBuf> =
        entries.into_iter().filter(|path| path.extension().is_some_and(|ending| ending == "log")).collect();
    segments.sort_unstable();
    if segments.is_empty() {
        let reason = format!("{} has no segments: pass a partition directory, such as orders-0", path.display());
        return Err(io::Error::new(ErrorKind::NotFound, reason));
    }
    Ok(segments)
}

fn read(segment: &Path, mut show: impl FnMut(&BatchView<'_>) -> io::Result<()>) -> io::Result<()> {
    let mut file = BufReader::with_capacity(1 << 20, File::open(segment)?);
    let mut bytes = Vec::new();
    let mut position = 0_u64;
    loop {
        bytes.clear();
        (&mut file).take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
        let at = |reason: String| io::Error::new(ErrorKind::InvalidData, format!("at byte {position}: {reason}"));
        // The active segment of a running broker can have preallocated zeros after its last batch.
        if is_zero(&bytes) {
            return if is_hole(&mut file, position)? {
                Err(at("zeros in place of a batch, with more data after them".into()))
            } else {
                Ok(())
            };
        }
        let info = BatchInfo::parse_header(&bytes).map_err(|error| at(error.to_string()))?;
        (&mut file).take(u64::from(info.size_bytes) - HEADER_BYTES as u64).read_to_end(&mut bytes)?;
        show(&BatchView::parse(&bytes).map_err(|error| at(error.to_string()))?)?;
        position += u64::from(info.size_bytes);
    }
}

/// Whether data follows the empty header at `position`. The header is read again, because a broker may have appended batches meanwhile.
fn is_hole(file: &mut BufReader<File>, position: u64) -> io::Result<bool> {
    loop {
        let length = match file.fill_buf()? {
            [] => return Ok(false),
            block if is_zero(block) => block.len(),
            _ => break,
        };
        file.consume(length);
    }
    let mut header = [0; HEADER_BYTES];
    file.get_ref().read_exact_at(&mut header, position)?;
    Ok(is_zero(&header))
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
