//! Finds segments and their last batch in files, without an open log.

use super::scanner::{Scanned, Scanner};
use crate::layout::partition_directory;
use crate::record::BatchInfo;
use crate::types::Offset;
use crate::{Error, checkpoint, segment};
use std::path::{Path, PathBuf};

/// The segments in a directory, or a single file, with their first offsets.
pub(crate) fn segment_files(path: &Path) -> Result<Vec<(Offset, PathBuf)>, Error> {
    if path.is_file() {
        let base = path.file_name().and_then(|name| segment::parse_file_name(name.to_str()?.get(..24)?, segment::LOG));
        return Ok(Vec::from_iter(base.map(|base| (base, path.to_owned()))));
    }
    let names = partition_directory::sorted_names(path)?;
    Ok(names.iter().filter_map(|name| Some((segment::parse_file_name(name, segment::LOG)?, path.join(name)))).collect())
}

/// The header of the last intact batch in these segments.
pub(crate) fn last_batch(files: &[(Offset, PathBuf)]) -> Result<Option<BatchInfo>, Error> {
    for (base, path) in files.iter().rev() {
        let index = checkpoint::read_or_empty(&path.with_extension(segment::INDEX))?;
        let indexed =
            index.as_chunks::<8>().0.iter().map(|entry| u64::from_be_bytes(*entry) & u64::from(u32::MAX)).max();
        for start in indexed.into_iter().chain([0]) {
            let (mut scanner, mut last) = (Scanner::open(path, *base)?, None);
            scanner.bytes.start = start;
            while let Some(scanned) = scanner.next()? {
                if let Scanned::Batch(_, batch) = scanned {
                    last = Some(batch);
                }
            }
            if last.is_some() {
                return Ok(last);
            }
        }
    }
    Ok(None)
}
