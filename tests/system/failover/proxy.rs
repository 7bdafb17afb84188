//! A proxy in front of both listeners of a node, like the sidecar of a service mesh. It accepts connections even if the node does not.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use crate::failover::network::{Network, address};

/// The ports of the proxy, each with that of the node behind it.
const PORTS: [(u16, u16); 2] = [(9092, 19092), (9093, 19093)];

/// Dropping the value ends the listeners.
pub struct Proxy(Vec<TcpListener>);

/// The settings of a combined node behind a proxy.
pub fn settings(host: u8) -> String {
    let host = address(host);
    let [(client, inner_client), (controller, inner_controller)] = PORTS;
    format!(
        "listeners=PLAINTEXT://127.0.0.1:{inner_client},CONTROLLER://127.0.0.1:{inner_controller}\n\
         advertised.listeners=PLAINTEXT://{host}:{client},CONTROLLER://{host}:{controller}\n"
    )
}

impl Proxy {
    pub fn start(network: &Network, host: u8) -> Proxy {
        let listen = |(outer, inner)| {
            let listener = TcpListener::bind((address(host), outer)).expect("the port is free");
            let accepting = listener.try_clone().expect("a socket can be shared");
            thread::spawn(move || {
                for client in accepting.incoming().map_while(Result::ok) {
                    thread::spawn(move || relay(&client, inner));
                }
            });
            listener
        };
        let on_host = || {
            network.enter(host);
            PORTS.map(listen).into()
        };
        Proxy(thread::scope(|scope| scope.spawn(on_host).join().expect("the proxy starts")))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        for listener in &self.0 {
            let _ = rustix::net::shutdown(listener, rustix::net::Shutdown::Both);
        }
    }
}

/// Copies bytes in both directions, until either connection ends.
fn relay(client: &TcpStream, port: u16) {
    let Ok(node) = TcpStream::connect(("127.0.0.1", port)) else { return };
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to));
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(&node, client));
        copy(client, &node);
    });
}
