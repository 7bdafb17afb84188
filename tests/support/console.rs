//! A broker with a console, and an HTTP client for it.

use super::batch::{Batch, Record};
use super::broker::Broker;
use super::raw::Client;
use super::requests::{Topic, create_request, produce, topic_name, wait_until_led};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use regex::Regex;
use serde_json::Value;
use std::time::Duration;
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

#[derive(Clone)]
pub struct Console {
    agent: Agent,
    url: String,
    login: Option<String>,
}

impl Console {
    pub fn of(broker: &Broker) -> Console {
        Console::at(&broker.console().to_string())
    }

    pub fn at(address: &str) -> Console {
        let config = Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None);
        // If a route has responded before the request's body arrived, the server may close the connection without saying so.
        let agent = config.max_idle_connections(0).timeout_global(Some(Duration::from_secs(20))).build().into();
        Console { agent, url: format!("http://{address}"), login: None }
    }

    /// The same console for a user. `login` is `NAME:PASSWORD`.
    pub fn log_in(&self, login: &str) -> Console {
        Console { login: Some(format!("Basic {}", BASE64_STANDARD.encode(login))), ..self.clone() }
    }

    /// The same console for the user of a bearer token.
    pub fn with_token(&self, token: &str) -> Console {
        Console { login: Some(format!("Bearer {token}")), ..self.clone() }
    }

    /// The status and the text of a page.
    pub fn get(&self, path: &str) -> (u16, String) {
        self.send("GET", path, "text/html", "")
    }

    /// The response of a page, whose body may never end. Dropping it closes the connection.
    pub fn begin(&self, path: &str) -> Response<Body> {
        let mut request = self.agent.get(format!("{}{path}", self.url));
        if let Some(login) = &self.login {
            request = request.header("Authorization", login);
        }
        request.call().unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// The JSON of a page, which must exist.
    #[track_caller]
    pub fn json(&self, path: &str) -> Value {
        let (status, text) = self.send("GET", path, "application/json", "");
        assert_eq!(status, 200, "{path}: {text}");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}: {text}"))
    }

    /// The token of a new form of this viewer.
    pub fn token(&self) -> String {
        let (_, page) = self.get("/topics");
        page.split(r#"name="token" value=""#).nth(1).expect("the page has a form").split('"').next().unwrap().into()
    }

    /// Submits a form with the viewer's token, unless `fields` has another. Returns the status, and an error as JSON.
    pub fn post(&self, path: &str, fields: &str) -> (u16, String) {
        self.send("POST", path, "application/json", &format!("{fields}&token={}", self.token()))
    }

    /// Submits a form, which must succeed.
    #[track_caller]
    pub fn change(&self, path: &str, fields: &str) {
        assert_eq!(self.post(path, fields), (303, String::new()), "{path} {fields}");
    }

    /// Loads a page, and returns its form with this id.
    #[track_caller]
    pub fn form(&self, path: &str, id: &str) -> Form {
        Form::find(&self.get(path).1, id)
    }

    /// Submits a form as a browser does. Returns the status, and the path of a redirect or else the page.
    pub fn submit(&self, form: &Form, input: &str) -> (u16, String) {
        let mut response = self.request("POST", &form.action, "text/html", &form.body(input));
        let location = response.headers().get("Location").map(|location| location.to_str().unwrap());
        let next = location.map(|location| format!("/{}", location.trim_start_matches(['.', '/'])));
        (response.status().as_u16(), next.unwrap_or_else(|| response.body_mut().read_to_string().unwrap()))
    }

    /// Copies records from a topic, and returns the page of the copy when it has ended.
    #[track_caller]
    pub fn copy(&self, topic: &str, input: &str) -> String {
        let (status, next) = self.submit(&self.form(&format!("/topics/{topic}/messages"), "copy"), input);
        assert_eq!(status, 303, "{next}");
        self.get(&next).1
    }

    pub fn send(&self, method: &str, path: &str, accept: &str, body: &str) -> (u16, String) {
        let mut response = self.request(method, path, accept, body);
        let bytes = response.body_mut().read_to_vec().unwrap_or_else(|error| panic!("{path}: {error}"));
        (response.status().as_u16(), String::from_utf8_lossy(&bytes).into_owned())
    }

    fn request(&self, method: &str, path: &str, accept: &str, body: &str) -> Response<Body> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.url)).header("Accept", accept);
        if let Some(login) = &self.login {
            request = request.header("Authorization", login);
        }
        let response = match method {
            "GET" => self.agent.run(request.body(()).unwrap()),
            _ => self.agent.run(request.header("X-Requested-By", "test").body(body).unwrap()),
        };
        response.unwrap_or_else(|error| panic!("{path}: {error}"))
    }
}

/// A form that makes a change, as a page has it.
pub struct Form {
    /// The path to which it is submitted.
    pub action: String,
    /// The hidden fields, as `NAME=VALUE&…`.
    hidden: String,
}

impl Form {
    #[track_caller]
    pub fn find(page: &str, id: &str) -> Form {
        let form = Regex::new(&format!(r#"(?s)action="([^"]*)" data-form="{}">(.*?)</form>"#, regex::escape(id)));
        let Some(form) = form.unwrap().captures(page) else { panic!("there is no form {id}: {page}") };
        let field = Regex::new(r#"type="hidden" name="([^"]*)" value="([^"]*)""#).unwrap();
        let fields = field.captures_iter(&form[2]).map(|field| query(&[(&field[1], &field[2].replace("&amp;", "&"))]));
        Form { action: format!("/{}", &form[1]), hidden: Vec::from_iter(fields).join("&") }
    }

    /// The body of a request with these fields, which take precedence over hidden ones.
    pub fn body(&self, input: &str) -> String {
        format!("{input}&{}", self.hidden)
    }
}

/// One field of each object in a list.
pub fn each(list: &Value, field: &str) -> Value {
    list.as_array().unwrap_or_else(|| panic!("{list} is no list")).iter().map(|item| item[field].clone()).collect()
}

/// `NAME=VALUE&…`.
pub fn query(fields: &[(&str, &str)]) -> String {
    serde_urlencoded::to_string(fields).unwrap()
}

/// Starts a broker whose console allows changes. `more` continues the section `[admin]` of its configuration.
pub fn start(more: &str) -> (Broker, Console) {
    let text = format!("[admin]\nlisten = \"127.0.0.1:0\"\nwrite = true\n{more}\n");
    let broker = Broker::start_by_file(tempfile::tempdir().unwrap(), &text);
    let console = Console::of(&broker);
    (broker, console)
}

/// Creates a topic with one partition and these records.
pub fn topic_with(broker: &Broker, name: &str, records: Vec<Record>) -> Topic {
    let (mut client, name) = (Client::connect(broker.address()), topic_name(name));
    assert_eq!(client.call(&create_request(&name, 1, &[]), 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    if !records.is_empty() {
        assert_eq!(produce(&mut client, 9, &topic, 0, Batch { records, ..Batch::of(&[""]) }.build()).error_code, 0);
    }
    topic
}

/// A record of the current time.
pub fn record(key: &str, value: impl AsRef<[u8]>, headers: &[(&str, &str)]) -> Record {
    let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), Some(value.as_bytes().to_vec()))).collect();
    Record {
        key: Some(key.into()),
        value: Some(value.as_ref().to_vec()),
        headers,
        ..Batch::of(&[""]).records.remove(0)
    }
}
