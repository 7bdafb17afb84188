//! What viewers learn about topics that do not exist. `interop` has the real clients that misspell one.

use crate::console::permissions::{allow, start_secured};
use crate::support::group_member::GroupMember;
use crate::support::raw::Client;
use crate::support::requests::{text, topic_name};
use kafka_protocol::messages::GroupId;

#[test]
fn a_viewer_gets_only_the_unknown_and_similar_topics_that_their_acls_allow() {
    let (broker, operator) = start_secured("acls = true");
    let member = GroupMember::new("m", &GroupId(text("open")), &[topic_name("closd")]);
    assert_eq!(Client::connect(broker.address()).call(&member.heartbeat(), 1).error_code, 0);
    allow(&operator, "ada", "Describe", "Group", "");
    allow(&operator, "bob", "Describe", "Group", "");
    operator
        .change("/acls", "principal=ada&permission=Allow&operation=Describe&type=Topic&pattern=Literal&resource=closd");
    let named = [":sesame", "ada:ada-secret", "bob:bob-secret"].map(|login| {
        let page = operator.log_in(login).json("/group?id=open").to_string();
        ["closd", "closed"].map(|topic| page.contains(topic))
    });
    assert_eq!(named, [[true, true], [true, false], [false, false]]);
}
