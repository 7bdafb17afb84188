//! An address that leads to a broker, like a name in the DNS or a load balancer.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::support::cluster::reserve_address;

/// Dropping the value closes the port and all connections.
pub struct Relay {
    pub address: String,
    route: Arc<Mutex<Option<Route>>>,
}

struct Route {
    broker: String,
    discards_responses: Arc<AtomicBool>,
    clients: Vec<TcpStream>,
}

impl Relay {
    pub fn start(broker: &str) -> Relay {
        let relay = Relay { address: reserve_address(), route: Arc::default() };
        relay.redirect(broker);
        let listener = TcpListener::bind(&relay.address).expect("the port is reserved");
        let route = relay.route.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                match route.lock().unwrap().as_mut() {
                    Some(route) => route.connect(client),
                    None => return,
                }
            }
        });
        relay
    }

    /// Closes all connections. New ones lead to this broker.
    pub fn redirect(&self, broker: &str) {
        let route = Route { broker: broker.to_owned(), discards_responses: Arc::default(), clients: Vec::new() };
        *self.route.lock().unwrap() = Some(route);
    }

    /// Requests still reach the present broker.
    pub fn discard_responses(&self) {
        self.route.lock().unwrap().as_ref().expect("the relay is open").discards_responses.store(true, SeqCst);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        *self.route.lock().unwrap() = None;
        // Wakes the thread that owns the listener.
        let _ = TcpStream::connect(&self.address);
    }
}

impl Route {
    fn connect(&mut self, client: TcpStream) {
        let Ok(broker) = TcpStream::connect(&self.broker) else { return };
        forward(&client, &broker, Arc::default());
        forward(&broker, &client, self.discards_responses.clone());
        self.clients.push(client);
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        for client in &self.clients {
            let _ = client.shutdown(Shutdown::Both);
        }
    }
}

fn forward(from: &TcpStream, to: &TcpStream, discards: Arc<AtomicBool>) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a socket can be shared"));
    let _ = to.set_nodelay(true);
    thread::spawn(move || {
        let mut buffer = [0; 16 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if !discards.load(SeqCst) && to.write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
