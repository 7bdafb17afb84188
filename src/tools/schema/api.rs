//! Requests to a schema registry, in Confluent's API. Karapace and Apicurio have the same one.
//!
//! Invariant: credentials appear only in the `Authorization` header, never in an error.

use super::{Checker, Error, Format, SchemaId, Selector, Tag};
use crate::config::{Password, RegistryConfig};
use crate::security::http_client;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::HashSet;
use std::time::Duration;
use ureq::http::{Request, StatusCode, Uri, request};
use ureq::{Agent, AsSendBody};

const TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses after which a request to a busy registry is repeated, unless it asks for others.
const RETRY_PAUSES: [Duration; 3] = [Duration::from_millis(100), Duration::from_millis(400), Duration::from_secs(1)];
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);
/// How long a patient client waits for one request that is over the registry's rate limit.
const PATIENCE: Duration = Duration::from_secs(120);
const RESPONSE_BYTES_MAX: u64 = 4 << 20;
const LIST_BYTES_MAX: u64 = 256 << 20;
/// For one schema, directly and indirectly.
const REFERENCES_MAX: usize = 100;
/// For one schema with its references.
const TEXT_BYTES_MAX: usize = 8 << 20;
/// The length to which an error truncates a message of the registry.
const SHOWN_CHARACTERS: usize = 200;
const NOT_PERMITTED: u64 = 42205;
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
const SENT: &str = "application/vnd.schemaregistry.v1+json";
const ACCEPTED: &str = "application/vnd.schemaregistry.v1+json, application/json";

/// A schema as the registry returns it.
pub(super) struct RegisteredSchema {
    pub(super) tag: Tag,
    pub(super) format: Format,
    pub(super) text: String,
    /// The name and text of each schema that it refers to, directly or not. Each follows its own references.
    pub(super) references: Vec<(String, String)>,
}

impl RegisteredSchema {
    pub(super) fn checker(&self) -> Result<Checker, String> {
        Checker::compile(self.format, &self.text, &self.references)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    id: Option<u32>,
    subject: Option<String>,
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i64,
}

/// Why a server has not returned what was asked for.
enum Failure {
    /// The user may not read this schema, but perhaps others. With the remedy.
    Forbidden(String),
    /// The id means another schema for this subject.
    Refused(String),
    /// The server does not know the path.
    NoRoute(String),
    /// With the pause that the server asks for.
    Busy(String, Option<Duration>),
    Other(String),
}

/// Whether a failed [call](Api::call) can succeed later.
#[derive(Clone, Copy)]
enum Retry {
    Useless,
    /// The registry has not executed the request. With the pause that it asks for.
    Throttled(Duration),
    /// The registry or the connection has failed, perhaps after the request was executed.
    Interrupted,
}

/// The client of one registry.
#[derive(Debug)]
pub(super) struct Api {
    servers: Vec<Server>,
    /// Whether [`Api::call`] repeats requests.
    pub(super) is_patient: bool,
    pub(super) takes_long_lists: bool,
}

/// Carries requests to the registry in a broker, without HTTP.
pub trait Transport: std::fmt::Debug + Send + Sync {
    /// Returns the status and the body of the response. Blocks.
    ///
    /// # Errors
    /// Why there is none.
    fn send(&self, method: &str, path: &str, body: &str) -> Result<(u16, String), String>;
}

#[derive(Debug)]
struct Server {
    /// Without credentials and without a slash at the end.
    url: String,
    route: Route,
}

#[derive(Debug)]
enum Route {
    Http { agent: Agent, authorization: Option<Password> },
    BuiltIn(Box<dyn Transport>),
}

struct RawResponse {
    status: StatusCode,
    retry_after: Option<Duration>,
    body: Vec<u8>,
}

impl Api {
    pub(super) fn new(config: &RegistryConfig) -> Result<Api, Error> {
        let agent = http_client(config.trusted.as_ref(), config.timeout.unwrap_or(TIMEOUT));
        let agent = agent.map_err(|error| Error::Config(error.to_string()))?;
        let servers = config.url.split(',').map(|url| Server::parse(url.trim(), config, &agent));
        Ok(Api { servers: servers.collect::<Result<_, _>>()?, is_patient: false, takes_long_lists: false })
    }

    pub(super) fn built_in(transport: Box<dyn Transport>) -> Api {
        Api {
            servers: vec![Server { url: "the broker".into(), route: Route::BuiltIn(transport) }],
            is_patient: false,
            takes_long_lists: false,
        }
    }

    /// Sends any request to the first server that responds.
    pub(super) fn call(&self, method: &str, path: &str, body: &str) -> Result<Value, Error> {
        let mut pauses = RETRY_PAUSES.into_iter();
        let mut waited = Duration::ZERO;
        loop {
            let (error, retry) = match self.call_once(method, path, body) {
                Ok(json) => return Ok(json),
                Err(failure) => failure,
            };
            let pause = match retry {
                // Without Retry-After, each pause doubles the wait so far.
                Retry::Throttled(asked) => Some(asked.max(waited.clamp(RETRY_PAUSES[0], RETRY_PAUSE_MAX))),
                Retry::Interrupted if method == "GET" => pauses.next(),
                Retry::Interrupted | Retry::Useless => None,
            };
            let Some(pause) = pause.filter(|pause| self.is_patient && *pause <= PATIENCE - waited) else {
                return Err(error);
            };
            std::thread::sleep(pause);
            waited += pause;
        }
    }

    fn call_once(&self, method: &str, path: &str, body: &str) -> Result<Value, (Error, Retry)> {
        let bytes_max = if self.takes_long_lists { LIST_BYTES_MAX } else { RESPONSE_BYTES_MAX };
        let mut failure = None;
        for server in &self.servers {
            let unavailable = |reason| Error::Unavailable { url: server.url.clone(), reason };
            let RawResponse { status, retry_after, body } = match server.send(method, path, body, bytes_max) {
                Ok(response) => response,
                Err(reason) => {
                    failure = Some((unavailable(reason), Retry::Interrupted));
                    continue;
                }
            };
            let json = match serde_json::from_slice::<Value>(&body) {
                Ok(json) if status.is_success() => return Ok(json),
                other => other.unwrap_or_default(),
            };
            match json["message"].as_str() {
                _ if status == StatusCode::TOO_MANY_REQUESTS => {
                    let retry = Retry::Throttled(retry_after.unwrap_or_default());
                    return Err((unavailable(format!("{status}: try again later")), retry));
                }
                Some(message) if status.is_client_error() => {
                    // Apicurio sends 0 for a route that it lacks.
                    let code = json["error_code"].as_u64().filter(|code| *code != 0).unwrap_or(status.as_u16().into());
                    return Err((Error::Refused(code, message.to_owned()), Retry::Useless));
                }
                message => {
                    let retry = if status.is_server_error() { Retry::Interrupted } else { Retry::Useless };
                    failure = Some((unavailable(format!("{status}: {}", message.unwrap_or("check the URL"))), retry));
                }
            }
        }
        Err(failure.expect("a registry has a server"))
    }

    /// Reads a schema with its references.
    pub(super) fn source(&self, selector: &Selector) -> Result<RegisteredSchema, Error> {
        match selector {
            Selector::Id(id) => self.with_references(Tag::Id(*id), self.find(Tag::Id(*id), None)?),
            Selector::Subject(subject) => self.version(subject, "latest"),
        }
    }

    /// Reads a version of a subject with its references.
    pub(super) fn version(&self, subject: &str, number: &str) -> Result<RegisteredSchema, Error> {
        let missing = || Error::NotFound(Selector::Subject(subject.into()).to_string());
        let mut response: Response = self.get(&version_path(subject, number), None)?.ok_or_else(missing)?;
        response.subject.get_or_insert_with(|| subject.into());
        self.with_references(Tag::Id(SchemaId(response.id.ok_or_else(missing)?)), response)
    }

    /// Reads the references of a schema that is not registered. `body` is that of a registration.
    pub(super) fn draft(&self, body: serde_json::Value) -> Result<RegisteredSchema, Error> {
        let response = serde_json::from_value(body).map_err(|error| Error::Config(error.to_string()))?;
        self.with_references(Tag::Id(SchemaId(0)), response)
    }

    /// Reads the schema of a record, with the references that its decoder needs.
    pub(super) fn tagged(&self, tag: Tag, subject: Option<&str>) -> Result<RegisteredSchema, Error> {
        let mut response = self.find(tag, subject)?;
        // Records with a JSON Schema are readable without it.
        response.references.take_if(|_| response.schema_type.as_deref() == Some("JSON"));
        self.with_references(tag, response)
    }

    /// The registry looks for an id in the context that has `subject`.
    fn find(&self, tag: Tag, subject: Option<&str>) -> Result<Response, Error> {
        let path = match tag {
            Tag::Id(id) => format!("/schemas/ids/{id}"),
            Tag::Guid(guid) => format!("/schemas/guids/{guid}"),
        };
        if let (Tag::Id(_), Some(subject)) = (tag, subject) {
            let query = format!("?subject={}", path_segment(subject));
            match self.get::<Response>(&format!("{path}{query}"), Some(tag)) {
                Ok(Some(mut response)) => {
                    if response.subject.is_none() && response.references.as_ref().is_some_and(|all| !all.is_empty()) {
                        // Not every registry has this route. Those that lack it have no contexts either.
                        let subjects = self.get::<Vec<String>>(&format!("{path}/subjects{query}"), Some(tag));
                        response.subject = subjects.ok().flatten().and_then(|all| all.into_iter().next());
                    }
                    return Ok(response);
                }
                // The producer may name its subjects in another way.
                Ok(None) | Err(Error::Schema(..)) => {}
                Err(error) => return Err(error),
            }
        }
        self.get(&path, Some(tag))?.ok_or_else(|| Error::NotFound(format!("schema {tag}")))
    }

    fn with_references(&self, tag: Tag, response: Response) -> Result<RegisteredSchema, Error> {
        let format = match response.schema_type.as_deref() {
            Some("AVRO") | None => Format::Avro,
            Some("PROTOBUF") => Format::Protobuf,
            Some("JSON") => Format::Json,
            Some(other) => return Err(Error::Schema(tag, format!("its type is {other}, not AVRO, PROTOBUF or JSON"))),
        };
        let mut source = RegisteredSchema { tag, format, text: response.schema, references: Vec::new() };
        let context = context_of(response.subject.as_deref().unwrap_or_default());
        self.add_references(&mut source, response.references, context, &mut HashSet::new())?;
        Ok(source)
    }

    /// `context` is that of the schema that has these references.
    fn add_references(
        &self,
        source: &mut RegisteredSchema,
        references: Option<Vec<Reference>>,
        context: &str,
        seen: &mut HashSet<String>,
    ) -> Result<(), Error> {
        for Reference { name, subject, version } in references.unwrap_or_default() {
            if !seen.insert(name.clone()) {
                continue;
            }
            let text_bytes: usize = source.references.iter().map(|(_, text)| text.len()).sum();
            if seen.len() > REFERENCES_MAX || text_bytes > TEXT_BYTES_MAX {
                let reason = format!("it has more than {REFERENCES_MAX} references, or more than 8 MiB of them");
                return Err(Error::Schema(source.tag, reason));
            }
            let subject = if context_of(&subject).is_empty() { format!("{context}{subject}") } else { subject };
            let path = version_path(&subject, &version.to_string());
            let mut found = self.get::<Response>(&path, Some(source.tag))?;
            if found.is_none() {
                // Records outlive the soft deletion of their schemas.
                found = self.get(&format!("{path}?deleted=true"), Some(source.tag))?;
            }
            let response = found.ok_or_else(|| {
                Error::Schema(
                    source.tag,
                    format!("it refers to version {version} of '{subject}', which does not exist"),
                )
            })?;
            self.add_references(source, response.references, context_of(&subject), seen)?;
            source.references.push((name, response.schema));
        }
        Ok(())
    }

    /// The response of the first server that gives one. `None` if the schema does not exist. A denied request concerns only `tag`.
    fn get<T: DeserializeOwned>(&self, path: &str, tag: Option<Tag>) -> Result<Option<T>, Error> {
        let mut pauses = RETRY_PAUSES.into_iter();
        loop {
            let mut last = Ok(None);
            let mut busy = None;
            for server in &self.servers {
                let reason = match server.get(path) {
                    Ok(found) => return Ok(found),
                    Err(Failure::Forbidden(remedy)) => {
                        let reason = format!("403 Forbidden: {remedy}");
                        if let Some(tag) = tag {
                            return Err(Error::Schema(tag, reason));
                        }
                        reason
                    }
                    Err(Failure::Refused(message)) => return Err(Error::Refused(NOT_PERMITTED, message)),
                    Err(Failure::Busy(reason, asked)) => {
                        busy = Some(asked.unwrap_or_default().min(RETRY_PAUSE_MAX));
                        reason
                    }
                    // Not every registry has GUIDs, and its other schemas stay available.
                    Err(Failure::NoRoute(_)) if matches!(tag, Some(Tag::Guid(_))) && path.starts_with("/schemas/") => {
                        return Ok(None);
                    }
                    Err(Failure::NoRoute(reason) | Failure::Other(reason)) => reason,
                };
                last = Err(Error::Unavailable { url: server.url.clone(), reason });
            }
            let Some((asked, pause)) = busy.zip(pauses.next()) else { return last };
            std::thread::sleep(pause.max(asked));
        }
    }
}

impl Server {
    fn parse(url: &str, config: &RegistryConfig, agent: &Agent) -> Result<Server, Error> {
        let invalid =
            || Error::Config("invalid URL of the schema registry: expected http://HOST:PORT or https://…".into());
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme)).ok_or_else(invalid)?;
        let authority = uri.authority().ok_or_else(invalid)?.as_str();
        let (in_url, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        // A slash in a password ends the authority early, and the rest of the password would be shown as the path.
        if uri.path_and_query().is_some_and(|rest| rest.as_str().contains('@')) || url.contains('#') {
            return Err(invalid());
        }
        let in_url = in_url.map(|text| percent_decode_str(text).collect::<Vec<u8>>());
        let user_info = config.user_info.as_ref().map(|text| text.0.clone().into_bytes()).or(in_url);
        let basic = user_info.map(|user_info| format!("Basic {}", BASE64_STANDARD.encode(user_info)));
        let authorization = config.token.as_ref().map(|token| format!("Bearer {}", token.0)).or(basic).map(Password);
        Ok(Server {
            url: format!("{scheme}://{host}{}", uri.path().trim_end_matches('/')),
            route: Route::Http { agent: agent.clone(), authorization },
        })
    }

    fn send(&self, method: &str, path: &str, body: &str, bytes_max: u64) -> Result<RawResponse, String> {
        let (agent, authorization) = match &self.route {
            Route::Http { agent, authorization } => (agent, authorization),
            Route::BuiltIn(transport) => {
                let (status, body) = transport.send(method, path, body)?;
                let status = StatusCode::from_u16(status).map_err(|error| error.to_string())?;
                return Ok(RawResponse { status, retry_after: None, body: body.into() });
            }
        };
        let mut request =
            Request::builder().method(method).uri(format!("{}{path}", self.url)).header("Accept", ACCEPTED);
        if let Some(authorization) = authorization {
            request = request.header("Authorization", &authorization.0);
        }
        let sent = if body.is_empty() {
            run(agent, request, (), bytes_max)
        } else {
            run(agent, request.header("Content-Type", SENT), body, bytes_max)
        };
        sent.map_err(explain)
    }

    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Failure> {
        let RawResponse { status, retry_after, body } =
            self.send("GET", path, "", RESPONSE_BYTES_MAX).map_err(Failure::Other)?;
        if status.is_success() {
            let parsed = serde_json::from_slice(&body);
            return parsed
                .map(Some)
                .map_err(|_| Failure::Other("the response is not a schema: check the URL".to_owned()));
        }
        let error: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message: String = error["message"].as_str().unwrap_or_default().chars().take(SHOWN_CHARACTERS).collect();
        let reason = if message.is_empty() { status.to_string() } else { format!("{status}: {message}") };
        match status {
            // 40401 to 40403 mean subject, version and schema. Any other 404 means that the path is not a registry's.
            StatusCode::NOT_FOUND
                if error["error_code"].as_u64().is_some_and(|code| (40401..=40403).contains(&code)) =>
            {
                Ok(None)
            }
            StatusCode::NOT_FOUND => Err(Failure::NoRoute(format!(
                "{status}: check the URL; that of Apicurio ends with /apis/ccompat/v6 or v7"
            ))),
            StatusCode::UNAUTHORIZED => Err(Failure::Other(format!("{status}: check the user and password"))),
            StatusCode::FORBIDDEN => {
                let of_klamm = error["message"].as_str().filter(|_| matches!(self.route, Route::BuiltIn(_)));
                Err(Failure::Forbidden(of_klamm.unwrap_or("check the user's permissions at the registry").into()))
            }
            StatusCode::UNPROCESSABLE_ENTITY if error["error_code"] == NOT_PERMITTED => Err(Failure::Refused(message)),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => Err(Failure::Busy(reason, retry_after)),
            _ => Err(Failure::Other(reason)),
        }
    }
}

fn run(
    agent: &Agent,
    request: request::Builder,
    body: impl AsSendBody,
    bytes_max: u64,
) -> Result<RawResponse, ureq::Error> {
    let mut response = agent.run(agent.configure_request(request.body(body)?).http_status_as_error(false).build())?;
    let body = response.body_mut().with_config().limit(bytes_max).read_to_vec()?;
    let seconds = response.headers().get("retry-after").and_then(|value| value.to_str().ok()?.parse().ok());
    Ok(RawResponse { status: response.status(), retry_after: seconds.map(Duration::from_secs), body })
}

fn explain(error: ureq::Error) -> String {
    match error {
        ureq::Error::Timeout(_) => "no response within the timeout".to_owned(),
        ureq::Error::Io(error) if error.to_string().contains("UnknownIssuer") => {
            format!("{error}: set the file with the certificate of the registry's CA")
        }
        ureq::Error::Io(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// The context of a subject, such as `:.test:` in `:.test:orders-value`. It is empty if the subject names none.
pub fn context_of(subject: &str) -> &str {
    let length = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).map_or(0, |at| at + 3);
    &subject[..length]
}

fn version_path(subject: &str, version: &str) -> String {
    format!("/subjects/{}/versions/{version}", path_segment(subject))
}

/// A subject as a part of a path or a query.
pub fn path_segment(subject: &str) -> String {
    utf8_percent_encode(subject, ESCAPED_IN_PATH).to_string()
}
