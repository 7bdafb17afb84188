//! Recognizes clients that use another protocol, by their first bytes.

/// A protocol that clients often use on the wrong port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OtherProtocol {
    Tls,
    Http,
}

impl OtherProtocol {
    /// Recognizes a protocol by the four bytes that should be the length of a request.
    pub(super) fn detect(first: &[u8]) -> Option<OtherProtocol> {
        match first {
            // A handshake record of TLS 1.0 to 1.3.
            [0x16, 0x03, ..] => Some(OtherProtocol::Tls),
            [b'G', b'E', b'T', b' ', ..] | [b'P', b'R', b'I', b' ', ..] | [b'P', b'U', b'T', b' ', ..] => {
                Some(OtherProtocol::Http)
            }
            _ => {
                let methods: [&[u8]; 6] = [b"HEAD", b"POST", b"DELE", b"OPTI", b"PATC", b"CONN"];
                methods.iter().any(|method| first.starts_with(method)).then_some(OtherProtocol::Http)
            }
        }
    }
}
