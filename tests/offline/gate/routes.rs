//! Lists a request for every HTTP route. The tests here fail if the source code has a route that the list lacks.

use Kind::{Change, Filtered, ForTests, Grant, Guarded, Public, Record};
use regex::Regex;
use std::collections::BTreeSet;
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Needs no login.
    Public,
    /// Answers every visitor, with what they may see.
    Filtered,
    /// Needs an ACL.
    Guarded,
    /// The same, and shows the record.
    Record,
    Change,
    /// Changes ACLs, users or quotas.
    Grant,
    /// Resets a temporary broker, or injects faults.
    ForTests,
}

/// A route as the source code has it, and a request as `METHOD PATH [BODY]`. No request destroys what another one needs.
pub type Route = (&'static str, &'static str, Kind);

/// Replaces `SCHEMA` in bodies.
pub const SCHEMA: &str = r#"{"type":"record","name":"Salary","fields":[]}"#;

pub const CONSOLE: &[Route] = &[
    ("/metrics", "GET /metrics", Public),
    ("/livez", "GET /livez", Public),
    ("/readyz", "GET /readyz", Public),
    ("/healthz", "GET /healthz", Public),
    ("/api/v1/dev/reset", "POST /api/v1/dev/reset", ForTests),
    ("/api/v1/dev/fail-next", "POST /api/v1/dev/fail-next", ForTests),
    ("/api/v1/dev/fail-next", "DELETE /api/v1/dev/fail-next", ForTests),
    ("/style.css", "GET /style.css", Public),
    ("/console.js", "GET /console.js", Public),
    ("/icon.svg", "GET /icon.svg", Public),
    ("/", "GET /", Filtered),
    ("/search", "GET /search?q=a", Filtered),
    ("/stop", "POST /stop", Filtered),
    ("/topics", "GET /topics", Filtered),
    ("/topics", "POST /topics name=salaries", Change),
    ("/topics/{topic}", "GET /topics/salaries", Guarded),
    ("/topics/{topic}/settings", "GET /topics/salaries/settings", Guarded),
    ("/topics/{topic}/change", "POST /topics/salaries/change what=set&name=retention.ms&value=9d", Change),
    ("/topics/{topic}/messages", "GET /topics/salaries/messages", Record),
    ("/topics/{topic}/download", "GET /topics/salaries/download?format=jsonl", Record),
    ("/topics/{topic}/{partition}/{offset}", "GET /topics/salaries/0/0", Record),
    ("/topics/{topic}/{partition}/{offset}/value", "GET /topics/salaries/0/0/value", Record),
    ("/topics/{topic}/send", "GET /topics/salaries/send", Guarded),
    ("/topics/{topic}/send", "POST /topics/salaries/send value=v", Change),
    ("/topics/{topic}/copy", "GET /topics/salaries/copy", Guarded),
    ("/topics/{topic}/copy", "POST /topics/salaries/copy to=salaries&most=1", Change),
    ("/topics/{topic}/redrive", "GET /topics/salaries/redrive", Guarded),
    ("/topics/{topic}/redrive", "POST /topics/salaries/redrive until=1", Change),
    ("/groups", "GET /groups", Filtered),
    ("/group", "GET /group?id=payroll", Guarded),
    ("/group/reset", "GET /group/reset?id=payroll&to=latest", Guarded),
    ("/group/reset", "POST /group/reset id=payroll&plan=salaries,0,0", Change),
    ("/group/settings", "GET /group/settings?id=payroll", Guarded),
    ("/group/settings", "POST /group/settings?id=payroll name=consumer.session.timeout.ms&value=50000", Change),
    ("/group/delete", "POST /group/delete id=missing&name=missing", Change),
    ("/transactions", "GET /transactions", Filtered),
    ("/transactions/abort", "POST /transactions/abort id=missing&started=1", Change),
    ("/schemas", "GET /schemas", Filtered),
    ("/clients", "GET /clients", Guarded),
    ("/client", "GET /client", Guarded),
    ("/cluster", "GET /cluster", Guarded),
    ("/capacity", "GET /capacity", Guarded),
    ("/bucket", "GET /bucket", Guarded),
    ("/mirrors", "GET /mirrors", Guarded),
    ("/events", "GET /events", Guarded),
    ("/settings", "GET /settings", Guarded),
    ("/acls", "GET /acls", Guarded),
    ("/acls", "POST /acls", Grant),
    ("/acls/delete", "POST /acls/delete", Grant),
    ("/users", "GET /users", Guarded),
    ("/users", "POST /users user=eve&password=mine", Grant),
    ("/users/delete", "POST /users/delete user=eve", Grant),
    ("/quotas", "GET /quotas", Guarded),
    ("/quotas", "POST /quotas user=eve&quota=request_percentage&value=900", Grant),
];

pub const REGISTRY: &[Route] = &[
    ("", "GET /", Filtered),
    ("", "POST /", Filtered),
    ("contexts", "GET /contexts", Filtered),
    ("schemas", "GET /schemas", Filtered),
    ("schemas/types", "GET /schemas/types", Filtered),
    ("schemas/ids/id", "GET /schemas/ids/1", Guarded),
    ("schemas/ids/id/schema", "GET /schemas/ids/1/schema", Guarded),
    ("schemas/ids/id/subjects", "GET /schemas/ids/1/subjects", Guarded),
    ("schemas/ids/id/versions", "GET /schemas/ids/1/versions", Guarded),
    ("schemas/ids/id/skip", "POST /schemas/ids/2000000000/skip", Change),
    ("schemas/guids/guid", "GET /schemas/guids/00000000-0000-0000-0000-000000000000", Filtered),
    ("subjects", "GET /subjects", Filtered),
    ("subjects/name/metadata", "GET /subjects/salaries-value/metadata", Guarded),
    ("subjects/name/versions", "GET /subjects/salaries-value/versions", Guarded),
    ("subjects/name/versions/number", "GET /subjects/salaries-value/versions/1", Guarded),
    ("subjects/name/versions/number/schema", "GET /subjects/salaries-value/versions/1/schema", Guarded),
    ("subjects/name/versions/number/referencedby", "GET /subjects/salaries-value/versions/1/referencedby", Guarded),
    ("subjects/name", r#"POST /subjects/salaries-value {"schema":SCHEMA}"#, Guarded),
    ("subjects/name/versions", r#"POST /subjects/salaries-value/versions {"schema":SCHEMA}"#, Change),
    (
        "compatibility/subjects/name/versions/number@..",
        r#"POST /compatibility/subjects/salaries-value/versions/1 {"schema":SCHEMA}"#,
        Guarded,
    ),
    ("subjects/name", "DELETE /subjects/missing", Change),
    ("subjects/name/versions/number", "DELETE /subjects/salaries-value/versions/9", Change),
    (SETTINGS, "GET /config/salaries-value", Guarded),
    (SETTINGS, r#"PUT /config {"compatibility":"FULL"}"#, Change),
    (SETTINGS, "DELETE /mode/salaries-value", Change),
];

const SETTINGS: &str = "kind@(config|mode)/name@..";

#[test]
fn every_route_of_the_console_has_a_request() {
    let code = source(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/http"));
    let mut found = BTreeSet::new();
    let routes = Vec::from_iter(Regex::new(r#"\.route\("([^"]+)", (.*)"#).unwrap().captures_iter(&code));
    let methods = Regex::new(r"\b(?:named_)?(page|get|post|put|patch|delete|any)\(").unwrap();
    for route in &routes {
        let named = Vec::from_iter(methods.captures_iter(&route[2]).map(|name| name[1].replace("page", "get")));
        assert!(!named.is_empty(), "{} has no method", &route[0]);
        found.extend(named.into_iter().map(|method| (method.to_uppercase(), route[1].to_owned())));
    }
    assert_eq!(code.matches(".route(").count(), routes.len() + 1, "only the files of pages have no path of their own");
    let files = Regex::new(r#"\("(/[^"]+)", "[^"]+", include_str!"#).unwrap();
    found.extend(files.captures_iter(&code).map(|file| ("GET".to_owned(), file[1].to_owned())));
    assert_eq!(found, listed(CONSOLE));
}

#[test]
fn every_route_of_the_registry_has_a_request() {
    let code = include_str!("../../../src/registry/api/mod.rs");
    let arms =
        code.split("match (self.request.method, route) {").nth(1).unwrap().split("Error::NoRoute").next().unwrap();
    let mut found = BTreeSet::new();
    for arm in Regex::new(r"(?m)^ {12}\((.*?), \[(.*)\]\) (if|=>)").unwrap().captures_iter(arms) {
        let methods = arm[1].replace('_', "GET|PUT|DELETE").replace(['"', ' '], "");
        let path = arm[2].replace(['"', ' '], "").replace(',', "/");
        found.extend(methods.split('|').map(|method| (method.to_owned(), path.clone())));
    }
    assert_eq!(found, listed(REGISTRY));
}

/// The method and the route of each request.
fn listed(routes: &[Route]) -> BTreeSet<(String, String)> {
    routes.iter().map(|(route, request, _)| (request.split(' ').next().unwrap().into(), (*route).into())).collect()
}

/// All Rust code in a directory.
fn source(path: &Path) -> String {
    if path.is_dir() {
        return path.read_dir().unwrap().map(|entry| source(&entry.unwrap().path())).collect();
    }
    if path.extension().is_some_and(|kind| kind == "rs") {
        std::fs::read_to_string(path).unwrap()
    } else {
        String::new()
    }
}
