//! Commands and nodes log in with OAUTHBEARER.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::nodes::{klamm, replicated, write};
use crate::support::process::Finished;
use crate::support::secured::{Issuer, NOTHING_MORE, Secured};
use crate::support::wait_until;

fn list_topics(secured: &Secured, settings: &[&str]) -> Finished {
    let address = secured.broker.address_of("SASL_PLAINTEXT");
    let common = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER"];
    let options = common.iter().chain(settings).flat_map(|setting| ["-X", setting]);
    klamm(&Vec::from_iter(["topic", "list", "-b", &address].into_iter().chain(options)))
}

/// Starts an identity provider for the client `app` with the secret `sesame`. Returns its address, and the bodies of requests.
fn provider(token: impl Fn() -> String + Send + 'static) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("sasl.oauthbearer.token.endpoint.url=http://{}/token", listener.local_addr().unwrap());
    let (sender, bodies) = mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut reader = BufReader::new(stream.unwrap());
            let head: Vec<_> =
                reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let length =
                head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
            let mut body = String::new();
            reader.by_ref().take(length.unwrap_or(0)).read_to_string(&mut body).unwrap();
            // The second one is `a%3Ab:s+%2B*%7E%C3%B6`.
            let logins = ["Basic YXBwOnNlc2FtZQ==", "Basic YSUzQWI6cyslMkIqJTdFJUMzJUI2"];
            let (status, text) = match head.iter().any(|line| logins.iter().any(|login| line.ends_with(login))) {
                true => (200, serde_json::json!({ "access_token": token(), "token_type": "Bearer" }).to_string()),
                false => (401, r#"{"error":"invalid_client","error_description":"barley is\nwrong"}"#.into()),
            };
            if sender.send(body).is_err() {
                return;
            }
            let response =
                format!("HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{text}", text.len());
            _ = reader.get_mut().write_all(response.as_bytes());
        }
    });
    (url, bodies)
}

#[test]
fn a_command_gets_its_token_from_a_file_a_command_or_a_provider() {
    let secured = Secured::start(NOTHING_MORE);
    let path = secured.file("token").display().to_string();
    list_topics(&secured, &[&format!("sasl.oauthbearer.token.endpoint.url=file://{path}")])
        .expect_success("with a file");
    list_topics(&secured, &[&format!("sasl.oauthbearer.token.command=cat {path}")]).expect_success("with a command");

    let (url, bodies) = provider(move || std::fs::read_to_string(&path).unwrap());
    let module = "sasl.jaas.config=a.OAuthBearerLoginModule required clientId=app clientSecret=sesame scope=\"a b\";";
    list_topics(&secured, &[&url, module]).expect_success("with the settings of Java");
    assert_eq!(Vec::from_iter(bodies.try_iter()), ["grant_type=client_credentials&scope=a+b"]);
    let of_librdkafka = |secret: &str| {
        let secret = format!("sasl.oauthbearer.client.secret={secret}");
        list_topics(&secured, &[&url, "sasl.oauthbearer.method=oidc", "sasl.oauthbearer.client.id=app", &secret])
    };
    of_librdkafka("sesame").expect_success("with the settings of librdkafka");
    let refused = of_librdkafka("barley").errors;
    assert!(
        refused.contains("status 401 (invalid_client: [hidden] is wrong)") && !refused.contains("barley"),
        "{refused}"
    );

    let encoded = |choice: &str| {
        let choice = format!("sasl.oauthbearer.header.urlencode={choice}");
        list_topics(
            &secured,
            &[&url, "sasl.oauthbearer.client.id=a:b", "sasl.oauthbearer.client.secret=s +*~ö", &choice],
        )
    };
    encoded("true").expect_success("with an encoded header");
    assert!(encoded("false").errors.contains("status 401") && encoded("yes").errors.contains("true or false"));

    let foreign = Issuer::new().token("dora", "kafka", 60);
    let refused = list_topics(&secured, &[&format!("sasl.oauthbearer.token.command=echo {foreign}")]).errors;
    assert!(refused.contains("its signature is wrong") && !refused.contains(&foreign), "{refused}");
    assert!(list_topics(&secured, &[]).errors.contains("set sasl.oauthbearer.token.endpoint.url"));
}

#[test]
fn both_sides_name_the_setting_that_a_large_token_exceeds() {
    let secured = Secured::start(NOTHING_MORE);
    let setting = "sasl.server.max.receive.size";
    let refused =
        list_topics(&secured, &[&format!("sasl.oauthbearer.token.command=echo {}", "x".repeat(20_000))]).errors;
    assert!(refused.contains(setting), "{refused}");
    wait_until("the broker names the setting", || secured.broker.log().contains(setting));
}

#[test]
fn brokers_stay_in_their_cluster_and_replicate_with_tokens_that_expire() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("keys.json"), issuer.keys()).unwrap();
    let (url, requests) = provider(move || issuer.token("node", "kafka", 3));
    let settings = [
        "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,INSIDE:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "controller.listener.names=CONTROLLER",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.mechanism.controller.protocol=OAUTHBEARER",
        &format!("sasl.oauthbearer.jwks.endpoint.url=file://{}/keys.json", folder.path().display()),
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.expected.issuer=ours",
        &url,
        "sasl.oauthbearer.client.credentials.client.id=app",
        "sasl.oauthbearer.client.credentials.client.secret=sesame",
    ];
    let cluster = Cluster::separate();
    let _controller = cluster.node(CONTROLLER).set(settings).start();
    let between_brokers = ["inter.broker.listener.name=INSIDE", "sasl.mechanism.inter.broker.protocol=OAUTHBEARER"];
    let [broker, other] =
        [1, 2].map(|id| cluster.node(id).with_listener("INSIDE").set(settings).set(between_brokers).start());
    let brokers = [&broker, &other];
    // Each write needs both replicas.
    let topic = replicated(&brokers, 2);
    write(&brokers, &topic, "with the first tokens");
    let expired_at = Instant::now() + Duration::from_secs(3);
    let (mut created, mut tokens) = (0, 0);
    wait_until("several tokens have expired", || {
        klamm(&["topic", "create", &format!("t{created}"), "-b", broker.address()]).expect_success("topic create");
        (created, tokens) = (created + 1, tokens + requests.try_iter().count());
        tokens > 12 && Instant::now() > expired_at
    });
    write(&brokers, &topic, "with later tokens");
    for log in brokers.map(|broker| broker.log()) {
        assert!(!log.contains("SASL_AUTH") && !log.contains("sesame"), "{log}");
    }
}
