//! An HTTP proxy between a broker and its store, which fails, changes or holds requests. Each connection carries one request.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

const TIMEOUT: Duration = Duration::from_secs(60);

/// What a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    WriteCluster,
    WriteMetadata,
    ReadManifest,
    WriteManifest,
    WriteIndex,
    ReadPart,
    WritePart,
    InspectPart,
    List,
    Delete,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Status 500.
    Error,
    /// Status 503 with `SlowDown`.
    Throttling,
    /// The connection ends before the store has the request.
    Disconnect,
    /// There is no response until the broker gives up.
    Timeout,
    /// The connection ends after the store has executed the request.
    LostResponse,
    /// The last byte of a download changes.
    DamagedBody,
    /// A download lacks its last byte.
    ShortBody,
    /// A write whose condition does not hold reports success. The signature covers the condition, so it cannot be removed.
    IgnoredCondition,
    /// Status 200 with a page of HTML, as from a web server at the wrong address.
    WebPage,
    /// A write without a checksum is refused, as with S3 Object Lock.
    ObjectLock,
    Latency(Duration),
}

/// Where a held request waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    BeforeStore,
    AfterStore,
}

pub struct Proxy {
    address: String,
    state: Arc<Mutex<State>>,
}

/// A request that is or will be held. Dropping the value ends its connection.
pub struct Held {
    description: String,
    arrived: Receiver<()>,
    release: Sender<()>,
}

type Rule = Box<dyn FnMut(Operation) -> Option<Fault> + Send>;

#[derive(Default)]
struct State {
    rule: Option<Rule>,
    traps: Vec<Trap>,
    /// The requests that the current rule has affected.
    affected: Vec<Operation>,
}

struct Trap {
    key: String,
    awaited: &'static [Operation],
    moment: Moment,
    arrived: Sender<()>,
    release: Receiver<()>,
}

struct Request {
    operation: Operation,
    /// The target, or the body of a deletion.
    keys: String,
    bytes: Vec<u8>,
}

impl Proxy {
    pub fn start(store: &str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let state = Arc::downgrade(&proxy.state);
        let store = store.to_owned();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Some(state) = state.upgrade() else { return };
                let store = store.clone();
                thread::spawn(move || serve(client, &store, &state));
            }
        });
        proxy
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Lets a rule choose the fault of each further request.
    pub fn inject(&self, rule: impl FnMut(Operation) -> Option<Fault> + Send + 'static) {
        let mut state = self.state.lock();
        state.rule = Some(Box::new(rule));
        state.affected.clear();
    }

    pub fn repair(&self) {
        self.state.lock().rule = None;
    }

    /// How many of these requests have had a fault of the last rule.
    pub fn affected(&self, operation: Operation) -> usize {
        self.state.lock().affected.iter().filter(|other| **other == operation).count()
    }

    /// Holds the last of a sequence of requests whose keys contain this text. Other requests may come in between.
    pub fn hold(&self, key: &str, sequence: &'static [Operation], moment: Moment) -> Held {
        let (arrival, arrived) = channel();
        let (release, released) = channel();
        let trap = Trap { key: key.into(), awaited: sequence, moment, arrived: arrival, release: released };
        self.state.lock().traps.push(trap);
        Held { description: format!("{sequence:?} {moment:?}"), arrived, release }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // The listener ends at the first connection that finds no state.
        self.state = Arc::default();
        let _ = TcpStream::connect(&self.address);
    }
}

impl Held {
    pub fn wait(&self) {
        assert!(self.arrived.recv_timeout(TIMEOUT).is_ok(), "no request has reached {}", self.description);
    }

    /// Lets the request continue, and waits until the store has responded.
    pub fn release(self) {
        self.release.send(()).unwrap();
        let _ = self.arrived.recv_timeout(TIMEOUT);
    }
}

/// Sends a request that ends its connection, and returns the whole response.
pub fn exchange(address: &str, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(request)?;
    let mut response = Vec::new();
    match stream.read_to_end(&mut response) {
        // MinIO refuses a conditional write without reading its body, so a reset follows the response.
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset && response.ends_with(b"</Error>") => Ok(response),
        other => other.map(|_| response),
    }
}

fn serve(mut client: TcpStream, store: &str, state: &Mutex<State>) -> Option<()> {
    client.set_read_timeout(Some(TIMEOUT)).ok()?;
    let request = Request::read(&client)?;
    let trap = state.lock().take_trap(&request);
    let fault = if trap.is_some() { None } else { state.lock().choose_fault(request.operation) };
    let pass = |moment| match trap.as_ref().filter(|trap| trap.moment == moment) {
        Some(trap) => trap.arrived.send(()).ok().and_then(|()| trap.release.recv().ok()),
        None => Some(()),
    };
    let forward = || {
        pass(Moment::BeforeStore)?;
        let report = |error: &io::Error| println!("the store has not responded to {:?}: {error}", request.operation);
        let response = exchange(store, &request.bytes).inspect_err(report).ok()?;
        pass(Moment::AfterStore).map(|()| response)
    };
    let response = match fault {
        Some(Fault::ObjectLock)
            if request.bytes.starts_with(b"PUT")
                && !String::from_utf8_lossy(&request.bytes).contains("x-amz-checksum-") =>
        {
            respond("400 Bad Request", "<Error><Code>InvalidRequest</Code></Error>")
        }
        None | Some(Fault::ObjectLock) => forward()?,
        Some(Fault::Error) => respond("500 Internal Server Error", "<Error><Code>InternalError</Code></Error>"),
        Some(Fault::Throttling) => respond("503 Service Unavailable", "<Error><Code>SlowDown</Code></Error>"),
        Some(Fault::WebPage) => respond("200 OK", "<html><body>Welcome</body></html>"),
        Some(Fault::Disconnect) => return None,
        Some(Fault::Timeout) => return client.read_exact(&mut [0]).ok(),
        Some(Fault::LostResponse) => return forward().map(drop),
        Some(fault @ (Fault::DamagedBody | Fault::ShortBody)) => {
            let mut response = forward()?;
            let last = response.pop_if(|_| request.bytes.starts_with(b"GET"));
            response.extend(last.filter(|_| fault == Fault::DamagedBody).map(|byte| !byte));
            response
        }
        Some(Fault::IgnoredCondition) => {
            let response = forward()?;
            if response.starts_with(b"HTTP/1.1 412") { respond("200 OK", "") } else { response }
        }
        Some(Fault::Latency(time)) => {
            thread::sleep(time);
            forward()?
        }
    };
    client.write_all(&response).ok()
}

fn respond(status: &str, body: &str) -> Vec<u8> {
    let headers = "connection: close\r\netag: \"1\"\r\nlast-modified: Wed, 01 Jan 2025 00:00:00 GMT";
    format!("HTTP/1.1 {status}\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

impl State {
    fn take_trap(&mut self, request: &Request) -> Option<Trap> {
        let awaits = |trap: &Trap| trap.awaited[0] == request.operation && request.keys.contains(&trap.key);
        let at = self.traps.iter().position(awaits)?;
        self.traps[at].awaited = &self.traps[at].awaited[1..];
        self.traps[at].awaited.is_empty().then(|| self.traps.remove(at))
    }

    fn choose_fault(&mut self, operation: Operation) -> Option<Fault> {
        let fault = self.rule.as_mut()?(operation)?;
        self.affected.push(operation);
        Some(fault)
    }
}

impl Request {
    fn read(client: &TcpStream) -> Option<Request> {
        let mut reader = BufReader::new(client);
        let head: Vec<_> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        reader.read_exact(&mut body).ok()?;
        let (method, target) = head.first()?.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
        Some(Request {
            operation: classify(method, target),
            keys: if method == "POST" { String::from_utf8_lossy(&body).into_owned() } else { target.to_owned() },
            bytes: [head.join("\r\n").as_bytes(), b"\r\nconnection: close\r\n\r\n", &body].concat(),
        })
    }
}

fn classify(method: &str, target: &str) -> Operation {
    match method {
        "DELETE" | "POST" => Operation::Delete,
        "GET" if target.contains("list-type=") => Operation::List,
        "GET" if target.ends_with("/manifest.json") => Operation::ReadManifest,
        "GET" if target.ends_with(".log") => Operation::ReadPart,
        "HEAD" if target.ends_with(".log") => Operation::InspectPart,
        "PUT" if target.ends_with("/cluster.json") => Operation::WriteCluster,
        "PUT" if target.ends_with(".checkpoint") => Operation::WriteMetadata,
        "PUT" if target.ends_with("/manifest.json") => Operation::WriteManifest,
        "PUT" if target.ends_with(".index.json") => Operation::WriteIndex,
        "PUT" if target.ends_with(".log") => Operation::WritePart,
        _ => Operation::Other,
    }
}
