//! A client certificate is a login at the console, as at a Kafka listener.

use crate::console::permissions::AUTHORIZER;
use crate::support::broker::LOCAL_CONSOLE;
use crate::support::secured::Secured;
use std::sync::Arc;
use ureq::Agent;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

#[test]
fn a_certificate_that_a_listener_trusts_logs_in_with_the_acls_of_its_principal() {
    let more = format!("{AUTHORIZER}\nsuper.users = 'User:alice'\n[admin]\ntls = true");
    let secured = Secured::listening(&["SASL_SSL", "SSL"], LOCAL_CONSOLE, &more);
    secured.shell_of_alice_at("SASL_SSL").output(
        "klamm topic create open; klamm topic create closed; klamm acl create --user DUKE --operation read --topic open",
    );
    let statuses = |file: Option<&str>| {
        let read = |name| std::fs::read(secured.file(name)).unwrap();
        let own = file.map(read).map(|pem| {
            ClientCert::new_with_certs(&[Certificate::from_pem(&pem).unwrap()], PrivateKey::from_pem(&pem).unwrap())
        });
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::new_with_certs(&[Certificate::from_pem(&read("authority.pem")).unwrap()]))
            .client_cert(own)
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let agent: Agent =
            Agent::config_builder().proxy(None).http_status_as_error(false).tls_config(tls.build()).build().into();
        let url = |topic| format!("https://{}/topics/{topic}/messages", secured.broker.console());
        ["open", "closed"].map(|topic| agent.get(url(topic)).call().unwrap().status().as_u16())
    };
    assert_eq!(statuses(Some("client.pem")), [200, 403]);
    for refused in [None, Some("foreign.pem"), Some("expired.pem")] {
        assert_eq!(statuses(refused), [401, 401], "{refused:?}");
    }
}
