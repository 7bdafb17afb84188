//! Kafka's checkpoint files, and the atomic replacement of any small file. A checkpoint is a text file with a version, the number of
//! entries, and one entry per line.
//!
//! Invariants: a reader finds the old file or the new one, never a part of one. A replaced file is on disk when the call returns.
//! Source: Kafka's `CheckpointFile`, `OffsetCheckpointFile`, `LeaderEpochCheckpointFile`.

use crate::Error;
use crate::runtime::Disk;
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};
use crate::valid_offset::is_valid_offset;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

const VERSION: i64 = 0;
/// Begins the line with a checksum. Kafka reads it as that of an unknown partition, and drops it.
const CHECKSUM_ENTRY: &str = "__klamm_checksum -1 ";

/// Replaces a file durably: writes a temporary file, syncs and renames it, then syncs the directory.
pub(super) fn replace(disk: &Disk, path: &Path, contents: &[u8]) -> Result<(), Error> {
    let temporary = temporary_path(path);
    let written = disk.write_file(&temporary, contents).and_then(|file| disk.sync_data(&file));
    written.map_err(Error::io("write", &temporary))?;
    disk.rename(&temporary, path).map_err(Error::io("replace", path))?;
    path.parent().map_or(Ok(()), |directory| sync_directory(disk, directory))
}

/// As [`replace`], with contents that depend on the new file itself.
pub(super) fn replace_by(
    disk: &Disk,
    path: &Path,
    contents: impl FnOnce(&File) -> io::Result<Vec<u8>>,
) -> Result<(), Error> {
    let temporary = temporary_path(path);
    let written = disk.create(&temporary).and_then(|file| {
        disk.write_at(&file, &contents(&file)?, 0)?;
        disk.sync_data(&file)
    });
    written.map_err(Error::io("write", &temporary))?;
    disk.rename(&temporary, path).map_err(Error::io("replace", path))?;
    path.parent().map_or(Ok(()), |directory| sync_directory(disk, directory))
}

/// As [`replace`], but without any sync: the old or new file survives the end of this process, but perhaps not a power cut.
pub(super) fn replace_unsynced(disk: &Disk, path: &Path, contents: &[u8]) -> Result<(), Error> {
    let temporary = temporary_path(path);
    disk.write_file(&temporary, contents).map_err(Error::io("write", &temporary))?;
    disk.rename(&temporary, path).map_err(Error::io("replace", path))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    path.with_file_name(name)
}

/// Removes a file if it exists.
pub(super) fn remove(disk: &Disk, path: &Path) -> Result<(), Error> {
    match disk.remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.map_err(Error::io("remove", path)),
    }
}

/// Makes the contents of a file durable, but not its name.
pub(super) fn sync_file(disk: &Disk, path: &Path) -> Result<(), Error> {
    let file = File::open(path).map_err(Error::io("open", path))?;
    disk.sync_data(&file).map_err(Error::io("sync", path))
}

/// Writes a file over itself, if it exists, so that the next sync covers it even if an earlier one has failed.
pub(super) fn rewrite_file(disk: &Disk, path: &Path) -> Result<(), Error> {
    match disk.open(path).and_then(|file| disk.write_again(&file, 0..file.metadata()?.len())) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.map_err(Error::io("write", path)),
    }
}

/// Makes creations, renames and removals in a directory durable.
pub(super) fn sync_directory(disk: &Disk, path: &Path) -> Result<(), Error> {
    disk.sync_folder(path).map_err(Error::io("sync", path))
}

/// Reads a file that is usually small, with three system calls instead of the five of `fs::read`. A short read can only mean the end of
/// the file.
pub(super) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    const BLOCK_BYTES: usize = 4 << 10;
    let mut file = File::open(path)?;
    let mut block = [0; BLOCK_BYTES];
    let read = loop {
        match file.read(&mut block) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => break other?,
        }
    };
    let mut bytes = block[..read].to_vec();
    if read == block.len() {
        file.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// Reads a file; a missing one counts as empty.
pub(super) fn read_or_empty(path: &Path) -> Result<Vec<u8>, Error> {
    match read_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        other => other.map_err(Error::io("read", path)),
    }
}

/// Reads a text file; `None` if it does not exist.
///
/// # Errors
/// The file cannot be read, or is not valid UTF-8.
pub(super) fn read_text(path: &Path) -> Result<Option<String>, Error> {
    match read_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("read", path)(error)),
        Ok(bytes) => match String::from_utf8(bytes) {
            Ok(text) => Ok(Some(text)),
            Err(_) => Err(Error::Corrupt { path: path.to_owned(), what: "it is not valid UTF-8".into() }),
        },
    }
}

/// Appends a line with the checksum of all lines, for Klamm's own files.
pub(super) fn with_checksum(mut text: String) -> String {
    text.push_str(&checksum_line(&text));
    text
}

/// The text that [`with_checksum`] was given; `None` if the bytes were changed or cut.
pub(super) fn without_checksum(bytes: &[u8]) -> Option<&str> {
    let whole = str::from_utf8(bytes).ok()?;
    let (text, line) = whole.split_at(whole.rfind("crc32c ")?);
    (line == checksum_line(text)).then_some(text)
}

fn checksum_line(text: &str) -> String {
    format!("crc32c {:08x}\n", crc32c::crc32c(text.as_bytes()))
}

/// The text of a checkpoint file.
pub(super) fn format_lines(lines: impl ExactSizeIterator<Item = String>) -> String {
    let mut text = format!("{VERSION}\n{}\n", lines.len());
    lines.for_each(|line| {
        text.push_str(&line);
        text.push('\n');
    });
    text
}

/// The entries of a checkpoint file. There are none if it does not exist or is empty, as Kafka leaves it before the first entry.
///
/// # Errors
/// The file has a newer version, or another number of lines than it says.
pub(super) fn read_lines(path: &Path) -> Result<Vec<String>, Error> {
    parse_lines(path, &read_text(path)?.unwrap_or_default())
}

/// The same for the `text` of that file.
pub(super) fn parse_lines(path: &Path, text: &str) -> Result<Vec<String>, Error> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let corrupt = |what: String| Error::Corrupt { path: path.to_owned(), what };
    let mut lines = text.lines();
    let number = |line: Option<&str>| line.and_then(|l| l.trim().parse::<i64>().ok());
    match number(lines.next()) {
        Some(VERSION) => {}
        Some(found) => return Err(Error::NewerFormat { path: path.to_owned(), found, known: VERSION }),
        None => return Err(corrupt("the first line is not a version".into())),
    }
    let announced = number(lines.next()).ok_or_else(|| corrupt("the second line is not a count".into()))?;
    let entries: Vec<String> = lines.map(str::to_owned).collect();
    if entries.len() as i64 != announced {
        return Err(corrupt(format!("expected {announced} entries, found {}", entries.len())));
    }
    Ok(entries)
}

/// The lines of a checkpoint file with offsets.
pub(super) type Offsets = BTreeMap<TopicPartition, Offset>;

/// Whether a file with offsets has a line with their checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protection {
    /// Only a file with entries has the line.
    Checksum,
    None,
}

/// Writes lines of topic, partition and offset, sorted.
pub(super) fn write_offsets<'a>(
    disk: &Disk,
    path: &Path,
    offsets: impl IntoIterator<Item = (&'a TopicPartition, impl Display)>,
    protection: Protection,
) -> Result<(), Error> {
    let (lines, count) = offset_lines(offsets);
    let mut text = if protection == Protection::Checksum && count > 0 {
        format!("{VERSION}\n{}\n{CHECKSUM_ENTRY}{}\n", count + 1, crc32c::crc32c(&lines)).into_bytes()
    } else {
        format!("{VERSION}\n{count}\n").into_bytes()
    };
    text.extend_from_slice(&lines);
    replace(disk, path, &text)
}

/// The lines and their number.
fn offset_lines<'a>(offsets: impl IntoIterator<Item = (&'a TopicPartition, impl Display)>) -> (Vec<u8>, usize) {
    let (mut lines, mut count) = (Vec::new(), 0);
    for (TopicPartition { topic, partition }, offset) in offsets {
        writeln!(lines, "{topic} {partition} {offset}").expect("a vector accepts all bytes");
        count += 1;
    }
    (lines, count)
}

/// Reads a file that [`write_offsets`] or Kafka wrote.
///
/// # Errors
/// As [`read_lines`], or a line is malformed, or the checksum is wrong.
pub(super) fn read_offsets(path: &Path) -> Result<(Offsets, Protection), Error> {
    let corrupt = |what: String| Error::Corrupt { path: path.to_owned(), what };
    let parse = |line: &str| {
        let mut words = line.split(' ');
        let topic = TopicName::new(words.next()?).ok()?;
        // Otherwise a damaged checksum line could pass for a partition.
        let partition = PartitionIndex(words.next().filter(|word| !word.starts_with('-'))?.parse().ok()?);
        let offset = words.next()?.parse().ok().map(Offset).filter(|offset| is_valid_offset(*offset))?;
        words.next().is_none().then_some((TopicPartition { topic, partition }, offset))
    };
    let mut offsets = Offsets::new();
    let mut checksum = None;
    for line in read_lines(path)? {
        if let Some(number) = line.strip_prefix(CHECKSUM_ENTRY) {
            checksum = Some(number.to_owned());
        } else {
            let (name, offset) = parse(&line).ok_or_else(|| corrupt(format!("unexpected line '{line}'")))?;
            offsets.insert(name, offset);
        }
    }
    match checksum {
        None => Ok((offsets, Protection::None)),
        Some(found) if found == crc32c::crc32c(&offset_lines(&offsets).0).to_string() => {
            Ok((offsets, Protection::Checksum))
        }
        Some(_) => Err(corrupt("wrong checksum".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn no_flipped_bit_turns_a_file_into_one_without_a_checksum() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        let offsets = Offsets::from([(crate::tests::partition(), Offset(5))]);
        write_offsets(&Disk::system(), &path, &offsets, Protection::Checksum).unwrap();
        let intact = fs::read(&path).unwrap();
        for bit in 0..8 * intact.len() {
            let mut flipped = intact.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, flipped).unwrap();
            assert!(!matches!(read_offsets(&path), Ok((_, Protection::None))), "bit {bit}");
        }
    }

    #[test]
    fn a_file_is_read_whole_whatever_its_length() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        assert_eq!(read_file(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
        for length in [0, 1, 4095, 4096, 4097, 100_000] {
            let bytes: Vec<u8> = (0..length).map(|i| i as u8).collect();
            fs::write(&path, &bytes).unwrap();
            assert_eq!(read_file(&path).unwrap(), bytes, "{length}");
        }
    }

    #[test]
    fn offsets_are_written_as_kafka_writes_them_and_come_back() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("recovery-point-offset-checkpoint");
        assert!(read_offsets(&path).unwrap().0.is_empty());
        fs::write(&path, "").unwrap();
        assert!(read_offsets(&path).unwrap().0.is_empty(), "as Kafka leaves it before the first entry");
        let topic_partition = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(3) };
        let offsets = BTreeMap::from([(topic_partition, Offset(42))]);
        write_offsets(&Disk::system(), &path, &offsets, Protection::None).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "0\n1\norders 3 42\n");
        assert_eq!(read_offsets(&path).unwrap(), (offsets.clone(), Protection::None));
        write_offsets(&Disk::system(), &path, &offsets, Protection::Checksum).unwrap();
        assert_eq!(read_offsets(&path).unwrap(), (offsets, Protection::Checksum));
        fs::write(&path, fs::read_to_string(&path).unwrap().replace("3 42", "3 43")).unwrap();
        assert!(matches!(read_offsets(&path), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn a_cut_or_newer_file_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        for (text, newer) in [("\n", false), ("0\n2\na 0 1\n", false), ("0\n1\na 0\n", false), ("1\n0\n", true)] {
            fs::write(&path, text).unwrap();
            let error = read_offsets(&path).unwrap_err();
            assert_eq!(matches!(error, Error::NewerFormat { .. }), newer, "{text:?}: {error}");
        }
        fs::write(&path, b"0\n1\n\xff 0 1\n").unwrap();
        assert!(matches!(read_offsets(&path), Err(Error::Corrupt { .. })), "no text");
    }
}
