//! Profiles for several clusters.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use serde_json::json;

#[test]
fn profiles_select_clusters() {
    let (first, second) = (Broker::start_ours(&[]), Broker::start_ours(&[]));
    let shell = Shell::new("");
    shell.output(&format!(
        "klamm profile set default -b {}; klamm profile set prod -b {}",
        first.address(),
        second.address()
    ));
    shell.output("klamm topic create of-default; klamm --profile prod topic create of-prod");
    let topic =
        |before: &str, options: &str| shell.json(&format!("{before} klamm topics {options}"))[0]["topic"].clone();
    assert_eq!((topic("", ""), topic("KLAMM_PROFILE=prod", "")), (json!("of-default"), json!("of-prod")));
    assert_eq!(topic(&format!("KLAMM_BROKERS={}", first.address()), "--profile prod"), "of-prod");
    shell.output("klamm profile use prod");
    assert_eq!((topic("", ""), topic("", "--profile default")), (json!("of-prod"), json!("of-default")));
    assert_eq!(
        shell.json("klamm profiles")[1],
        json!({"profile": "prod", "brokers": second.address(), "current": true})
    );
    assert_eq!(
        shell.output("klamm __complete 'klamm --profile p'; klamm __complete 'klamm consume '"),
        "prod\nof-prod\n"
    );
    let shown = shell.on_terminal("klamm topics");
    assert!(shown.starts_with("klamm: profile prod ("), "{shown}");
    shell.output("klamm profile rm prod -y");
    assert_eq!(topic("", ""), "of-default");
    shell.fails("klamm --profile prod topics", 2, "there is no profile 'prod', only default");
    shell.fails("klamm profile set ../prod client.id=a", 2, "invalid profile");
}

#[test]
fn a_profile_keeps_its_comments_and_hides_its_passwords() {
    let shell = Shell::new("127.0.0.1:1");
    let file = ".config/klamm/profiles/a.properties";
    shell.output("mkdir -p .config/klamm/profiles");
    shell.write(file, "\u{feff}# mine\r\nclient.id = one \\\r\n  two\r\nacks=1\r\nlinger.ms=5");
    shell.output(r"echo 'ses\ame' | klamm profile set a client.id=three acks= request.timeout.ms=5s sasl.password");
    let expected = "# mine\nlinger.ms=5\nclient.id=three\nrequest.timeout.ms=5000\nsasl.password=ses\\\\ame\n600\n";
    assert_eq!(shell.output(&format!("cat {file}; stat -c %a {file}")), expected);
    shell.output(
        "klamm profile set a schema.registry.url=http://ada:sesame@127.0.0.1:1 'sasl.username=${env:NOT_SET_YET}'",
    );
    let shown = shell.output("klamm profile show a");
    assert!(shown.contains("three") && shown.contains("NOT_SET_YET") && !shown.contains("ses"), "{shown}");
    shell.fails("klamm profile set a sasl.usrname=b", 2, "did you mean 'sasl.username'?");
    shell.fails("klamm profile set a security.protocol=tls", 2, "expected plaintext");
}

#[test]
fn a_profile_keeps_its_protocol_and_expands_the_home_directory() {
    let shell = Shell::new("127.0.0.1:1");
    let after = |words: &str| shell.output(&format!("klamm profile set p {words}; cat .config/klamm/profiles/p.*"));
    after("-b SASL_SSL://127.0.0.1:1");
    assert_eq!(after("-b 127.0.0.1:2"), "security.protocol=SASL_SSL\nbootstrap.servers=127.0.0.1:2\n");
    assert!(after("-b SSL://127.0.0.1:1").starts_with("security.protocol=SSL\n"));
    assert!(!after("-b SSL://127.0.0.1:1 -X security.protocol=sasl_ssl").contains("protocol=SSL"));
    assert!(after("'ssl.ca.location=~/ca.pem'").ends_with(&format!("={}/ca.pem\n", shell.home.path().display())));
    assert!(shell.run("klamm profile use p").errors.contains("KLAMM_BROKERS overrides bootstrap.servers"));
}

#[test]
fn a_password_on_standard_input_is_text() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.write("marked", "\u{feff}sesame\r\n");
    let stored = shell.output("klamm profile set p sasl.password < marked; cat .config/klamm/profiles/p.*");
    assert_eq!(stored, "sasl.password=sesame\n");
    shell.output(r"printf '\xff\xfea\0\r\0\n\0' | klamm profile set p sasl.password");
    assert_eq!(shell.output("cat .config/klamm/profiles/p.*"), "sasl.password=a\n");
    shell.output("(echo first; cat marked) | klamm profile set q sasl.password ssl.key.password");
    let stored = shell.output("sort .config/klamm/profiles/q.*");
    assert_eq!(stored, "sasl.password=first\nssl.key.password=sesame\n");
    for command in ["klamm profile set p sasl.password", "klamm user set ada"] {
        shell.fails(&format!("{command} < /dev/null"), 2, "the password is empty");
        shell.fails(&format!(r"printf '\xef\xbb\xbf\n' | {command}"), 2, "the password is empty");
        shell.fails(&format!(r"printf '\xff\xfea\0b' | {command}"), 1, "UTF-16");
        shell.fails(&format!(r"printf 'a\0b\0' | {command}"), 1, "UTF-16");
    }
}
