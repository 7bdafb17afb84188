//! A mirror logs in at its source in each way that the client supports.

use super::pair::{start_with_file, wait_for_output};
use crate::support::cluster::Node;
use crate::support::programs::shell::Shell;
use crate::support::secured::{NOTHING_MORE, Secured};

#[test]
fn each_login_works_from_a_client_file() {
    let source = Secured::start(NOTHING_MORE);
    let there = Shell::new(&source.broker.address_of("PLAINTEXT"));
    let folder = source.folder().display();
    let password =
        |mechanism, user| format!("sasl.mechanism={mechanism}\nsasl.username={user}\nsasl.password={user}-secret");
    let token = format!("sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://{folder}/token");
    let logins = [
        ("plain", "SASL_SSL", password("PLAIN", "carol")),
        ("scram256", "SASL_PLAINTEXT", password("SCRAM-SHA-256", "alice")),
        ("scram512", "SASL_SSL", password("SCRAM-SHA-512", "alice")),
        ("token", "SASL_SSL", token),
        ("certificate", "SSL", format!("ssl.keystore.location={folder}/client.pem")),
    ];
    // Each login has a mirror and a topic of its name.
    let sections = logins.each_ref().map(|(name, protocol, login)| {
        there.output(&format!("klamm topic create {name} -p 1; echo {name} | klamm produce {name}"));
        let file = format!("{folder}/{name}.properties");
        let settings = format!("security.protocol={protocol}\nssl.ca.location={folder}/authority.pem\n{login}\n");
        std::fs::write(&file, settings).unwrap();
        let address = source.broker.address_of(protocol);
        format!("[mirror.{name}]\nbrokers = '{address}'\ntopics = '{name}'\nclient_file = '{file}'\n")
    });
    let target = start_with_file(Node::new(1), &sections.concat());
    let here = Shell::new(target.address());
    for (name, ..) in logins {
        wait_for_output(&here, &format!("klamm consume {name} --exit"), name);
    }
}
