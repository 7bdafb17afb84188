//! SaslHandshake (key 17), versions 0–1, and SaslAuthenticate (key 36), versions 0–2, with a listener that requires
//! authentication.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    MetadataRequest, RenewDelegationTokenRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest,
};

use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, new_name, produce_request, text};
use crate::support::secured::{NOTHING_MORE, Secured};
use crate::support::wait_until;

const PLAIN: &[u8] = b"\0carol\0carol-secret";

fn connect(secured: &Secured) -> Client {
    Client::connect(&secured.broker.address_of("SASL_PLAINTEXT"))
}

fn handshake(client: &mut Client, mechanism: &str, version: i16) -> i16 {
    client.call(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)), version).error_code
}

fn authenticate(client: &mut Client, token: &[u8], version: i16) -> SaslAuthenticateResponse {
    client.call(&SaslAuthenticateRequest::default().with_auth_bytes(Bytes::copy_from_slice(token)), version)
}

#[test]
fn kip_43_and_152_a_client_logs_in_at_every_version() {
    let secured = Secured::start(NOTHING_MORE);
    for version in 0..=2 {
        let mut client = connect(&secured);
        assert!(client.call(&ApiVersionsRequest::default(), 0).api_keys.len() > 20, "before the login");
        assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
        let answer = authenticate(&mut client, PLAIN, version);
        assert_eq!((answer.error_code, answer.session_lifetime_ms), (0, 0));
        assert_eq!(client.call(&MetadataRequest::default(), 1).brokers.len(), secured.broker.node_count());
    }
    // After version 0 of SaslHandshake, tokens are sent without a Kafka header.
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "PLAIN", 0), 0);
    client.send_bytes(&[&(PLAIN.len() as u32).to_be_bytes(), PLAIN].concat());
    assert_eq!(client.receive_frame().unwrap(), Bytes::new());
    assert_eq!(client.call(&MetadataRequest::default(), 1).brokers.len(), secured.broker.node_count());
}

#[test]
fn kip_48_an_authenticated_client_learns_that_delegation_tokens_are_disabled() {
    const DISABLED: i16 = ResponseError::DelegationTokenAuthDisabled.code();
    let secured = Secured::start(NOTHING_MORE);
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
    assert_eq!(authenticate(&mut client, PLAIN, 2).error_code, 0);
    for version in 1..=3 {
        let created = client.call(&CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1), version);
        assert_eq!((created.error_code, created.principal_name.as_str()), (DISABLED, "carol"));
        let described = client.call(&DescribeDelegationTokenRequest::default(), version);
        assert_eq!((described.error_code, described.tokens), (DISABLED, vec![]));
    }
    for version in 1..=2 {
        let renewed = client.call(&RenewDelegationTokenRequest::default(), version);
        assert_eq!((renewed.error_code, renewed.expiry_timestamp_ms), (DISABLED, -1));
        let expired = client.call(&ExpireDelegationTokenRequest::default(), version);
        assert_eq!((expired.error_code, expired.expiry_timestamp_ms), (DISABLED, -1));
    }
}

#[test]
fn no_request_is_processed_before_the_client_is_authenticated() {
    let secured = Secured::start(NOTHING_MORE);
    let topic = new_name();
    let produce =
        produce_request(3, &Topic { name: topic.clone(), id: uuid::Uuid::nil() }, &[(0, Batch::of(&["a"]).build())]);
    let mut client = connect(&secured);
    client.send(&metadata_request(&[&topic]), 9);
    client.expect_close();
    let mut client = connect(&secured);
    client.send(&produce, 3);
    client.expect_close();
    // This also applies to requests that follow a failed login.
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
    let wrong = client.frame(&SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(b"\0carol\0x")), 1);
    let behind = client.frame(&metadata_request(&[&topic]), 9);
    client.send_bytes(&[wrong, behind].concat());
    let response = client.receive_frame().unwrap();
    assert!(memchr::memmem::find(&response, b"Invalid username or password").is_some());
    client.expect_close();
    // Requests with a length that no login needs.
    for length in [0_i32, -1, 16385, i32::MAX] {
        let mut client = connect(&secured);
        client.send_bytes(&length.to_be_bytes());
        client.expect_close();
    }
    let mut known = Client::connect(&secured.broker.address_of("PLAINTEXT"));
    let all = known.call(&MetadataRequest::default().with_topics(None), 1).topics;
    assert!(all.iter().all(|topic| topic.is_internal), "{all:?}");
    let log = secured.broker.log();
    for line in
        ["received Metadata before login", "received Produce before login", "user=\"carol\" error=wrong password"]
    {
        assert!(log.contains(line), "{line}:\n{log}");
    }
}

#[test]
fn an_unsupported_mechanism_is_rejected_with_the_list_of_supported_ones() {
    let secured = Secured::start(NOTHING_MORE);
    let mut client = connect(&secured);
    let answer = client.call(&SaslHandshakeRequest::default().with_mechanism(text("GSSAPI")), 1);
    let names: Vec<&str> = answer.mechanisms.iter().map(|name| name.as_str()).collect();
    assert_eq!(answer.error_code, ResponseError::UnsupportedSaslMechanism.code());
    assert_eq!(names, ["OAUTHBEARER", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    client.expect_close();
}

#[test]
fn kip_368_a_client_that_does_not_reauthenticate_in_time_is_disconnected() {
    let secured = Secured::start("connections.max.reauth.ms = 400");
    let mut client = connect(&secured);
    let mut log_in = |token: &[u8]| {
        assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
        authenticate(&mut client, token, 2)
    };
    assert!((1..=400).contains(&log_in(PLAIN).session_lifetime_ms));
    assert!((1..=400).contains(&log_in(PLAIN).session_lifetime_ms), "on the same connection");
    let since = Instant::now();
    // The connection works until the session expires.
    while let Some(_answer) = client.call_unless_killed(&ApiVersionsRequest::default(), 0) {
        assert!(since.elapsed() < Duration::from_secs(20), "the connection is never closed");
    }
    assert!(since.elapsed() > Duration::from_millis(300));
    wait_until("the log says why", || secured.broker.log().contains("did not log in again in time"));

    // An unfinished login does not extend the session.
    let mut client = connect(&secured);
    for _ in 0..2 {
        assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
        assert_eq!(authenticate(&mut client, PLAIN, 2).error_code, 0);
    }
    assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
    client.send(&MetadataRequest::default(), 1);
    client.expect_close();

    // A client cannot reauthenticate as another user.
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
    assert_eq!(authenticate(&mut client, PLAIN, 2).error_code, 0);
    assert_eq!(handshake(&mut client, "SCRAM-SHA-256", 1), ResponseError::UnsupportedSaslMechanism.code());
    client.expect_close();
}

#[test]
fn an_invalid_token_is_rejected() {
    let secured = Secured::start(NOTHING_MORE);
    let good = std::fs::read_to_string(secured.file("token")).unwrap();
    let (signed, _) = good.rsplit_once('.').unwrap();
    let other = crate::support::secured::Issuer::new();
    for (token, reason) in [
        (format!("{signed}.AAAA"), "its signature is wrong"),
        (other.token("dora", "kafka", 3600), "its signature is wrong"),
        (std::fs::read_to_string(secured.file("other-tenant")).unwrap(), "its issuer is not"),
        ("x".into(), "it is not a signed JWT"),
    ] {
        let mut client = connect(&secured);
        assert_eq!(handshake(&mut client, "OAUTHBEARER", 1), 0);
        let message = format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}");
        let answer = authenticate(&mut client, message.as_bytes(), 2);
        assert_eq!((answer.error_code, &answer.auth_bytes[..]), (0, &br#"{"status":"invalid_token"}"#[..]));
        let answer = authenticate(&mut client, &[1], 2);
        assert_eq!(answer.error_code, ResponseError::SaslAuthenticationFailed.code());
        assert!(answer.error_message.as_ref().unwrap().contains(reason), "{answer:?}");
        client.expect_close();
    }
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "OAUTHBEARER", 1), 0);
    let answer = authenticate(&mut client, format!("n,,\u{1}auth=Bearer {good}\u{1}\u{1}").as_bytes(), 2);
    assert_eq!(answer.error_code, 0);
    assert!(
        (3_500_000..=3_600_000).contains(&answer.session_lifetime_ms),
        "the session ends with the token: {answer:?}"
    );
}

#[test]
fn api_versions_in_the_middle_of_a_login_ends_it() {
    let secured = Secured::start(NOTHING_MORE);
    let mut client = connect(&secured);
    assert_eq!(handshake(&mut client, "PLAIN", 1), 0);
    assert_eq!(client.call(&ApiVersionsRequest::default(), 0).error_code, ResponseError::IllegalSaslState.code());
    client.expect_close();
}
