//! Tests access to the console and the registry. Each kind of visitor requests every route, for each setup of listeners and `[admin]`.

mod certificates;
mod revoked;
mod routes;

use crate::console::permissions::AUTHORIZER;
use crate::support::broker::LOCAL_CONSOLE;
use crate::support::built_in_registry::BuiltIn;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::secured::Secured;
use Access::{Closed, Full, Looks, Operator, Refused, Stranger};
use routes::{CONSOLE, Kind, REGISTRY, Route, SCHEMA};

/// What a visitor is at a door.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    /// No login helps.
    Closed,
    /// Is asked to log in.
    Refused,
    /// A principal without any ACL.
    Stranger,
    /// A principal with all rights.
    Full,
    /// Needs no ACLs, except to change ACLs, users and quotas.
    Operator,
    /// An operator who changes nothing.
    Looks,
}

/// The visitors, in the order of a [`Row`]'s columns. `alice` is a super user, `carol` uses PLAIN, and only `olga` is ever in `users`.
const VISITORS: [&str; 7] =
    ["no login", "alice:wrong", "any:sesame", "olga:olga-secret", "alice:alice-secret", "carol:carol-secret", "token"];

struct Row {
    listeners: &'static [&'static str],
    has_acls: bool,
    /// The console's address.
    address: &'static str,
    /// Lines under `[admin]`.
    admin: &'static str,
    console: [Access; 7],
    registry: [Access; 7],
}

const ALL_ADDRESSES: &str = "0.0.0.0:0";
const KAFKA_USERS: [Access; 7] = [Refused, Refused, Refused, Stranger, Full, Stranger, Stranger];
const WITH_OPERATORS: [Access; 7] = [Refused, Refused, Operator, Operator, Full, Stranger, Stranger];
const WITH_ANONYMOUS: [Access; 7] = [Stranger, Refused, Refused, Stranger, Full, Stranger, Stranger];
const DEFAULTS: Row = Row {
    listeners: &["SASL_PLAINTEXT"],
    has_acls: true,
    address: LOCAL_CONSOLE,
    admin: "write = true",
    console: KAFKA_USERS,
    registry: KAFKA_USERS,
};

#[test]
fn without_logins_and_acls_everybody_on_this_machine_has_all_rights() {
    Row { listeners: &["PLAINTEXT"], has_acls: false, console: [Operator; 7], registry: [Full; 7], ..DEFAULTS }.check();
}

#[test]
fn beside_an_open_listener_a_visitor_is_anonymous_and_has_its_acls() {
    let listeners = &["SASL_PLAINTEXT", "PLAINTEXT"];
    Row { listeners, console: WITH_ANONYMOUS, registry: WITH_ANONYMOUS, ..DEFAULTS }.check();
}

#[test]
fn where_clients_must_log_in_visitors_must_too() {
    DEFAULTS.check();
}

#[test]
fn logins_are_needed_without_an_authorizer_too() {
    let users = [Refused, Refused, Refused, Full, Full, Full, Full];
    Row { has_acls: false, console: users, registry: users, ..DEFAULTS }.check();
}

#[test]
fn a_console_for_other_machines_is_closed_until_it_has_a_setting() {
    Row { address: ALL_ADDRESSES, console: [Closed; 7], ..DEFAULTS }.check();
}

#[test]
fn password_and_users_admit_only_operators_to_the_console() {
    let admin = "write = true\npassword = 'sesame'\nusers = 'olga'";
    let console = [Refused, Refused, Operator, Operator, Refused, Refused, Refused];
    Row { admin, console, registry: WITH_OPERATORS, ..DEFAULTS }.check();
}

#[test]
fn without_write_the_logins_of_the_console_change_nothing() {
    let console = [Refused, Refused, Looks, Looks, Refused, Refused, Refused];
    let registry = [Refused, Refused, Looks, Looks, Full, Stranger, Stranger];
    Row { admin: "password = 'sesame'\nusers = 'olga'", console, registry, ..DEFAULTS }.check();
}

#[test]
fn acls_admits_all_kafka_logins_and_tls_false_takes_them_over_http() {
    let admin = "write = true\npassword = 'sesame'\nusers = 'olga'\nacls = true\ntls = false";
    Row {
        listeners: &["SASL_SSL"],
        address: ALL_ADDRESSES,
        admin,
        console: WITH_OPERATORS,
        registry: WITH_OPERATORS,
        ..DEFAULTS
    }
    .check();
}

#[test]
fn open_needs_no_login() {
    let admin = "write = true\nopen = true";
    Row { address: ALL_ADDRESSES, admin, console: [Operator; 7], registry: WITH_ANONYMOUS, ..DEFAULTS }.check();
}

#[test]
fn an_anonymous_visitor_is_told_what_is_hidden_and_can_log_in() {
    let scene = Scene::new(&Row { listeners: &["SASL_PLAINTEXT", "PLAINTEXT"], ..DEFAULTS });
    let [[anonymous, _], [alice, _]] = ["no login", "alice:alice-secret"].map(|visitor| scene.doors(visitor));
    let (_, page) = anonymous.get("/");
    assert!(page.contains("./?login") && page.contains("health is hidden"), "{page}");
    assert!(!page.contains("Nothing needs attention") && !anonymous.get("/topics").1.contains("no topics yet"));
    assert_eq!([anonymous.get("/?login").0, alice.get("/?login").0], [401, 200]);
}

/// A broker with the topic `salaries`, its subject, and the group `payroll`.
struct Scene {
    secured: Secured,
    registry: BuiltIn,
    /// It has all rights.
    shell: Shell,
}

impl Scene {
    fn new(row: &Row) -> Scene {
        let registry = BuiltIn::reserve();
        let acls = if row.has_acls { AUTHORIZER } else { "" };
        let text = format!(
            "{acls}\nsuper.users = 'User:alice'\noffsets.topic.num.partitions = 1\n{}\n[admin]\n{}",
            registry.section(),
            row.admin
        );
        let secured = Secured::listening(row.listeners, row.address, &text);
        let shell = secured.shell_of_alice_at(row.listeners[0]);
        shell.write("salary.avsc", SCHEMA);
        shell.output(
            "klamm topic create salaries -p 1; echo 'ada earns 100' | klamm produce salaries
             klamm group seek payroll -t salaries --to 0 -y; echo olga-secret | klamm user set olga
             klamm schema register salaries-value salary.avsc",
        );
        Scene { secured, registry, shell }
    }

    fn doors(&self, visitor: &str) -> [Console; 2] {
        let doors = [Console::of(&self.secured.broker), Console::at(self.registry.url.trim_start_matches("http://"))];
        doors.map(|door| match visitor {
            "no login" => door,
            "token" => door.with_token(&std::fs::read_to_string(self.secured.file("token")).unwrap()),
            login => door.log_in(login),
        })
    }
}

impl Row {
    fn check(&self) {
        let scene = Scene::new(self);
        let mut faults = Vec::new();
        for (column, visitor) in VISITORS.into_iter().enumerate() {
            let [console, registry] = scene.doors(visitor);
            let of_console = self.faults(&console, self.console[column], CONSOLE);
            let of_registry = self.faults(&registry, self.registry[column], REGISTRY);
            faults.extend(of_console.into_iter().chain(of_registry).map(|fault| format!("{visitor}: {fault}")));
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
        assert!(scene.shell.output("klamm consume salaries -e").starts_with("ada earns 100"));
    }

    /// The responses that give a visitor more or less than `access`.
    fn faults(&self, door: &Console, access: Access, routes: &[Route]) -> Vec<String> {
        let has_forms = routes == CONSOLE && self.may_write() && !matches!(access, Closed | Refused);
        let token = if has_forms { format!("&token={}", door.token()) } else { String::new() };
        let fault = |&(_, request, kind): &Route| {
            let mut parts = request.splitn(3, ' ');
            let (method, path) = (parts.next().unwrap(), parts.next().unwrap());
            let body = parts.next().unwrap_or_default().replace("SCHEMA", &serde_json::json!(SCHEMA).to_string());
            let (status, text) = door.send(method, path, "application/json", &(body + &token));
            let is_right = match self.refusal(access, kind) {
                Some(expected) => status == expected,
                None if kind == Kind::Record => status == 200 && text.contains("ada earns"),
                None => matches!(status, 200..=400 | 404..=422),
            };
            let is_secret = |word| text.contains(word) && !request.contains(word);
            let leaks = matches!(access, Closed | Refused | Stranger)
                && kind != Kind::Public
                && ["ada earns", "Salary", "salaries", "payroll"].into_iter().any(is_secret);
            (!is_right || leaks).then(|| format!("{access:?}: {request}: {status} {text:.300}"))
        };
        if access != Refused {
            return routes.iter().filter_map(fault).collect();
        }
        // Each failed login is delayed.
        std::thread::scope(|scope| {
            let requests = Vec::from_iter(routes.iter().map(|route| scope.spawn(|| fault(route))));
            requests.into_iter().filter_map(|request| request.join().unwrap()).collect()
        })
    }

    /// The status with which a route refuses a visitor.
    fn refusal(&self, access: Access, kind: Kind) -> Option<u16> {
        let is_allowed = match (access, kind) {
            (_, Kind::Public) => true,
            (Closed, _) => false,
            (Refused, _) => return Some(401),
            (_, Kind::Filtered) => true,
            (Stranger, _) => false,
            (_, Kind::Guarded | Kind::Record) => true,
            (Full, Kind::ForTests) => false,
            (Operator | Looks, Kind::ForTests) => true,
            (Looks, Kind::Change | Kind::Grant) => false,
            (Operator, Kind::Grant) => !self.has_acls,
            (Full | Operator, Kind::Change | Kind::Grant) => true,
        };
        (!is_allowed).then_some(403)
    }

    fn may_write(&self) -> bool {
        self.admin.contains("write = true")
    }
}
