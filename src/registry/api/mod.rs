//! The routes of the REST API.

mod contracts;
mod delete;
mod ids;
mod read;
mod register;
mod resolve;
mod rights;
mod settings;

pub use ids::ID_DISTANCE_MIN;
pub use settings::LEVELS;

use crate::Error;
use crate::records::{Record, Setting};
use crate::state::{Place, State, Version};
use crate::subject::Subject;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::cell::OnceCell;
use std::collections::HashSet;

/// A schema needs more room as a JSON string, or in base64.
pub const BODY_BYTES_MAX: usize = 2 << 20;
/// It must fit the default `max.message.bytes`, for other registries too.
const VALUE_BYTES_MAX: usize = 1_000_000;

/// An HTTP request.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub method: &'a str,
    /// The path and the query, percent-encoded.
    pub target: &'a str,
    pub body: &'a str,
    /// Whether its sender has a right on a topic.
    pub allows: &'a dyn Fn(Right, &str) -> bool,
    /// Whether any ACL applies to a topic name.
    pub has_acls: &'a dyn Fn(&str) -> bool,
    /// Whether a topic has records that were written with another registry.
    pub is_foreign: &'a dyn Fn(&str) -> bool,
    /// Whether the contract of a topic uses the subject with this name.
    pub is_contract: &'a dyn Fn(&str) -> bool,
    /// The events after which `_schemas` may lack ids that are in use. New ids skip ahead once for each.
    pub skip_causes: &'a [String],
}

impl<'a> Request<'a> {
    /// A request with all rights, to a registry that has all its ids.
    pub fn new(method: &'a str, target: &'a str, body: &'a str) -> Request<'a> {
        Request {
            method,
            target,
            body,
            allows: &|_, _| true,
            has_acls: &|_| true,
            is_foreign: &|_| false,
            is_contract: &|_| false,
            skip_causes: &[],
        }
    }
}

/// The operation of an ACL that a request needs on the topic of its subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// To read.
    Describe,
    /// To register.
    Write,
    /// To delete or configure, and to add a version to a contract.
    Alter,
}

/// A successful response, which holds once its records are committed.
#[derive(Debug)]
pub struct Decision {
    pub records: Vec<Record>,
    pub body: String,
}

/// A request while it is decided.
struct Call<'a> {
    state: &'a State,
    request: Request<'a>,
    /// That of the base URL.
    context: &'a str,
    query: Vec<(String, String)>,
    readable_references: OnceCell<HashSet<Place>>,
}

impl State {
    /// Decides a request. It can take as long as parsing the versions of a subject.
    ///
    /// # Errors
    /// That of the response.
    pub fn answer(&self, request: Request<'_>) -> Result<Decision, Error> {
        let (path, query) = request.target.split_once('?').unwrap_or((request.target, ""));
        let segments = path.split('/').filter(|one| !one.is_empty()).map(|one| percent_decode_str(one).decode_utf8());
        let segments: Vec<_> = segments.collect::<Result<_, _>>().map_err(|_| Error::InvalidSubject)?;
        let segments = Vec::from_iter(segments.iter().map(|one| &**one));
        let (context, route) = match &segments[..] {
            ["contexts", context, route @ ..] => (context.trim_matches(':').trim_start_matches('.'), route),
            route => ("", route),
        };
        let query = serde_urlencoded::from_str(query).map_err(|error| Error::BadRequest(error.to_string()))?;
        let decision =
            Call { state: self, request, context, query, readable_references: OnceCell::new() }.route(route)?;
        let is_new = request.method != "DELETE";
        if is_new && decision.records.iter().flat_map(|(_, value)| value).any(|value| value.len() > VALUE_BYTES_MAX) {
            return Err(Error::TooLarge(format!(
                "its record exceeds {VALUE_BYTES_MAX} bytes. Split it with references"
            )));
        }
        Ok(decision)
    }
}

impl From<Value> for Decision {
    fn from(body: Value) -> Decision {
        Decision { records: Vec::new(), body: body.to_string() }
    }
}

impl<'a> Call<'a> {
    fn route(&self, route: &[&str]) -> Result<Decision, Error> {
        let readable = |name| self.subject(name, Right::Describe);
        let version = |name, number| {
            self.read(&self.follow_alias(name), |subject| self.version(subject, number, self.flag("deleted")))
        };
        let body = match (self.request.method, route) {
            ("GET" | "POST", []) => json!({}),
            ("GET", ["contexts"]) => self.contexts(),
            ("GET", ["schemas"]) => self.schemas(),
            ("GET", ["schemas", "types"]) => json!(["JSON", "PROTOBUF", "AVRO"]),
            ("GET", ["schemas", "ids", id]) => self.describe_schema(self.with_id(id)?[0])?,
            ("GET", ["schemas", "ids", id, "schema"]) => return self.only_text(self.with_id(id)?[0]),
            ("GET", ["schemas", "ids", id, "subjects"]) => self.subject_names(self.with_id(id)?),
            ("GET", ["schemas", "ids", id, "versions"]) => self.places(self.with_id(id)?),
            ("POST", ["schemas", "ids", id, "skip"]) => return self.skip_ids_after(id),
            ("GET", ["schemas", "guids", guid]) => self.describe_schema(self.with_guid(guid)?)?,
            ("GET", ["subjects"]) => self.subject_names(self.with_prefix()),
            ("GET", ["subjects", name, "metadata"]) => self.describe(self.with_metadata(&readable(name)?)?)?,
            ("GET", ["subjects", name, "versions"]) => self.version_numbers(&readable(name)?)?,
            ("GET", ["subjects", name, "versions", number]) => self.describe(version(name, number)?)?,
            ("GET", ["subjects", name, "versions", number, "schema"]) => return self.only_text(version(name, number)?),
            ("GET", ["subjects", name, "versions", number, "referencedby"]) => {
                self.referrers(self.version(&readable(name)?, number, self.flag("deleted"))?)
            }
            ("POST", ["subjects", name]) => {
                self.describe(self.read(&self.follow_alias(name), |subject| self.look_up(subject))?)?
            }
            ("POST", ["subjects", name, "versions"]) => return self.register(&self.subject(name, Right::Write)?),
            ("POST", ["compatibility", "subjects", name, "versions", number @ ..]) if number.len() <= 1 => {
                self.test_compatibility(&readable(name)?, number.first().copied())?
            }
            ("DELETE", ["subjects", name]) => return self.delete_subject(&self.subject(name, Right::Alter)?),
            ("DELETE", ["subjects", name, "versions", number]) => {
                return self.delete_version(&self.subject(name, Right::Alter)?, number);
            }
            (_, [kind @ ("config" | "mode"), name @ ..]) if name.len() <= 1 => {
                let kind = if *kind == "mode" { Setting::Mode } else { Setting::Config };
                return self.settings(kind, &Subject::parse(name.first().unwrap_or(&""), self.context));
            }
            _ => return Err(Error::NoRoute),
        };
        Ok(body.into())
    }

    fn subject(&self, name: &str, right: Right) -> Result<Subject, Error> {
        let subject = self.follow_alias(name);
        self.authorize(right, &subject).map(|()| subject)
    }

    /// The subject of a path, or the one for which it is an alias.
    fn follow_alias(&self, name: &str) -> Subject {
        let named = Subject::parse(name, self.context);
        let alias = self.state.own_settings(Setting::Config, &named).and_then(|own| own.get("alias")?.as_str());
        alias.filter(|alias| !alias.is_empty()).map(|alias| Subject::parse(alias, &named.context)).unwrap_or(named)
    }

    /// `number` is that of a path.
    fn version(&self, subject: &Subject, number: &str, with_deleted: bool) -> Result<&'a Version, Error> {
        let number = match number {
            "latest" | "-1" => None,
            other => Some(other.parse().ok().filter(|number| *number > 0).ok_or(Error::InvalidVersion(other.into()))?),
        };
        let counts = |one: &&Version| with_deleted || !one.value.deleted;
        let latest = self.state.versions(subject).rfind(counts).ok_or_else(|| Error::NoSubject(subject.to_string()))?;
        number.map_or(Ok(latest), |number| {
            self.state.version(subject, number).filter(counts).ok_or(Error::NoVersion(number))
        })
    }

    fn parameters(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Python sends `True`.
    fn flag(&self, name: &'static str) -> bool {
        self.parameters(name).any(|value| value.eq_ignore_ascii_case("true"))
    }

    fn body<T: DeserializeOwned>(&self) -> Result<T, Error> {
        if self.request.body.len() > BODY_BYTES_MAX {
            return Err(Error::TooLarge(format!("the request exceeds {BODY_BYTES_MAX} bytes")));
        }
        let text = self.request.body.trim_start_matches('\u{feff}');
        serde_json::from_str(text).map_err(|error| Error::BadRequest(error.to_string()))
    }
}
