//! Signed JSON Web Tokens, and the keys that verify them.
//!
//! Invariants: the type of a key must match the algorithm of a token, so that a public key is never used as a secret.
//!
//! Source: RFC 7515 (tokens), 7517 (keys), 7518 and 8037 (algorithms); jose4j's `VerificationJwkSelector`, which Apache Kafka uses.

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{
    self, ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ECDSA_P521_SHA512_FIXED, ED25519, RsaParameters,
    RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use std::fmt;

/// The claims of a token.
pub(super) type Claims = Map<String, Value>;

/// A key of a JWKS.
#[derive(Deserialize, PartialEq, Eq)]
pub(super) struct Jwk {
    #[serde(rename = "kid")]
    id: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    #[serde(rename = "key_ops")]
    operations: Option<Vec<String>>,
    #[serde(flatten)]
    parameters: Parameters,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(tag = "kty")]
enum Parameters {
    #[serde(rename = "RSA")]
    Rsa { n: Bytes, e: Bytes },
    #[serde(rename = "EC")]
    Ec { crv: String, x: Bytes, y: Bytes },
    #[serde(rename = "OKP")]
    Okp { crv: String, x: Bytes },
    #[serde(rename = "oct")]
    Secret { k: Bytes },
}

/// Bytes that are base64 in JSON.
#[derive(PartialEq, Eq)]
struct Bytes(Vec<u8>);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        let text = String::deserialize(deserializer)?;
        URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map(Bytes).map_err(serde::de::Error::custom)
    }
}

impl Bytes {
    fn without_leading_zeros(&self) -> &[u8] {
        let zeros = self.0.iter().take_while(|byte| **byte == 0).count();
        &self.0[zeros..]
    }
}

/// Omits the key, which may be a secret.
impl fmt::Debug for Jwk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jwk").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Parses the keys of a JWKS, without those of unknown types.
///
/// # Errors
/// The text is not a JWKS.
pub(super) fn parse_keys(text: &str) -> Result<Vec<Jwk>, serde_json::Error> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<Value>,
    }
    let set: KeySet = serde_json::from_str(text)?;
    Ok(set.keys.into_iter().filter_map(|key| serde_json::from_value(key).ok()).collect())
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    /// With the curve's name and the length of a coordinate.
    Ec(&'static dyn VerificationAlgorithm, &'static str, usize),
    EdDsa,
    Hmac(hmac::Algorithm),
}

impl Algorithm {
    fn from_name(name: &str) -> Option<Algorithm> {
        Some(match name {
            "RS256" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Algorithm::Ec(&ECDSA_P256_SHA256_FIXED, "P-256", 32),
            "ES384" => Algorithm::Ec(&ECDSA_P384_SHA384_FIXED, "P-384", 48),
            "ES512" => Algorithm::Ec(&ECDSA_P521_SHA512_FIXED, "P-521", 66),
            "EdDSA" => Algorithm::EdDsa,
            "HS256" => Algorithm::Hmac(hmac::HMAC_SHA256),
            "HS384" => Algorithm::Hmac(hmac::HMAC_SHA384),
            "HS512" => Algorithm::Hmac(hmac::HMAC_SHA512),
            _ => return None,
        })
    }

    /// Whether a signature is valid; `None` if the key does not match the algorithm.
    fn verify(self, key: &Parameters, message: &[u8], signature: &[u8]) -> Option<bool> {
        let verified = match (self, key) {
            (Algorithm::Rsa(parameters), Parameters::Rsa { n, e }) => {
                let key = RsaPublicKeyComponents { n: n.without_leading_zeros(), e: e.without_leading_zeros() };
                key.verify(parameters, message, signature)
            }
            (Algorithm::Ec(algorithm, curve, length), Parameters::Ec { crv, x, y }) if crv == curve => {
                // An uncompressed point.
                let mut point = vec![4];
                for coordinate in [x, y] {
                    let coordinate = coordinate.without_leading_zeros();
                    point.resize(point.len() + length.saturating_sub(coordinate.len()), 0);
                    point.extend(coordinate);
                }
                UnparsedPublicKey::new(algorithm, point).verify(message, signature)
            }
            (Algorithm::EdDsa, Parameters::Okp { crv, x }) if crv == "Ed25519" => {
                UnparsedPublicKey::new(&ED25519, &x.0).verify(message, signature)
            }
            // RFC 7518, section 3.2, forbids shorter keys.
            (Algorithm::Hmac(algorithm), Parameters::Secret { k })
                if k.0.len() >= algorithm.digest_algorithm().output_len =>
            {
                hmac::verify(&hmac::Key::new(algorithm, &k.0), message, signature)
            }
            _ => return None,
        };
        Some(verified.is_ok())
    }
}

/// Why a token's signature could not be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unverified {
    /// The signing key is unknown.
    UnknownKey,
    /// The signature does not match the key.
    WrongSignature,
}

/// A signed token whose signature has not been checked.
pub(super) struct SignedToken<'a> {
    algorithm: Algorithm,
    key_id: Option<String>,
    signed: &'a str,
    signature: Vec<u8>,
    claims: Claims,
}

impl SignedToken<'_> {
    /// Parses a token in the compact format, `HEADER.CLAIMS.SIGNATURE`.
    ///
    /// # Errors
    /// Why the token is unusable.
    pub(super) fn parse(token: &str) -> Result<SignedToken<'_>, String> {
        #[derive(Deserialize)]
        struct Header {
            alg: String,
            kid: Option<String>,
            crit: Option<Value>,
        }
        let malformed = || String::from("it is not a signed JWT");
        let (signed, signature) = token.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        let header: Header = decode(header).ok_or_else(malformed)?;
        if header.crit.is_some() {
            return Err("its header has an extension (crit) that is not supported".into());
        }
        Ok(SignedToken {
            algorithm: Algorithm::from_name(&header.alg)
                .ok_or_else(|| format!("its algorithm {:?} is not supported", header.alg))?,
            key_id: header.kid,
            signed,
            signature: URL_SAFE_NO_PAD.decode(signature).map_err(|_| malformed())?,
            claims: decode(claims).ok_or_else(malformed)?,
        })
    }

    /// Verifies the signature with the key that the token names, or else with each key for its algorithm.
    ///
    /// # Errors
    /// No key matches the signature.
    pub(super) fn verify(&self, keys: &[Jwk]) -> Result<&Claims, Unverified> {
        let fits = |key: &&Jwk| {
            self.key_id.as_ref().is_none_or(|id| key.id.as_ref() == Some(id))
                && key.usage.as_ref().is_none_or(|usage| usage == "sig")
                && key.operations.as_ref().is_none_or(|operations| operations.iter().any(|one| one == "verify"))
        };
        let verify = |key: &Jwk| self.algorithm.verify(&key.parameters, self.signed.as_bytes(), &self.signature);
        let mut is_known = false;
        for is_valid in keys.iter().filter(fits).filter_map(verify) {
            if is_valid {
                return Ok(&self.claims);
            }
            is_known = self.key_id.is_some();
        }
        Err(if is_known { Unverified::WrongSignature } else { Unverified::UnknownKey })
    }
}

/// Decodes the JSON object in a part of a token.
pub(super) fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Keys and tokens of jose4j 0.9.6, which Apache Kafka checks tokens with: `EcJwkGenerator`, `OkpJwkGenerator` and
    /// `RsaJwkGenerator`, then `JsonWebSignature.getCompactSerialization`.
    fn jose4j_samples() -> [(&'static str, &'static str); 3] {
        [
            (
                concat!(
                    r#"{"kty":"EC","kid":"es512","x":"AV89SezTts8Bj-zSru59rZbslJchs20I0CdlR-4b98WpHkk9BOIi5EJ57VRsd1gJynuUa"#,
                    r#"aWxcOh5xsqHlswC96fH","y":"ASz9qUyDQYrv5JpgY8mGZYu_iy5xtBB2NrfrHwSX6Yc9Jw8i84YkHqKLupYXYguCUvtYq7xNNy"#,
                    r#"_kSl0b34_ZGBSa","crv":"P-521"}"#,
                ),
                concat!(
                    r#"eyJhbGciOiJFUzUxMiJ9.eyJzdWIiOiJhbGljZSJ9.AWFhrnejKFxf8jinukIvnsKHBzjPAaePJE49Ozfj4wUdEv08-PcB4Hhj1f"#,
                    r#"zYM5_HzUvPHxY0VoDdMU5al0m_L1omABNFvJp9yqS78H7DRhSbyZuKABQneRiQdAfN0QV7o1MJfNSRm5Zygi9yibndW-HMSEFPzK"#,
                    r#"TIgELC3-z1XM28Uboc"#,
                ),
            ),
            (
                r#"{"kty":"OKP","crv":"Ed25519","x":"cUGs1cRrmfEadB8oGJrW6QyNPsd21CmeTfC7Bb-2n70"}"#,
                concat!(
                    r#"eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJhbGljZSJ9.NOcu2IcO1O2XhhHgl-5XLhggRg4gfNaA3-Smmh_hjUzWHTWVasKQl2q_wk"#,
                    r#"G2shjj2hNTg7b-jf9D8wiaWiAQAQ"#,
                ),
            ),
            (
                concat!(
                    r#"{"kty":"RSA","n":"wjMTw4AcN7erk1H4ZLds3IRXE4S5qam_uA-wBGuMDuE5ELEx9WcZDXuTUcrhBUHWpabzriEC5sYfUuHqMb"#,
                    r#"vmrVZSbLE6X-eFmkaJ6QXRkmwZ7FgX41gqYEpDjklas8l-_kzsavTJ6PTP1ij7jF7t_O-V5g1yiVJvAT25bME2H5Bogl9Le0Gcu-"#,
                    r#"A1vVzNQzzdco511TMynS8csSErSHm24S4SSmXAA4pzZouv4CRn9fiE2AVdY5gpkG6CHC0r6kLXIy_S7_RItwcZwvK4pcGJOaPCkl"#,
                    r#"9v-QnhU0cLPF_FuKpiDMBhm6lHaaxLHWW2ifQYx3O1cwr4KiNK-pL12gQyZQ","e":"AQAB"}"#,
                ),
                concat!(
                    r#"eyJhbGciOiJQUzUxMiJ9.eyJzdWIiOiJhbGljZSJ9.R6_lk_97ubA46MHC37mX5YOzGKJEMjgyHTqKJjoCc957Ky0fwhCdyvzHut"#,
                    r#"Oeo5GE0wGwoO2S0hdtBkAXgkoLlJKni1dud9uAz9HvQ6P04YS-exK50CF9jsfYIhgWHLEHMqCBTahAG_mqne7zb3dtImtEmrqkqo"#,
                    r#"TKwGmKy8CLw4qtyjBMIq2sH_R-xGevWAi7qz5acQbM60L51_0OeOjSgdqxbuxqOQfunYaWcirjteowJcMr6ELx4u1c5-fTA-pV2F"#,
                    r#"T0is7FPyvJY0TUdc2yzPWXioDYUpqRP0RZvLeYDV44PEVl1bt58P_SlwKOpSJ16iaTiLTzHz_rUOQfyllDBA"#,
                ),
            ),
        ]
    }

    fn key_set(keys: &[&str]) -> Vec<Jwk> {
        parse_keys(&format!(r#"{{"keys":[{}]}}"#, keys.join(","))).unwrap()
    }

    #[test]
    fn tokens_of_jose4j_are_verified_by_their_key_alone() {
        for (own, token) in jose4j_samples() {
            let token = SignedToken::parse(token).unwrap();
            for (other, _) in jose4j_samples() {
                let verified = token.verify(&key_set(&[other]));
                let expected = if own == other { Ok("alice") } else { Err(Unverified::UnknownKey) };
                assert_eq!(verified.map(|claims| claims["sub"].as_str().unwrap()), expected, "{own} {other}");
            }
        }
    }

    /// A token without `kid`, or with this one, signed with a secret.
    pub fn token(algorithm: &str, kid: Option<&str>, secret: &[u8]) -> String {
        let mut header = serde_json::json!({ "alg": algorithm });
        if let Some(kid) = kid {
            header["kid"] = kid.into();
        }
        let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(header.to_string()), URL_SAFE_NO_PAD.encode("{}"));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    pub(crate) fn secret_key(kid: &str, secret: &[u8]) -> String {
        format!(r#"{{"kty":"oct","kid":"{kid}","k":"{}"}}"#, URL_SAFE_NO_PAD.encode(secret))
    }

    #[test]
    fn a_token_without_kid_is_verified_by_any_key_of_its_algorithm() {
        let [(public, _), ..] = jose4j_samples();
        let (first, second) = (secret_key("1", &[1; 32]), secret_key("2", &[2; 32]));
        let keys = key_set(&[public, r#"{"kty":"unknown"}"#, &first, &second]);
        assert_eq!(keys.len(), 3, "unknown types are left out");
        let verify = |kid: Option<&str>, secret: u8| {
            let token = token("HS256", kid, &[secret; 32]);
            SignedToken::parse(&token).unwrap().verify(&keys).map(drop)
        };
        assert_eq!(verify(None, 1), Ok(()));
        assert_eq!(verify(None, 2), Ok(()));
        assert_eq!(verify(None, 3), Err(Unverified::UnknownKey));
        assert_eq!(verify(Some("2"), 2), Ok(()));
        assert_eq!(verify(Some("1"), 2), Err(Unverified::WrongSignature));
        assert_eq!(verify(Some("3"), 2), Err(Unverified::UnknownKey));
    }

    #[test]
    fn a_public_key_is_not_a_secret_and_secrets_are_long_enough() {
        let keys = key_set(&[jose4j_samples()[2].0]);
        let Parameters::Rsa { n, .. } = &keys[0].parameters else { panic!("it is an RSA key") };
        let forged = token("HS256", None, &n.0);
        assert!(SignedToken::parse(&forged).unwrap().verify(&keys).is_err());
        let short = token("HS256", None, &[1; 31]);
        assert!(SignedToken::parse(&short).unwrap().verify(&key_set(&[&secret_key("1", &[1; 31])])).is_err());
    }

    #[test]
    fn malformed_and_unsigned_tokens_are_rejected() {
        let part = |text: &str| URL_SAFE_NO_PAD.encode(text);
        let with_header = |header: &str| format!("{}.{}.AAAA", part(header), part("{}"));
        for (token, reason) in [
            ("x".to_owned(), "not a signed JWT"),
            ("a.b.c".into(), "not a signed JWT"),
            (with_header(r#"{"alg":"none"}"#), "algorithm"),
            (with_header(r#"{"alg":"ES256","crit":["b64"],"b64":false}"#), "crit"),
        ] {
            assert!(SignedToken::parse(&token).is_err_and(|error| error.contains(reason)), "{token}");
        }
    }
}
