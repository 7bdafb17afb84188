//! A schema registry that repeats given responses.

use serde_json::{Value, json};
use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

/// An HTTP server with the responses that Confluent documents for its registry.
pub struct FakeRegistry {
    url: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    responses: HashMap<String, (u16, String)>,
    /// The statuses of the next responses, whatever their path; the last one comes first.
    failures: Vec<u16>,
    requests: Vec<String>,
}

impl FakeRegistry {
    pub fn start() -> FakeRegistry {
        FakeRegistry::serve("http", |socket| socket)
    }

    /// Serves HTTPS with a certificate for 127.0.0.1, which is returned as PEM.
    pub fn start_with_tls() -> (FakeRegistry, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
        let key = rustls::pki_types::PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![certificate.der().clone()], key).unwrap());
        let encrypt =
            move |socket| rustls::StreamOwned::new(rustls::ServerConnection::new(config.clone()).unwrap(), socket);
        (FakeRegistry::serve("https", encrypt), certificate.pem())
    }

    fn serve<S: Read + Write>(scheme: &str, wrap: impl Fn(std::net::TcpStream) -> S + Send + 'static) -> FakeRegistry {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let registry =
            FakeRegistry { url: format!("{scheme}://{}", listener.local_addr().unwrap()), state: Arc::default() };
        let state = registry.state.clone();
        std::thread::spawn(move || listener.incoming().flatten().for_each(|socket| respond(wrap(socket), &state)));
        registry
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Adds a schema as the first version of a subject. `schema_type` is `AVRO`, `PROTOBUF` or `JSON`.
    pub fn add(&self, id: u32, subject: &str, schema_type: &str, schema: &str) {
        let mut response = json!({"schema": schema});
        if schema_type != "AVRO" {
            response["schemaType"] = schema_type.into();
        }
        self.respond(&format!("/schemas/ids/{id}"), 200, &response);
        (response["id"], response["subject"], response["version"]) = (id.into(), subject.into(), 1.into());
        for version in ["1", "latest"] {
            self.respond(&format!("/subjects/{subject}/versions/{version}"), 200, &response);
        }
    }

    pub fn respond(&self, path: &str, status: u16, body: &Value) {
        self.state.lock().unwrap().responses.insert(path.to_owned(), (status, body.to_string()));
    }

    pub fn fail_once(&self, status: u16) {
        self.state.lock().unwrap().failures.push(status);
    }

    /// The request line and headers of each request so far.
    pub fn requests(&self) -> Vec<String> {
        self.state.lock().unwrap().requests.clone()
    }
}

fn respond(mut stream: impl Read + Write, state: &Mutex<State>) {
    let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let request = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    let Some(path) = request.split(' ').nth(1) else { return };
    let missing = match path.split('/').nth(1) {
        Some("schemas") => json!({"error_code": 40403, "message": "Schema not found"}),
        Some("subjects") => json!({"error_code": 40401, "message": "Subject not found."}),
        _ => json!({"error_code": 404, "message": "HTTP 404 Not Found"}),
    };
    let mut state = state.lock().unwrap();
    let failure = state.failures.pop().map(|status| (status, String::new()));
    let (status, body) = failure.or_else(|| state.responses.get(path).cloned()).unwrap_or((404, missing.to_string()));
    state.requests.push(request);
    let headers = "Content-Type: application/vnd.schemaregistry.v1+json\r\nConnection: close";
    let response = format!("HTTP/1.1 {status} -\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    // A client closes the connection early if the response is too long.
    let _ = stream.write_all(response.as_bytes()).and_then(|()| stream.flush());
}
