//! The logins of the console and of the Kafka listeners, and their rights. A real client uses tokens and certificates in `interop`.

use super::{labelled, start};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::secured::Secured;
use serde_json::json;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A broker with ACLs and these keys under `[admin]`, and a shell of its super user `alice`.
fn secured(admin: &str) -> (Secured, BuiltIn, Shell) {
    let registry = BuiltIn::reserve();
    let kafka = format!("authorizer.class.name = '{AUTHORIZER}'\nsuper.users = 'User:alice'");
    let secured = Secured::start(&format!("{kafka}\n{}\n[admin]\n{admin}", registry.section()));
    let shell = secured.shell_of_alice();
    (secured, registry, shell)
}

#[test]
fn the_logins_of_the_console_and_the_acls_of_topics_apply() {
    let acls = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let (broker, registry, shell) = start(
        Node::new(1).with_console().set(acls).env("KLAMM_ADMIN_PASSWORD", "sesame").env("KLAMM_ADMIN_ACLS", "true"),
    );
    shell.output("echo secret | klamm user set ann; klamm acl create --user ann --topic orders --operation write");
    assert_eq!(
        [&registry, &registry.log_in("ann:wrong")].map(|one| one.get("/subjects")["error_code"].take()),
        [401, 401]
    );
    let ann = registry.log_in("ann:secret");
    assert_eq!(ann.register("orders-value", labelled(1))["id"], 1);
    assert_eq!(ann.send("DELETE", "/subjects/orders-value", "")["error_code"], 40301);
    shell.fails("klamm schema show orders-value", 1, "Describe on the topic orders");
    ann.register("orders-key", r#"{"type": "enum", "name": "E", "symbols": ["HIDDEN"]}"#);
    shell.write("record", [0, 0, 0, 0, 2, 0]);
    shell.output("echo secret | klamm user set bob; klamm produce open record");
    let is_decoded = |login| Console::of(&broker).log_in(login).get("/topics/open/0/0").1.contains("HIDDEN");
    assert_eq!(["ann:secret", "bob:secret"].map(is_decoded), [true, false]);
    assert_eq!(registry.log_in("any:sesame").get("/subjects"), json!(["orders-key", "orders-value"]));
}

#[test]
fn the_logins_of_a_console_make_changes_only_with_write_or_with_acls() {
    for may_write in [false, true] {
        let (_secured, registry, shell) =
            secured(&format!("password = 'sesame'\nusers = 'ann,alice'\nwrite = {may_write}"));
        shell.output("echo secret | klamm user set ann");
        for (login, may_change) in [("any:sesame", may_write), ("ann:secret", may_write), ("alice:alice-secret", true)]
        {
            let user = registry.log_in(login);
            assert!(registry.log_in("alice:alice-secret").register("s", labelled(login))["id"].is_number());
            assert_eq!(user.register("s", labelled(0))["id"].is_number(), may_change, "{login}");
            assert_eq!(user.get("/subjects"), json!(["s"]));
            for (method, path, body) in [
                ("PUT", "/config", r#"{"compatibility": "NONE"}"#),
                ("PUT", "/mode/s", r#"{"mode": "READWRITE"}"#),
                ("DELETE", "/subjects/s", ""),
            ] {
                let response = user.send(method, path, body);
                let code = response["error_code"].as_u64();
                assert_eq!(code, (!may_change).then_some(40301), "{login} {path}: {response}");
            }
        }
        assert_eq!(registry.log_in("carol:carol-secret").get("/subjects"), json!([]));
        assert_eq!(registry.get("/subjects")["error_code"], 401);
    }
}

#[test]
fn the_command_in_a_refusal_grants_just_what_a_kafka_user_lacks() {
    let (secured, registry, shell) = secured("");
    let token = std::fs::read_to_string(secured.file("token")).unwrap();
    let bearer = |token: &str| registry.with_header("Authorization", &format!("Bearer {token}"));
    for (user, subject) in
        [(registry.log_in("carol:carol-secret"), "it's%20$(a)%2Fb.proto"), (bearer(&token), "-shop.Order")]
    {
        let refusal = user.register(subject, labelled(1));
        shell.output(refusal["message"].as_str().unwrap().split('`').nth(1).unwrap());
        assert_eq!(user.register(subject, labelled(1))["id"], 1);
        assert_eq!(user.get("/subjects").as_array().unwrap().len(), 1);
        for dangerous in ["*", "_schemas", "_schemas-value"] {
            let refusal = user.register(dangerous, labelled(1));
            assert!(refusal["error_code"] == 40301 && !refusal.to_string().contains("klamm acl"), "{refusal}");
        }
    }
    assert_eq!(registry.register("shop.Order", labelled(1))["error_code"], 40301);
    for wrong in [registry.log_in("carol:wrong"), registry.log_in("alice:wrong"), bearer(&token[..token.len() - 4])] {
        assert_eq!(wrong.get("/subjects")["error_code"], 401);
    }
    assert!(secured.broker.log().contains("login at the schema registry failed"));
}

#[test]
fn without_kafka_logins_the_password_of_a_read_only_console_registers_but_does_not_delete() {
    let (_broker, registry, _) = start(Node::new(1).env("KLAMM_ADMIN_PASSWORD", "sesame"));
    let serializer = registry.log_in("any:sesame");
    assert_eq!(serializer.register("s", labelled(1))["id"], 1);
    assert_eq!(serializer.send("DELETE", "/subjects/s", "")["error_code"], 40301);
}

#[test]
fn a_registry_without_any_login_ignores_credentials() {
    let (_broker, registry, _) = start(Node::new(1));
    for client in [registry.log_in("any:thing"), registry.with_header("Authorization", "Bearer x")] {
        assert_eq!(client.register("s", labelled(1))["id"], 1);
        assert!(client.send("DELETE", "/subjects/s", "").is_array());
    }
}
