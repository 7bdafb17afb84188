//! Decrypts private keys (PKCS#8): PBES2, and the older schemes that Apache Kafka supports.
//!
//! Invariants: the older schemes are only used for decryption.
//!
//! Source: RFC 8018 (PKCS#5), RFC 7292 appendices B and C (PKCS#12).

use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit, StreamCipher, block_padding::Pkcs7};
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use pkcs8::{EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use rc2::Rc2;
use rc4::Rc4;
use sha1::Sha1;
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::x509::AlgorithmIdentifier;

const PBES2: &str = "1.2.840.113549.1.5.13";

/// Why a key could not be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecryptError {
    WrongPassword,
    UnsupportedCipher,
    Damaged,
}

/// Decrypts the PKCS#8 key in an `EncryptedPrivateKeyInfo`.
///
/// # Errors
/// The password is wrong, the cipher is unknown, or the structure is damaged.
pub(super) fn decrypt(encrypted: &[u8], password: &str) -> Result<Vec<u8>, DecryptError> {
    let (algorithm, data) = parts(encrypted).ok_or(DecryptError::Damaged)?;
    let key = match algorithm.algorithm.to_id_string().as_str() {
        PBES2 => {
            let info = EncryptedPrivateKeyInfoRef::try_from(encrypted).map_err(|_| DecryptError::UnsupportedCipher)?;
            info.decrypt(password).ok().map(|key| key.as_bytes().to_vec())
        }
        scheme => {
            let (salt, iterations) = salt_and_iterations(&algorithm).ok_or(DecryptError::UnsupportedCipher)?;
            decrypt_by_old_scheme(scheme, password, salt, iterations, data)?
        }
    };
    // A wrong password can leave valid padding by chance, and RC4 has none.
    key.filter(|key| PrivateKeyInfoRef::try_from(&key[..]).is_ok()).ok_or(DecryptError::WrongPassword)
}

fn parts(encrypted: &[u8]) -> Option<(AlgorithmIdentifier<'_>, &[u8])> {
    let (_, info) = Any::from_der(encrypted).ok()?;
    let (rest, algorithm) = AlgorithmIdentifier::from_der(info.data).ok()?;
    let (_, data) = Any::from_der(rest).ok()?;
    Some((algorithm, data.data))
}

fn salt_and_iterations<'a>(algorithm: &AlgorithmIdentifier<'a>) -> Option<(&'a [u8], i32)> {
    let (rest, salt) = Any::from_der(algorithm.parameters.as_ref()?.data).ok()?;
    let (_, iterations) = i32::from_der(rest).ok()?;
    Some((salt.data, iterations))
}

/// `None`: the password is wrong.
fn decrypt_by_old_scheme(
    scheme: &str,
    password: &str,
    salt: &[u8],
    iterations: i32,
    data: &[u8],
) -> Result<Option<Vec<u8>>, DecryptError> {
    let derive = |kind, length| derive_key_utf8::<Sha1>(password, salt, kind, iterations, length).unwrap_or_default();
    let key = |length| derive(Pkcs12KeyType::EncryptionKey, length);
    let iv = || derive(Pkcs12KeyType::Iv, 8);
    match scheme {
        "1.2.840.113549.1.12.1.1" => Ok(rc4(&key(16), data)),
        "1.2.840.113549.1.12.1.2" => Ok(rc4(&key(5), data)),
        "1.2.840.113549.1.12.1.3" => Ok(cbc::<TdesEde3>(&key(24), &iv(), data)),
        "1.2.840.113549.1.12.1.5" => Ok(cbc::<Rc2>(&key(16), &iv(), data)),
        "1.2.840.113549.1.12.1.6" => Ok(cbc::<Rc2>(&key(5), &iv(), data)),
        // PBE-MD5-DES, the default of `openssl pkcs8 -topk8` before OpenSSL 1.1.
        "1.2.840.113549.1.5.3" => {
            let first = Md5::digest([password.as_bytes(), salt].concat());
            let derived = (1..iterations).fold(first, |derived, _| Md5::digest(derived));
            Ok(cbc::<Des>(&derived[..8], &derived[8..], data))
        }
        _ => Err(DecryptError::UnsupportedCipher),
    }
}

fn cbc<C: KeyInit + BlockCipherDecrypt>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    cbc::Decryptor::<C>::new_from_slices(key, iv).ok()?.decrypt_padded_vec::<Pkcs7>(data).ok()
}

fn rc4(key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mut data = data.to_vec();
    Rc4::new_from_slice(key).ok()?.apply_keystream(&mut data);
    Some(data)
}
