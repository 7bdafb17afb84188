//! The form of all JSON objects in a bucket: a line with the format version and a CRC, then a line with the contents.

use super::error::Error;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Header {
    format: u32,
    #[serde(default)]
    crc32c: u32,
}

pub(super) fn encode(contents: &impl Serialize) -> Bytes {
    let contents = serde_json::to_string(contents).expect("a document is valid JSON");
    let crc32c = crc32c::crc32c(contents.as_bytes());
    let header = serde_json::to_string(&Header { format: FORMAT, crc32c }).expect("it has only numbers");
    format!("{header}\n{contents}\n").into()
}

pub(super) fn decode<T: DeserializeOwned>(key: &str, bytes: &[u8]) -> Result<T, Error> {
    if bytes.trim_ascii_start().starts_with(b"<") {
        return Err(Error::Request { action: "read", key: key.to_owned(), cause: "the response is a web page".into() });
    }
    let (header, contents) = bytes.split_at(memchr::memchr(b'\n', bytes).unwrap_or(bytes.len()));
    let header: Header = serde_json::from_slice(header).map_err(|_| Error::damaged(key, "it has no header"))?;
    if header.format > FORMAT {
        return Err(Error::NewerFormat { key: key.to_owned(), found: header.format });
    }
    if crc32c::crc32c(contents.trim_ascii()) != header.crc32c {
        return Err(Error::damaged(key, "its checksum is wrong"));
    }
    serde_json::from_slice(contents).map_err(|error| Error::damaged(key, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_cut_or_newer_document_is_refused() {
        let text = String::from_utf8(encode(&[70, 80]).to_vec()).unwrap();
        let read = |text: &str| decode::<Vec<u8>>("key", text.as_bytes());
        assert_eq!(read(&text).unwrap(), [70, 80]);
        assert_eq!(read(&text.replace('\n', "\r\n")).unwrap(), [70, 80]);
        assert!(read(&text.replace("[70", "[71")).unwrap_err().is_damage());
        assert!((0..text.len() - 1).all(|length| read(&text[..length]).unwrap_err().is_damage()));
        assert!(matches!(read("{\"format\":2}"), Err(Error::NewerFormat { found: 2, .. })));
    }
}
