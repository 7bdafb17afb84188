//! `meta.properties`: the node and the cluster that a data directory belongs to.
//!
//! Invariants: the file is written durably before anything else in the directory is used. Only its lines that begin with `klamm.` change
//! later: at a start and a stop, and when the directory is adopted from Apache Kafka or released to it.
//! Source: Kafka's `MetaProperties`, version 1. Kafka ignores those lines.

use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId, TopicId};
use crate::{Error, checkpoint};
use std::path::Path;

/// The name of the file.
pub(crate) const FILE_NAME: &str = "meta.properties";
const KAFKA_VERSION: i64 = 1;
/// The format of the data directories that this release writes.
pub(crate) const FORMAT: i64 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MetaProperties {
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: BrokerId,
    pub(crate) directory_id: Option<TopicId>,
    /// `klamm.format.version`; `None` if the directory belongs to Apache Kafka. Only [`import`](crate::import) compares it.
    pub(crate) format: Option<i64>,
    /// `klamm.stopped`: no broker has used the directory since its last stop. Unlike the marker of a clean stop, `cp data/*` copies this.
    pub(crate) is_stopped: bool,
}

impl MetaProperties {
    /// Whether Apache Kafka has formatted the directory, or other software that writes its files.
    pub(crate) fn is_from_kafka(&self) -> bool {
        self.format.is_none()
    }

    /// Reads the file; `None` if it does not exist.
    pub(crate) fn read(path: &Path) -> Result<Option<MetaProperties>, Error> {
        let Some(text) = checkpoint::read_text(path)? else { return Ok(None) };
        let corrupt = |what: &str| Error::Corrupt { path: path.to_owned(), what: what.into() };
        let lines: Vec<(&str, String)> = (text.lines())
            .filter(|line| !line.trim_start().starts_with(['#', '!']))
            .filter_map(|line| line.split_once('='))
            // Java escapes some characters with a backslash.
            .map(|(key, value)| (key.trim(), value.trim().replace('\\', "")))
            .collect();
        let value = |key: &str| lines.iter().find(|(k, _)| *k == key).map(|(_, v)| v.as_str());
        let number = |key: &str| value(key).map(str::parse::<i64>).transpose();
        for (key, known) in [("version", KAFKA_VERSION), ("klamm.format.version", FORMAT)] {
            let found = number(key).map_err(|_| corrupt(&format!("{key} is not a number")))?;
            match found {
                Some(found) if found > known => {
                    return Err(Error::NewerFormat { path: path.to_owned(), found, known });
                }
                None if key == "version" => return Err(corrupt("no version")),
                Some(0) if key == "version" => {
                    return Err(Error::ZooKeeperDirectory { path: path.parent().unwrap_or(path).to_owned() });
                }
                Some(_) | None => {}
            }
        }
        let node_id = number("node.id").ok().flatten().and_then(|id| i32::try_from(id).ok());
        Ok(Some(MetaProperties {
            cluster_id: ClusterId(value("cluster.id").ok_or_else(|| corrupt("no cluster.id"))?.into()),
            node_id: BrokerId(node_id.ok_or_else(|| corrupt("no node.id"))?),
            directory_id: value("directory.id").and_then(|id| id.parse().ok()),
            format: number("klamm.format.version").ok().flatten(),
            is_stopped: value("klamm.stopped") == Some("true"),
        }))
    }

    /// Writes the file durably.
    pub(crate) fn write(&self, disk: &Disk, path: &Path) -> Result<(), Error> {
        let mut text = self.format.map(|format| format!("klamm.format.version={format}\n")).unwrap_or_default();
        if self.is_stopped {
            text += "klamm.stopped=true\n";
        }
        text += &format!("version={KAFKA_VERSION}\n");
        text += &format!("cluster.id={}\nnode.id={}\n", self.cluster_id, self.node_id);
        if let Some(id) = self.directory_id {
            text += &format!("directory.id={id}\n");
        }
        checkpoint::replace(disk, path, text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn read(text: &str) -> Result<Option<MetaProperties>, Error> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        fs::write(&path, text).unwrap();
        MetaProperties::read(&path)
    }

    #[test]
    fn a_file_written_by_kafka_is_read() {
        let text = "#\n#Sun Nov 22 10:00:00 UTC 2026\ncluster.id=4L6g3nShT-eMCtK--X86sw\n\
                    directory.id=q1Sh-9_ISia_zwGINzRvyQ\nnode.id=3\nversion=1\n";
        let found = read(text).unwrap().unwrap();
        assert_eq!((&*found.cluster_id.0, found.node_id), ("4L6g3nShT-eMCtK--X86sw", BrokerId(3)));
        assert!(found.is_from_kafka());
        assert_eq!(found.directory_id.unwrap().to_string(), "q1Sh-9_ISia_zwGINzRvyQ");
    }

    #[test]
    fn a_written_file_is_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        assert_eq!(MetaProperties::read(&path).unwrap(), None);
        for (format, is_stopped) in [(Some(FORMAT), true), (Some(FORMAT), false), (None, false)] {
            let written = MetaProperties {
                cluster_id: ClusterId::random(),
                node_id: BrokerId(1),
                directory_id: Some(TopicId::random()),
                format,
                is_stopped,
            };
            written.write(&Disk::system(), &path).unwrap();
            assert_eq!(MetaProperties::read(&path).unwrap(), Some(written));
        }
    }

    #[test]
    fn a_newer_version_and_missing_lines_are_refused() {
        for newer in
            ["version=2\ncluster.id=a\nnode.id=1\n", "klamm.format.version=4\nversion=1\ncluster.id=a\nnode.id=1\n"]
        {
            assert!(matches!(read(newer), Err(Error::NewerFormat { .. })), "{newer}");
        }
        for corrupt in
            ["", "version=1\nnode.id=1\n", "version=1\ncluster.id=a\n", "version=x\ncluster.id=a\nnode.id=1\n"]
        {
            assert!(matches!(read(corrupt), Err(Error::Corrupt { .. })), "{corrupt}");
        }
    }
}
