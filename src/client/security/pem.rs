//! Parses PEM, including the variants that tools and editors produce.
//!
//! Invariants:
//! * a block can begin anywhere: after a byte order mark, right after the previous block, or indented;
//! * lines can end with CRLF, with blanks or with the two characters `\n`, and the text can be UTF-16, as Notepad saves it;
//! * a damaged block is an error. Only blocks in comments (`#`) are skipped.

use crate::types::encoding::decode_with_latin_1;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// The text between a BEGIN and an END line.
#[derive(Debug)]
pub(super) struct Block {
    /// The block's label, such as `CERTIFICATE`.
    pub(super) label: String,
    pub(super) content: Content,
}

#[derive(Debug)]
pub(super) enum Content {
    Der(Vec<u8>),
    /// A key in OpenSSL's traditional encryption, which headers within the block announce (RFC 1421).
    Encrypted,
}

/// The blocks of a text, in order.
///
/// # Errors
/// The bytes are not text, or a block has no end or is not valid base64.
pub(super) fn parse(bytes: &[u8]) -> Result<Vec<Block>, String> {
    // Programs in C may write the zero that ends their string.
    let text = decode_with_latin_1(bytes.strip_suffix(b"\n\0").unwrap_or(bytes)).map_err(|cause| cause.to_string())?;
    let mut blocks = Vec::new();
    for (index, begun) in text.split("-----BEGIN ").skip(1).enumerate() {
        let Some((label, rest)) = begun.split_once("-----") else {
            return Err(format!("PEM block {} has a damaged BEGIN line", index + 1));
        };
        if rest.trim_start().starts_with('#') {
            continue;
        }
        let damaged = |reason: &str| format!("PEM block {} ({label}) {reason}: copy the file again", index + 1);
        let (body, _) = rest.split_once("-----END ").ok_or_else(|| damaged("has no END line"))?;
        let content = if body.contains("Proc-Type:") && body.contains("ENCRYPTED") {
            Content::Encrypted
        } else {
            Content::Der(decode(body).ok_or_else(|| damaged("is not valid base64"))?)
        };
        blocks.push(Block { label: label.to_owned(), content });
    }
    Ok(blocks)
}

fn decode(body: &str) -> Option<Vec<u8>> {
    let body = body.replace("\\r", "").replace("\\n", "");
    let base64: String = body.chars().filter(|c| !c.is_whitespace() && *c != '\\').collect();
    BASE64_STANDARD.decode(base64).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &str = "-----BEGIN CERTIFICATE-----\nAQID\nBAUG\n-----END CERTIFICATE-----\n";

    fn contents(bytes: &[u8]) -> Vec<Vec<u8>> {
        let blocks = parse(bytes).unwrap().into_iter();
        blocks
            .map(|block| match block.content {
                Content::Der(der) => der,
                Content::Encrypted => panic!("it is not encrypted"),
            })
            .collect()
    }

    #[test]
    fn blocks_are_found_in_all_common_encodings() {
        let two = format!("{BLOCK}{BLOCK}");
        let utf16 = |order: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}Zertifikat für Kafka\r\n{two}").encode_utf16().flat_map(order).collect()
        };
        for (name, bytes) in [
            ("as tools write it", two.clone().into_bytes()),
            ("byte order mark", format!("\u{feff}{two}").into_bytes()),
            ("a second byte order mark", format!("{BLOCK}\u{feff}{BLOCK}").into_bytes()),
            ("no line end between files", format!("{}{BLOCK}", BLOCK.trim_end()).into_bytes()),
            ("no line end at the end", two.trim_end().into()),
            ("Windows line ends", two.replace('\n', "\r\n").into_bytes()),
            ("old Mac line ends", two.replace('\n', "\r").into_bytes()),
            ("indented", two.lines().map(|line| format!("    {line}\n")).collect::<String>().into_bytes()),
            ("blanks for line ends", two.replace('\n', " ").into_bytes()),
            ("\\n for line ends", two.replace('\n', "\\n").into_bytes()),
            ("\\r\\n for line ends", two.replace('\n', "\\r\\n").into_bytes()),
            ("a backslash before each line end", two.replace('\n', "\\\n").into_bytes()),
            ("nothing for line ends", two.replace('\n', "").into_bytes()),
            ("text between blocks", format!("subject=CN = a\n{BLOCK}\nissuer: b\n{BLOCK}").into_bytes()),
            ("Latin-1 between blocks", [BLOCK.as_bytes(), b"friendlyName: f\xfcr\n", BLOCK.as_bytes()].concat()),
            ("a zero at the end", format!("{two}\0").into_bytes()),
            ("UTF-16, little endian", utf16(u16::to_le_bytes)),
            ("UTF-16, big endian", utf16(u16::to_be_bytes)),
        ] {
            assert_eq!(contents(&bytes), [[1, 2, 3, 4, 5, 6], [1, 2, 3, 4, 5, 6]], "{name}");
        }
        assert!(contents(b"").is_empty() && contents(b"no PEM").is_empty());
    }

    #[test]
    fn a_damaged_block_is_an_error_and_one_in_a_comment_is_not_read() {
        for (text, expected) in [
            (BLOCK.replace("AQID", "AQ!D"), "PEM block 1 (CERTIFICATE) is not valid base64"),
            (format!("{BLOCK}{}", &BLOCK[..40]), "PEM block 2 (CERTIFICATE) has no END line"),
            (format!("{}{BLOCK}", &BLOCK[..40]), "PEM block 1 (CERTIFICATE) has no END line"),
            (BLOCK.chars().flat_map(|letter| [letter, '\0']).collect(), "UTF-16 without a byte order mark"),
            ("-----BEGIN CERT".into(), "PEM block 1 has a damaged BEGIN line"),
        ] {
            let message = parse(text.as_bytes()).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
        let comment: String = BLOCK.lines().map(|line| format!("# {line}\n")).collect();
        assert_eq!(contents(format!("{comment}{BLOCK}").as_bytes()).len(), 1);
    }
}
