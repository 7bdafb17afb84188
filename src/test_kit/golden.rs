//! Helpers for tests with golden bytes.

/// Parses hexadecimal digits. Spaces between them separate fields.
pub fn hex(digits: &str) -> Vec<u8> {
    let digits = digits.replace(' ', "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// A checksum of what `describe` returns for many damaged copies of `bytes`. It changes if a decoder accepts more or less than before.
pub fn damage_checksum(bytes: &[u8], describe: impl Fn(&[u8]) -> String) -> u32 {
    let mut checksum = 0;
    let mut add = |damaged: &[u8]| checksum = crc32c::crc32c_append(checksum, describe(damaged).as_bytes());
    for (at, byte) in bytes.iter().enumerate() {
        add(&bytes[..at]);
        let padded_varint = [byte | 0x80, 0];
        let varint_of_33_bits = [byte | 0x80, 0x80, 0x80, 0x80, 0x10];
        let one_more = [byte.wrapping_add(1)];
        for replacement in [&[0][..], &[1], &[0x7f], &[0xff], &one_more, &padded_varint, &varint_of_33_bits] {
            add(&[&bytes[..at], replacement, &bytes[at + 1..]].concat());
        }
        for length in [&[0xff, 0xff][..], &[0xff, 0xff, 0xff, 0xff]] {
            add(&[&bytes[..at], length, bytes.get(at + length.len()..).unwrap_or_default()].concat());
        }
    }
    add(&[bytes, &[0]].concat());
    checksum
}
