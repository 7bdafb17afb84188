//! A raw client: sends any request at any version, pipelined if needed, and arbitrary bytes.
//!
//! * Frames are built here, and bodies by the `kafka-protocol` crate, which is independent of the broker's decoders.
//! * A response must decode completely and have the expected correlation ID.
//! * Reads time out after `READ_TIMEOUT`.
//! * On a connection to the first of three nodes, [`Client::call`] follows the rules in [`routing`].

use std::collections::{BTreeMap, VecDeque};
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, StrBytes};
use socket2::{Domain, Socket, Type};

use super::cluster::routing::{self, ADDRESSED_NODE, Addresses, MetadataWatch};

const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// One connection to a broker.
pub struct Client {
    stream: TcpStream,
    next_correlation_id: i32,
    due: VecDeque<i32>,
    id: StrBytes,
    /// Set if the broker is the first of three nodes.
    nodes: Option<Box<Nodes>>,
}

/// The further connections of a client of three nodes, each opened at its first use.
struct Nodes {
    addresses: Addresses,
    others: BTreeMap<i32, Client>,
    watch: Option<MetadataWatch>,
}

impl Client {
    pub fn connect(address: &str) -> Client {
        Client::on(
            TcpStream::connect(address).unwrap_or_else(|error| panic!("could not connect to {address}: {error}")),
        )
    }

    /// Connects from this local address.
    pub fn connect_from(host: IpAddr, address: &str) -> Client {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket can be made");
        socket.bind(&SocketAddr::new(host, 0).into()).expect("all of 127.0.0.0/8 is this machine");
        let address: SocketAddr = address.parse().expect("an address and a port");
        socket.connect(&address.into()).unwrap_or_else(|error| panic!("could not connect to {address}: {error}"));
        Client::on(socket.into())
    }

    /// Connects with this client ID instead of "raw".
    pub fn connect_as(address: &str, id: &str) -> Client {
        Client { id: StrBytes::from_string(id.to_owned()), ..Client::connect(address) }
    }

    /// Opens another connection with the same client ID.
    pub fn again(&self, address: &str) -> Client {
        Client::connect_as(address, &self.id)
    }

    /// Connects to a broker that may have been killed. Returns `None` if it refuses the connection.
    pub fn connect_unless_killed(address: &str) -> Option<Client> {
        TcpStream::connect(address).ok().map(Client::on)
    }

    /// Connects to a broker that may be unreachable or frozen. The connection, and each response, may take this time.
    pub fn connect_within(address: &str, timeout: Duration) -> Option<Client> {
        let address = address.parse().expect("an address and a port");
        let client = Client::on(TcpStream::connect_timeout(&address, timeout).ok()?);
        client.stream.set_read_timeout(Some(timeout)).expect("a socket takes a timeout");
        Some(client)
    }

    fn on(stream: TcpStream) -> Client {
        stream.set_nodelay(true).expect("a socket takes TCP_NODELAY");
        stream.set_read_timeout(Some(READ_TIMEOUT)).expect("a socket takes a timeout");
        let addresses = stream.peer_addr().ok().and_then(|address| Addresses::find(&address.to_string()));
        let nodes = addresses.map(|addresses| Box::new(Nodes { addresses, others: BTreeMap::new(), watch: None }));
        Client { stream, next_correlation_id: 1, due: VecDeque::new(), id: StrBytes::from_static_str("raw"), nodes }
    }

    /// Whether the broker is the first of three nodes.
    pub fn has_three_nodes(&self) -> bool {
        self.nodes.is_some()
    }

    /// A connection to this one of three nodes, with the same client ID and address. For any other broker, this connection.
    pub fn at_node(&mut self, node: i32) -> &mut Client {
        if !self.has_three_nodes() || node == ADDRESSED_NODE {
            return self;
        }
        let host = self.stream.local_addr().expect("the socket is bound").ip();
        let id = self.id.clone();
        let Nodes { addresses, others, .. } = self.nodes.as_deref_mut().expect("there are three nodes");
        others.entry(node).or_insert_with(|| Client { id, ..Client::connect_from(host, addresses.broker(node)) })
    }

    /// Waits until each of three nodes has the controller's metadata. Does nothing for any other broker.
    pub fn wait_for_metadata(&mut self) {
        if let Some(Nodes { addresses, watch, .. }) = self.nodes.as_deref_mut() {
            watch.get_or_insert_with(|| MetadataWatch::connect(addresses)).wait();
        }
    }

    /// Sends the request and waits for its response.
    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        assert!(self.due.is_empty(), "earlier responses are still due");
        let connection = self.at_node(routing::destination(R::KEY));
        connection.send(request, version);
        let response = connection.receive::<R>(version);
        if routing::is_forwarded(R::KEY) {
            self.wait_for_metadata();
        }
        response
    }

    /// Like [`Client::call`], but returns `None` if the broker was killed.
    pub fn call_unless_killed<R: Request>(&mut self, request: &R, version: i16) -> Option<R::Response> {
        let frame = self.frame(request, version);
        self.send_bytes_that_may_be_refused(&frame);
        let answer = self.receive_frame_that_may_be_cut()?;
        Some(decode_response::<R::Response>(answer, version).1)
    }

    /// Sends the request. `receive` returns the responses in order.
    pub fn send<R: Request>(&mut self, request: &R, version: i16) {
        let frame = self.frame(request, version);
        self.send_bytes(&frame);
        self.due.push_back(self.next_correlation_id - 1);
    }

    /// Sends a request that has no response (Produce with acks=0).
    pub fn send_without_answer<R: Request>(&mut self, request: &R, version: i16) {
        let frame = self.frame(request, version);
        self.send_bytes(&frame);
    }

    /// Receives the next response, which must belong to the oldest open request.
    pub fn receive<R: Request>(&mut self, version: i16) -> R::Response {
        let due = self.due.pop_front().expect("a request is open");
        let frame = self.receive_frame().expect("the broker responds instead of closing the connection");
        let (correlation_id, response) = decode_response::<R::Response>(frame, version);
        assert_eq!(correlation_id, due, "responses come in the order of their requests");
        response
    }

    /// Encodes a request with the next correlation ID, prefixed by its length.
    pub fn frame<R: Request>(&mut self, request: &R, version: i16) -> Vec<u8> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.next_correlation_id)
            .with_client_id(Some(self.id.clone()));
        self.next_correlation_id += 1;
        let mut body = BytesMut::new();
        header.encode(&mut body, R::header_version(version)).expect("the header can be encoded");
        request.encode(&mut body, version).expect("the request can be encoded at this version");
        with_length(&body)
    }

    /// Sends raw bytes.
    pub fn send_bytes(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("the connection is open");
    }

    /// Sends raw bytes, ignoring an error if the broker closes the connection.
    pub fn send_bytes_that_may_be_refused(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Receives a frame without its length, or `None` if the broker closed the connection.
    pub fn receive_frame(&mut self) -> Option<Bytes> {
        let mut length = [0; 4];
        if !self.fill(&mut length) {
            return None;
        }
        let length = i32::from_be_bytes(length);
        let mut frame = vec![0; usize::try_from(length).expect("the length of a frame is positive")];
        assert!(self.fill(&mut frame), "the broker closed the connection in the middle of a frame");
        Some(frame.into())
    }

    /// Like [`Client::receive_frame`], but also returns `None` if the connection breaks within a frame.
    pub fn receive_frame_that_may_be_cut(&mut self) -> Option<Bytes> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).ok()?;
        let length = usize::try_from(i32::from_be_bytes(length)).expect("the length of a frame is positive");
        let mut frame = vec![0; length];
        self.stream.read_exact(&mut frame).ok()?;
        Some(frame.into())
    }

    /// Waits until the broker closes the connection; a response fails the test.
    pub fn expect_close(&mut self) {
        if let Some(frame) = self.receive_frame() {
            panic!("expected the connection to be closed, but received {} bytes", frame.len());
        }
    }

    /// Waits until part of the next response has arrived, without reading it.
    pub fn wait_for_bytes(&self) {
        let peeked = self.stream.peek(&mut [0]).expect("a response arrives in time");
        assert_eq!(peeked, 1, "the broker closed the connection");
    }

    /// Closes the sending side of the connection.
    pub fn finish_sending(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Write);
    }

    /// Fills the buffer. Returns false if the connection is closed before the first byte.
    fn fill(&mut self, buffer: &mut [u8]) -> bool {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.stream.read(&mut buffer[filled..]) {
                Ok(0) if filled == 0 => return false,
                Ok(0) => panic!("the broker closed the connection in the middle of a frame"),
                Ok(count) => filled += count,
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => panic!("no response within {READ_TIMEOUT:?}: {error}"),
            }
        }
        true
    }
}

/// Prefixes the body with its length.
pub fn with_length(body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(4 + body.len());
    frame.put_i32(i32::try_from(body.len()).expect("a frame is smaller than two gigabytes"));
    frame.extend_from_slice(body);
    frame
}

/// Decodes the correlation ID and the response, which must use the complete frame.
pub fn decode_response<T: Decodable + HeaderVersion + Message>(mut frame: Bytes, version: i16) -> (i32, T) {
    let header = ResponseHeader::decode(&mut frame, T::header_version(version)).expect("the header can be decoded");
    let response = T::decode(&mut frame, version).expect("the response can be decoded");
    assert_eq!(frame.remaining(), 0, "the response has bytes after its end");
    (header.correlation_id, response)
}
