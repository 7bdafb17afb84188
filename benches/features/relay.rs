//! A relay that delays both directions of each connection, as a network between regions does.

use crate::Result;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

pub const ROUND_TRIP: Duration = Duration::from_millis(20);

/// Returns its address. It ends with the program.
pub fn start(target: &str) -> Result<String> {
    let (listener, target) = (TcpListener::bind("127.0.0.1:0")?, target.to_owned());
    let address = listener.local_addr()?.to_string();
    // A connection that fails is closed, which its client reports.
    thread::spawn(move || listener.incoming().flatten().for_each(|client| _ = connect(client, &target)));
    Ok(address)
}

fn connect(client: TcpStream, target: &str) -> Result<()> {
    let server = TcpStream::connect(target)?;
    forward(client.try_clone()?, server.try_clone()?)?;
    forward(server, client)
}

fn forward(mut from: TcpStream, mut to: TcpStream) -> Result<()> {
    to.set_nodelay(true)?;
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 256 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let _ = sender.send((Instant::now() + ROUND_TRIP / 2, buffer[..length].to_vec()));
        }
    });
    thread::spawn(move || {
        let _ = pieces.into_iter().try_for_each(|(due, piece): (Instant, Vec<u8>)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&piece)
        });
        to.shutdown(Shutdown::Write)
    });
    Ok(())
}
