//! Users, ACLs and logins.

use super::{agreed, question};
use crate::console::permissions::{allow, start_secured};
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use serde_json::json;

#[test]
fn nobody_deletes_the_user_as_whom_they_are_logged_in() {
    let (_broker, operator) = start_secured("acls = true");
    allow(&operator, "ada", "Alter", "Cluster", "");
    let ada = operator.log_in("ada:ada-secret");
    let (status, error) = ada.post("/users/delete", "user=ada");
    assert!(status == 409 && error.contains("Log in as another one"), "{status}: {error}");
    ada.change("/users/delete", "user=bob");
    assert_eq!(each(&ada.json("/users")["users"], "name"), json!(["ada", "olga"]));
}

#[test]
fn adding_a_name_that_exists_asks_before_it_replaces_the_password() {
    let (_broker, operator) = start_secured("acls = true");
    let can_log_in = |login| operator.log_in(login).get("/").0 == 200;
    let asked = question(&operator, "/users", "user=ada&password=new");
    assert!(asked.contains("User ada exists already") && can_log_in("ada:ada-secret"), "{asked}");
    // The answer covers only the name that it was given for.
    question(&operator, "/users", &agreed("user=bob&password=new", &asked));
    operator.change("/users", &agreed("user=ada&password=new", &asked));
    assert_eq!(operator.submit(&operator.form("/users", "password bob"), "password=new").0, 303);
    assert!(can_log_in("ada:new") && can_log_in("bob:new"));
}

#[test]
fn the_acls_of_a_deleted_user_are_named_at_the_deletion_and_when_the_name_returns() {
    const REMAIN: &str = "ACLs remain";
    let (broker, operator) = start_secured("");
    allow(&operator, "ada", "Read", "Topic", "");
    assert_eq!(operator.get("/users").1.matches(REMAIN).count(), 1);
    let preview = |user| Shell::new(broker.address()).output(&format!("klamm user delete {user} --dry-run 2>&1"));
    assert!(preview("ada").contains(REMAIN) && !preview("bob").contains(REMAIN));
    operator.change("/users/delete", "user=ada");
    let asked = question(&operator, "/users", "user=ada&password=new");
    assert!(asked.contains("the 1 ACL that User:ada has"), "{asked}");
    operator.change("/users", &agreed("user=ada&password=new", &asked));
}

#[test]
fn the_link_that_logs_out_refuses_only_that_login_and_the_refusal_has_its_style() {
    let (broker, operator) = start_secured("acls = true");
    let ada = operator.log_in("ada:ada-secret");
    for (console, link) in [(&ada, "?logout=ada"), (&operator, "?logout=")] {
        assert!(console.get("/topics").1.contains(&format!(r#"href="./{link}">Log out"#)));
        let response = console.begin(&format!("/{link}"));
        assert!(response.status() == 401 && response.headers().contains_key("WWW-Authenticate"));
    }
    assert_eq!(operator.log_in("bob:bob-secret").get("/?logout=ada").0, 200);
    let stranger = Console::of(&broker);
    assert_eq!([stranger.get("/").0, stranger.get("/style.css").0], [401, 200]);
}

#[test]
fn the_page_after_a_change_says_so_but_neither_its_links_nor_a_foreign_text_do() {
    let (_broker, operator) = start_secured("");
    let (_, next) = operator.submit(&operator.form("/users", "delete ada"), "");
    let page = operator.get(&next).1;
    assert!(page.contains("The user was deleted.") && !page.contains("done="), "{page}");
    assert!(!operator.get("/users?done=Call+me").1.contains("Call"));
}
