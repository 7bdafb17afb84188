//! Requests to a schema registry, in Confluent's API. Karapace and Apicurio have the same one.
//!
//! Invariant: credentials appear only in the `Authorization` header, never in an error.

use super::{Error, Format, SchemaId, Selector};
use crate::config::{Password, Store};
use crate::security::http_client;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use std::collections::HashSet;
use std::time::Duration;
use ureq::Agent;
use ureq::http::{StatusCode, Uri};

const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 4 << 20;
/// For one schema, directly and indirectly.
const REFERENCES_MAX: usize = 100;
/// For one schema with its references.
const TEXT_BYTES_MAX: usize = 8 << 20;
/// The length to which an error truncates a message of the registry.
const SHOWN_CHARACTERS: usize = 200;
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
const ACCEPTED: &str = "application/vnd.schemaregistry.v1+json, application/json";

/// How to reach a schema registry.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RegistryConfig {
    /// One URL, or several of the same registry separated by commas. They can contain `USER:PASSWORD@`.
    pub url: String,
    /// `USER:PASSWORD` for basic authentication.
    pub user_info: Option<Password>,
    /// A bearer token.
    pub token: Option<Password>,
    /// The trusted certificates. Without any, the client trusts the CAs of the system.
    pub trusted: Option<Store>,
    /// The timeout of each request; 5 seconds by default.
    pub timeout: Option<Duration>,
}

impl std::fmt::Debug for RegistryConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryConfig").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// A schema as the registry returns it.
pub(super) struct Source {
    pub(super) id: SchemaId,
    pub(super) format: Format,
    pub(super) text: String,
    /// The name and text of each schema that it refers to, directly or not. Each follows its own references.
    pub(super) references: Vec<(String, String)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    id: Option<u32>,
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

/// The client of one registry.
#[derive(Debug)]
pub(super) struct Api {
    agent: Agent,
    servers: Vec<Server>,
}

#[derive(Debug)]
struct Server {
    /// Without credentials and without a slash at the end.
    url: String,
    authorization: Option<Password>,
}

impl Api {
    pub(super) fn new(config: &RegistryConfig) -> Result<Api, Error> {
        let servers = config.url.split(',').map(|url| Server::parse(url.trim(), config)).collect::<Result<_, _>>()?;
        let agent = http_client(config.trusted.as_ref(), config.timeout.unwrap_or(TIMEOUT));
        Ok(Api { agent: agent.map_err(|error| Error::Config(error.to_string()))?, servers })
    }

    /// Reads a schema with its references.
    pub(super) fn source(&self, selector: &Selector) -> Result<Source, Error> {
        let (path, id) = match selector {
            Selector::Id(id) => (format!("/schemas/ids/{id}"), Some(*id)),
            Selector::Subject(subject) => (version_path(subject, "latest"), None),
        };
        let missing = || Error::NotFound(selector.to_string());
        let response = self.get(&path)?.ok_or_else(missing)?;
        let id = id.or(response.id.map(SchemaId)).ok_or_else(missing)?;
        let format = match response.schema_type.as_deref() {
            Some("AVRO") | None => Format::Avro,
            Some("PROTOBUF") => Format::Protobuf,
            Some("JSON") => Format::Json,
            Some(other) => return Err(Error::Schema(id, format!("its type is {other}, not AVRO, PROTOBUF or JSON"))),
        };
        let mut source = Source { id, format, text: response.schema, references: Vec::new() };
        // Records with a JSON Schema are readable without it.
        if format != Format::Json {
            self.add_references(&mut source, response.references, &mut HashSet::new())?;
        }
        Ok(source)
    }

    fn add_references(
        &self,
        source: &mut Source,
        references: Option<Vec<Reference>>,
        seen: &mut HashSet<String>,
    ) -> Result<(), Error> {
        for Reference { name, subject, version } in references.unwrap_or_default() {
            if !seen.insert(name.clone()) {
                continue;
            }
            let text_bytes: usize = source.references.iter().map(|(_, text)| text.len()).sum();
            if seen.len() > REFERENCES_MAX || text_bytes > TEXT_BYTES_MAX {
                let reason = format!("it has more than {REFERENCES_MAX} references, or more than 8 MiB of them");
                return Err(Error::Schema(source.id, reason));
            }
            let response = self.get(&version_path(&subject, &version.to_string()))?.ok_or_else(|| {
                Error::Schema(source.id, format!("it refers to version {version} of '{subject}', which does not exist"))
            })?;
            self.add_references(source, response.references, seen)?;
            source.references.push((name, response.schema));
        }
        Ok(())
    }

    /// The response of the first server that gives one. `None` if the schema does not exist.
    fn get(&self, path: &str) -> Result<Option<Response>, Error> {
        let mut last = Ok(None);
        for server in &self.servers {
            last =
                server.get(&self.agent, path).map_err(|reason| Error::Unavailable { url: server.url.clone(), reason });
            if last.is_ok() {
                break;
            }
        }
        last
    }
}

impl Server {
    fn parse(url: &str, config: &RegistryConfig) -> Result<Server, Error> {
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
        Ok(Server { url: format!("{scheme}://{host}{}", uri.path().trim_end_matches('/')), authorization })
    }

    fn get(&self, agent: &Agent, path: &str) -> Result<Option<Response>, String> {
        let mut request = agent.get(format!("{}{path}", self.url)).header("Accept", ACCEPTED);
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", &authorization.0);
        }
        let mut response = request.config().http_status_as_error(false).build().call().map_err(explain)?;
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec().map_err(explain)?;
        let status = response.status();
        if status.is_success() {
            let parsed = serde_json::from_slice(&body);
            return parsed.map(Some).map_err(|_| "the response is not a schema: check the URL".to_owned());
        }
        let error: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let message: String = error["message"].as_str().unwrap_or_default().chars().take(SHOWN_CHARACTERS).collect();
        match status {
            // 40401 to 40403 mean subject, version and schema. Any other 404 means that the path is not a registry's.
            StatusCode::NOT_FOUND
                if error["error_code"].as_u64().is_some_and(|code| (40401..=40403).contains(&code)) =>
            {
                Ok(None)
            }
            StatusCode::NOT_FOUND => {
                Err(format!("{status}: check the URL; that of Apicurio ends with /apis/ccompat/v6 or v7"))
            }
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(format!("{status}: check the user and password")),
            _ if message.is_empty() => Err(status.to_string()),
            _ => Err(format!("{status}: {message}")),
        }
    }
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

fn version_path(subject: &str, version: &str) -> String {
    format!("/subjects/{}/versions/{version}", utf8_percent_encode(subject, ESCAPED_IN_PATH))
}
