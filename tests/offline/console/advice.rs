//! The next step for a client that lacks a permission.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;

#[test]
fn a_permission_that_a_deny_rule_withholds_is_not_offered() {
    let broker = Broker::start_with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let shell = Shell::new(broker.address());
    shell.output(
        "klamm topic create forgotten hidden closed unwritable
         klamm acl create --user other --operation all --topic forgotten
         klamm acl create --user '*' --deny --operation all --topic hid --prefix
         klamm acl create --user ANONYMOUS --deny --operation write --topic closed
         klamm acl create --user ANONYMOUS --operation all --topic unwritable
         klamm acl create --user ANONYMOUS --deny --operation write --topic unwritable",
    );
    let expect_note = |topic: &str, reason: &str, is_offered: bool| {
        shell.fails(&format!("echo x | klamm produce {topic}"), 1, "AUTHORIZATION_FAILED");
        let notes = shell.run("klamm cluster health").errors;
        let about = Vec::from_iter(notes.lines().filter(|line| line.contains(&format!("Access to topic {topic} "))));
        assert!(about.iter().any(|note| note.contains(reason)), "{topic}: {notes}");
        assert!(about.iter().all(|note| note.contains("klamm acl create") == is_offered), "{topic}: {notes}");
    };
    expect_note("forgotten", "it lacks the permission Describe", true);
    expect_note("hidden", "a Deny rule withholds Describe", false);
    expect_note("closed", "it lacks the permission Describe, and a Deny rule withholds Write", false);
    expect_note("unwritable", "a Deny rule withholds Write", false);

    // The advice follows the rules at once, also if the client does not try again.
    shell.output("klamm acl create --user ANONYMOUS --deny --operation all --topic forgotten");
    wait_until("the permission is not offered", || {
        !shell.run("klamm cluster health").errors.contains("topic forgotten")
    });
    expect_note("forgotten", "a Deny rule withholds Describe", false);
}
