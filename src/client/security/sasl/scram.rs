//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677): the client proves that it has the password, which is neither sent nor
//! stored.
//!
//! Invariants:
//! * an exchange with an unknown user looks like one with a wrong password;
//! * names are used as they are, without SASLprep, as in `ScramFormatter`.
//!
//! The cryptography comes from aws-lc-rs. The crate `rsasl` would add 38 dependencies for these two messages.

use super::{LoginError, LoginStep};
use crate::config::SaslMechanism;
use crate::metadata::{ClusterImage, ScramCredential, ScramMechanism};
use aws_lc_rs::{digest, hmac, pbkdf2, rand};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::num::NonZeroU32;
use std::sync::LazyLock;
use subtle::ConstantTimeEq;

/// The minimum and default number of iterations.
pub const ITERATIONS_MIN: u32 = 4096;
/// The maximum: clients repeat the iterations at each login.
pub const ITERATIONS_MAX: u32 = 16384;

const SALT_BYTES: usize = 18;
const NONCE_BYTES: usize = 18;

/// The secret behind the salts of unknown users, which must stay the same.
static DECOY: LazyLock<hmac::Key> = LazyLock::new(|| hmac::Key::new(hmac::HMAC_SHA512, &random::<32>()));

fn random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    rand::fill(&mut bytes).expect("the system has random numbers");
    bytes
}

/// The functions of a mechanism.
struct Hash {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

fn hash(mechanism: ScramMechanism) -> Hash {
    match mechanism {
        ScramMechanism::Sha256 => {
            Hash { digest: &digest::SHA256, hmac: hmac::HMAC_SHA256, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256 }
        }
        ScramMechanism::Sha512 => {
            Hash { digest: &digest::SHA512, hmac: hmac::HMAC_SHA512, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512 }
        }
    }
}

/// The credential for a salted password, which clients send to change a password.
pub fn credential(
    mechanism: ScramMechanism,
    salt: Vec<u8>,
    iterations: u32,
    salted_password: &[u8],
) -> ScramCredential {
    let Hash { digest, hmac, .. } = hash(mechanism);
    let key = hmac::Key::new(hmac, salted_password);
    let stored_key = digest::digest(digest, hmac::sign(&key, b"Client Key").as_ref()).as_ref().to_vec();
    let server_key = hmac::sign(&key, b"Server Key").as_ref().to_vec();
    ScramCredential { salt, iterations, stored_key, server_key }
}

/// The credential for a password.
pub fn derive_credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
    derive(mechanism, new_salt(), ITERATIONS_MIN, password)
}

/// A random salt.
pub fn new_salt() -> Vec<u8> {
    random::<SALT_BYTES>().to_vec()
}

/// The credential for a password, with this salt and number of iterations.
pub fn derive(mechanism: ScramMechanism, salt: Vec<u8>, iterations: u32, password: &str) -> ScramCredential {
    let Hash { digest, pbkdf2, .. } = hash(mechanism);
    let mut salted_password = vec![0; digest.output_len()];
    let times = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(pbkdf2, times, &salt, password.as_bytes(), &mut salted_password);
    credential(mechanism, salt, iterations, &salted_password)
}

/// Whether a clear-text password belongs to the user. The check takes as long for unknown users.
pub fn is_password(image: &ClusterImage, user: &str, password: &str) -> bool {
    let first = image.scram_users.get(user).and_then(|credentials| credentials.keys().next());
    is_password_by(first.copied().unwrap_or(ScramMechanism::Sha256), image, user, password)
}

/// The same with the user's credential for one mechanism.
pub(super) fn is_password_by(mechanism: ScramMechanism, image: &ClusterImage, user: &str, password: &str) -> bool {
    let known = image.scram_users.get(user).and_then(|credentials| credentials.get(&mechanism));
    let kept = known.cloned().unwrap_or_else(|| decoy(user, mechanism));
    let given = derive(mechanism, kept.salt, kept.iterations, password);
    bool::from(given.stored_key.ct_eq(&kept.stored_key)) && known.is_some()
}

/// An exchange that waits for the client's proof.
#[derive(Debug)]
pub(super) struct Exchange {
    mechanism: SaslMechanism,
    hash: ScramMechanism,
    user: String,
    credential: ScramCredential,
    exists: bool,
    /// The nonce that the client must repeat, as base64.
    header: String,
    nonce: String,
    /// The messages so far, which both sides sign.
    transcript: String,
}

impl Exchange {
    /// Processes the client's first message. Returns the exchange and the response.
    pub(super) fn begin(
        mechanism: SaslMechanism,
        message: &[u8],
        image: &ClusterImage,
    ) -> Result<(Exchange, Vec<u8>), LoginError> {
        Exchange::begin_with(mechanism, message, image, &STANDARD.encode(random::<NONCE_BYTES>()))
    }

    fn begin_with(
        mechanism: SaslMechanism,
        message: &[u8],
        image: &ClusterImage,
        own_nonce: &str,
    ) -> Result<(Exchange, Vec<u8>), LoginError> {
        let malformed = || LoginError::new(mechanism, None, "malformed first message");
        let First { header, bare, authorization, user, nonce } = First::parse(message).ok_or_else(malformed)?;
        if authorization.is_some_and(|wanted| wanted != user) {
            let mut refusal = LoginError::new(mechanism, Some(&user), "the client asked to log in as another user");
            refusal.client_message =
                "Authentication failed: Client requested an authorization id that is different from username".into();
            return Err(refusal);
        }
        let hash = match mechanism {
            SaslMechanism::ScramSha512 => ScramMechanism::Sha512,
            _ => ScramMechanism::Sha256,
        };
        let known = image.scram_users.get(&user).and_then(|credentials| credentials.get(&hash));
        let credential = known.cloned().unwrap_or_else(|| decoy(&user, hash));
        let nonce = format!("{nonce}{own_nonce}");
        let response = format!("r={nonce},s={},i={}", STANDARD.encode(&credential.salt), credential.iterations);
        let exchange = Exchange {
            mechanism,
            hash,
            credential,
            exists: known.is_some(),
            header: STANDARD.encode(header),
            transcript: format!("{bare},{response}"),
            user,
            nonce,
        };
        Ok((exchange, response.into_bytes()))
    }

    /// Verifies the client's proof.
    pub(super) fn finish(self, message: &[u8]) -> Result<LoginStep, LoginError> {
        let refused = |reason: &str| LoginError::new(self.mechanism, Some(&self.user), reason);
        let malformed = || refused("malformed final message");
        let (signed, proof) =
            str::from_utf8(message).ok().and_then(|text| text.rsplit_once(",p=")).ok_or_else(malformed)?;
        let mut parts = signed.split(',');
        if parts.next().and_then(|part| part.strip_prefix("c=")) != Some(&self.header) {
            return Err(malformed());
        }
        // librdkafka before 2.6.1 repeats its own part of the nonce, which Kafka 4 rejects. Klamm accepts it: the broker's part is
        // complete and shows that the message is new.
        if !parts.next().and_then(|part| part.strip_prefix("r=")).is_some_and(|nonce| nonce.ends_with(&self.nonce)) {
            return Err(refused("wrong nonce"));
        }
        let proof = STANDARD.decode(proof).map_err(|_| malformed())?;
        let Hash { digest, hmac, .. } = hash(self.hash);
        let transcript = format!("{},{signed}", self.transcript);
        let sign = |key: &[u8]| hmac::sign(&hmac::Key::new(hmac, key), transcript.as_bytes());
        let signature = sign(&self.credential.stored_key);
        if proof.len() != signature.as_ref().len() {
            return Err(malformed());
        }
        let client_key: Vec<u8> = proof.iter().zip(signature.as_ref()).map(|(left, right)| left ^ right).collect();
        let is_right = digest::digest(digest, &client_key).as_ref().ct_eq(&self.credential.stored_key);
        match (self.exists, bool::from(is_right)) {
            (true, true) => {
                let response = format!("v={}", STANDARD.encode(sign(&self.credential.server_key)));
                Ok(LoginStep::Done { user: self.user, response: response.into_bytes(), valid_for: None })
            }
            (true, false) => Err(refused("wrong password")),
            (false, _) => Err(refused("unknown user, or no password for this mechanism")),
        }
    }
}

/// The credential for unknown users, which no proof matches.
fn decoy(user: &str, mechanism: ScramMechanism) -> ScramCredential {
    let made_up = hmac::sign(&DECOY, user.as_bytes());
    let (salt, key) = made_up.as_ref().split_at(SALT_BYTES);
    credential(mechanism, salt.to_vec(), ITERATIONS_MIN, key)
}

/// The client's first message.
struct First<'a> {
    /// The header, which is not signed.
    header: &'a str,
    bare: &'a str,
    authorization: Option<String>,
    user: String,
    nonce: &'a str,
}

impl First<'_> {
    /// Parses `n,[a=ID],n=NAME,r=NONCE[,EXTENSIONS]`. Channel binding is not supported.
    fn parse(message: &[u8]) -> Option<First<'_>> {
        let text = str::from_utf8(message).ok()?;
        let behind_flag = text.strip_prefix("n,").or_else(|| text.strip_prefix("y,"))?;
        let (authorization, bare) = behind_flag.split_once(',')?;
        let authorization = match authorization {
            "" => None,
            named => Some(unescaped(named.strip_prefix("a=")?)?),
        };
        let mut parts = bare.split(',');
        let user = unescaped(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| !nonce.is_empty())?;
        let header = &text[..text.len() - bare.len()];
        (!user.is_empty()).then_some(First { header, bare, authorization, user, nonce })
    }
}

/// Decodes the escapes of `,` and `=` in a name.
fn unescaped(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let (character, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            (None, None) => return None,
        };
        text.push(character);
        text.push_str(rest);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::UserScramCredentialRecord;
    use crate::types::{ClusterId, TimestampMs};

    fn image(user: &str, mechanism: ScramMechanism, credential: ScramCredential) -> ClusterImage {
        let mut image = ClusterImage::new(ClusterId("cluster".into()));
        let record = UserScramCredentialRecord { name: user.into(), mechanism: mechanism.code(), credential };
        image.apply(TimestampMs(0), &[record.into()]).unwrap();
        image
    }

    /// The exchange in section 3 of RFC 7677.
    #[test]
    fn the_example_of_rfc_7677_logs_in() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let mut salted_password = [0; 32];
        let iterations = NonZeroU32::new(4096).unwrap();
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, b"pencil", &mut salted_password);
        let image =
            image("user", ScramMechanism::Sha256, credential(ScramMechanism::Sha256, salt, 4096, &salted_password));
        let own_nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let first = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
        let (exchange, challenge) = Exchange::begin_with(SaslMechanism::ScramSha256, first, &image, own_nonce).unwrap();
        let expected = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(challenge, expected.as_bytes());
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let response = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_vec();
        let done = LoginStep::Done { user: "user".into(), response, valid_for: None };
        assert_eq!(exchange.finish(last.as_bytes()), Ok(done));
    }

    #[test]
    fn unknown_users_get_the_same_response_as_a_wrong_password() {
        let image = image("alice", ScramMechanism::Sha512, derive_credential(ScramMechanism::Sha512, "secret"));
        let client_message = |user: &str| {
            let first = format!("n,,n={user},r=abc");
            let begin = || Exchange::begin(SaslMechanism::ScramSha512, first.as_bytes(), &image).unwrap();
            let (exchange, challenge) = begin();
            let salt =
                |challenge: Vec<u8>| String::from_utf8(challenge).unwrap().split_once(",s=").unwrap().1.to_owned();
            assert_eq!(salt(challenge), salt(begin().1), "the salt of a user does not change");
            let last = format!("c=biws,r={},p={}", exchange.nonce, STANDARD.encode([7; 64]));
            exchange.finish(last.as_bytes()).unwrap_err()
        };
        assert_eq!(client_message("alice").client_message, client_message("bob").client_message);
        assert_ne!(client_message("alice").reason, client_message("bob").reason);
    }

    #[test]
    fn invalid_first_messages_are_rejected() {
        for message in ["", "n", "p=x,,n=a,r=b", "n,,n=,r=b", "n,,n=a", "n,,n=a,r=", "n,x,n=a,r=b", "n,,n=a=2Db,r=c"] {
            assert!(First::parse(message.as_bytes()).is_none(), "{message}");
        }
        assert_eq!(First::parse(b"y,a=x=2Cy,n=a=3Db,r=c,tokenauth=true").unwrap().user, "a=b");
    }
}
