//! OAUTHBEARER (RFC 7628): clients authenticate with a JSON Web Token from an identity provider.
//!
//! Invariants:
//! * a token must be signed with a key of the listener's key source. On a development listener it must be unsigned;
//! * a token with an audience is only accepted if `sasl.oauthbearer.expected.audience` contains it (RFC 7519, section 4.1.3). Without that
//!   setting, `sasl.oauthbearer.allow.unverified.audience` accepts any.
//!
//! Source: `OAuthBearerClientInitialResponse`, `BrokerJwtValidator` with the defaults of jose4j's `JwtConsumerBuilder`,
//! `OAuthBearerUnsecuredValidatorCallbackHandler`.

use super::jws::{Claims, SignedToken, Unverified, decode};
use super::keys::Keys;
use super::{LoginError, LoginStep, Sasl};
use crate::config::TokensConfig;
use serde_json::Value;
use std::time::{Duration, SystemTime};

/// Ten years. Brokers and clients add the lifetime of a session to their clocks, Java in nanoseconds.
const LIFETIME_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// Parses and checks a client's message: `n,[a=ID],` and `auth=Bearer TOKEN`, separated by characters with the code 1.
pub(super) async fn check(message: &[u8], sasl: &Sasl) -> Result<LoginStep, LoginError> {
    let Some((wanted, token)) = parse(message) else {
        return Err(refused(None, "the client's message does not have one".into()));
    };
    let (user, valid_for) = verify(token, sasl).await?;
    if wanted.is_some_and(|wanted| wanted != user) {
        return Err(refused(Some(&user), "the client asked to log in as another user".into()));
    }
    Ok(LoginStep::Done { user, response: Vec::new(), valid_for })
}

/// The user of a valid token, and how long it stays valid.
pub(super) async fn verify(token: &str, sasl: &Sasl) -> Result<(String, Option<Duration>), LoginError> {
    let config = sasl.config.tokens.as_ref().ok_or_else(|| refused(None, "the listener has no token keys".into()))?;
    let claims = match &sasl.keys {
        Some(keys) => signed(token, keys, config).await,
        None => unsigned(token, config).map_err(str::to_owned),
    };
    let claims = claims.map_err(|reason| refused(None, reason))?;
    let user = claims.get(&config.user_claim).and_then(Value::as_str).map(str::trim).filter(|user| !user.is_empty());
    let Some(user) = user else {
        return Err(refused(None, format!("its claim '{}' does not name a user", config.user_claim)));
    };
    let valid_for = claims.get("exp").and_then(Value::as_f64).map(|end| session_lifetime(end, now_seconds()));
    Ok((user.to_owned(), valid_for))
}

fn refused(user: Option<&str>, reason: String) -> LoginError {
    LoginError {
        user: user.map(str::to_owned),
        client_message: format!("Authentication failed: invalid token: {reason}"),
        reason: format!("invalid token: {reason}"),
    }
}

/// The authorization ID, if there is one, and the token.
fn parse(message: &[u8]) -> Option<(Option<&str>, &str)> {
    let (header, pairs) = str::from_utf8(message).ok()?.split_once('\u{1}')?;
    let authorization = header.strip_prefix("n,")?.strip_suffix(',')?;
    let authorization = authorization.strip_prefix("a=").filter(|wanted| !wanted.is_empty());
    let token = pairs.split('\u{1}').find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = token.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some((authorization, token.trim()))
}

/// The claims of a valid token.
async fn signed(token: &str, keys: &Keys, config: &TokensConfig) -> Result<Claims, String> {
    let claims = keys.verify(&SignedToken::parse(token)?).await.map_err(|unverified| match unverified {
        Unverified::UnknownKey => "it is signed with an unknown key",
        Unverified::WrongSignature => "its signature is wrong",
    })?;
    check_claims(&claims, config, now_seconds())?;
    Ok(claims)
}

fn check_claims(claims: &Claims, config: &TokensConfig, now: f64) -> Result<(), String> {
    let claim = |name: &str| claims.get(name).filter(|value| !value.is_null());
    let date = |name: &str| match claim(name) {
        Some(value) => value.as_f64().map(Some).ok_or_else(|| format!("its claim '{name}' is not a number")),
        None => Ok(None),
    };
    let required = |name: &str| date(name)?.ok_or_else(|| format!("it has no claim '{name}'"));
    let expires_at = required("exp")?;
    let issued_at = required("iat")?;
    let not_before = date("nbf")?;
    let clock_skew = config.clock_skew.as_secs_f64();
    if now - clock_skew >= expires_at {
        return Err("it has expired".into());
    }
    if not_before.is_some_and(|not_before| now + clock_skew < not_before) {
        return Err("it is not valid yet".into());
    }
    if expires_at < not_before.unwrap_or(issued_at).max(issued_at) {
        return Err("it expires before it is valid".into());
    }
    if config.issuer.as_deref().is_some_and(|issuer| claim("iss").and_then(Value::as_str) != Some(issuer)) {
        return Err("its issuer is not sasl.oauthbearer.expected.issuer".into());
    }
    let is_expected =
        |audience: &Value| audience.as_str().is_some_and(|name| config.audiences.iter().any(|a| a == name));
    match claim("aud") {
        _ if config.accepts_any_audience && config.audiences.is_empty() => Ok(()),
        None if config.audiences.is_empty() => Ok(()),
        None => Err("it has no claim 'aud', and sasl.oauthbearer.expected.audience is set".into()),
        Some(Value::Array(audiences)) if audiences.iter().any(is_expected) => Ok(()),
        Some(audience) if is_expected(audience) => Ok(()),
        Some(audience) => Err(format!("its audience {audience} is not in sasl.oauthbearer.expected.audience")),
    }
}

/// The claims of an unsigned token.
fn unsigned(token: &str, config: &TokensConfig) -> Result<Claims, &'static str> {
    let parts: Vec<&str> = token.split('.').collect();
    let [header, claims, ""] = parts[..] else {
        return Err("it is signed, and this listener accepts only unsigned ones");
    };
    let (header, claims) = decode::<Claims>(header).zip(decode::<Claims>(claims)).ok_or("it is not a JWT")?;
    if header.get("alg").and_then(Value::as_str) != Some("none") {
        return Err("its header does not have the algorithm 'none'");
    }
    match claims.get("exp").and_then(Value::as_f64) {
        None => Err("it has no claim 'exp'"),
        Some(end) if end + config.clock_skew.as_secs_f64() < now_seconds() => Err("it has expired"),
        Some(_) => Ok(claims),
    }
}

fn session_lifetime(expires_at: f64, now: f64) -> Duration {
    Duration::try_from_secs_f64((expires_at - now).min(LIFETIME_MAX.as_secs_f64())).unwrap_or_default()
}

fn now_seconds() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_token_follows_auth() {
        assert_eq!(parse(b"n,,\x01auth=Bearer a.b.c\x01\x01"), Some((None, "a.b.c")));
        assert_eq!(parse(b"n,a=x,\x01traceId=1\x01auth=bearer a.b.c\x01\x01"), Some((Some("x"), "a.b.c")));
        for message in
            [&b""[..], b"n,,", b"n,,\x01\x01", b"n,,\x01auth=Basic x\x01\x01", b"y,,\x01auth=Bearer x\x01", b"\xff"]
        {
            assert_eq!(parse(message), None);
        }
    }

    /// Checks a token of time 1000, which is valid until 2000.
    fn refusal(changes: Value, audiences: &[&str], now: f64) -> Option<String> {
        let mut claims = json!({ "sub": "alice", "iat": 1000, "exp": 2000 });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let config = TokensConfig {
            keys: None,
            refresh_interval: Duration::MAX,
            accepts_any_audience: false,
            audiences: audiences.iter().map(|name| name.to_string()).collect(),
            issuer: None,
            user_claim: "sub".into(),
            clock_skew: Duration::from_secs(30),
        };
        check_claims(claims.as_object().unwrap(), &config, now).err()
    }

    #[test]
    fn a_token_with_an_audience_is_only_accepted_if_the_broker_expects_it() {
        let refusal = |audience: Value, expected: &[&str]| refusal(json!({ "aud": audience }), expected, 1500.0);
        for (audience, expected) in
            [(Value::Null, &[][..]), (json!("kafka"), &["kafka"]), (json!(["payroll", "kafka"]), &["broker", "kafka"])]
        {
            assert_eq!(refusal(audience, expected), None);
        }
        for (audience, expected) in [
            (json!("payroll"), &[][..]),
            (json!(["payroll"]), &["kafka"]),
            (json!([]), &[]),
            (json!({ "kafka": true }), &["kafka"]),
            (Value::Null, &["kafka"]),
        ] {
            let reason = refusal(audience, expected).unwrap();
            assert!(reason.contains("sasl.oauthbearer.expected.audience"), "{reason}");
        }
    }

    #[test]
    fn a_token_needs_valid_times() {
        let refusal = |claims: Value, now: f64| refusal(claims, &[], now);
        assert_eq!(refusal(json!({ "nbf": 1600 }), 1570.0), None, "the clocks may differ");
        assert_eq!(refusal(json!({}), 2029.0), None);
        assert!(refusal(json!({}), 2030.0).unwrap().contains("expired"));
        assert!(refusal(json!({ "nbf": 1600 }), 1569.0).unwrap().contains("not valid yet"));
        assert!(refusal(json!({ "iat": null }), 1500.0).unwrap().contains("'iat'"));
        assert!(refusal(json!({ "exp": null }), 1500.0).unwrap().contains("'exp'"));
        assert!(refusal(json!({ "exp": "2000" }), 1500.0).unwrap().contains("not a number"));
        assert!(refusal(json!({ "iat": 2001 }), 1500.0).unwrap().contains("before it is valid"));
    }

    #[test]
    fn any_expiry_gives_a_lifetime_that_fits_a_clock() {
        assert_eq!(session_lifetime(1060.0, 1000.0), Duration::from_secs(60));
        for (expires_at, lifetime) in [(1e19, LIFETIME_MAX), (f64::MAX, LIFETIME_MAX), (f64::MIN, Duration::ZERO)] {
            assert_eq!(session_lifetime(expires_at, 1000.0), lifetime, "{expires_at}");
        }
    }
}
