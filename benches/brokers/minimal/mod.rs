//! The smallest program that stores and replicates as Kafka does. A leader alone is the *floor*, and with two followers the *minimal*
//! cluster. Each is a process with one thread.
//!
//! All verify checksums and write each partition to a preallocated file, without syncs. A follower asks for records, which acknowledges
//! the previous ones, and the leader answers a producer when all have asked again. There is one topic at a time, no failure, and no
//! client but this benchmark.
//!
//! A follower's request is a frame with the API key −1. The response has a length, the number of the topic and that of the pieces, then
//! the partition and length of each piece, and then their bytes.

mod connection;
mod leader;
mod log;
mod topic;

use crate::Result;
use crate::frames::{CLIENT_ID, verify_batches};
use crate::peer::{Peer, Recipe};
use crate::report::FLOOR;
use bytes::Buf;
use connection::Connection;
use leader::Leader;
use log::Log;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{IoSlice, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

pub const MINIMAL: &str = "minimal";

const FOLLOWERS: usize = 2;
const REQUEST_OF_FOLLOWER: [u8; 6] = [0, 0, 0, 2, 255, 255];
/// API key, version, correlation ID and client ID.
const HEADER_BYTES: usize = 10 + CLIENT_ID.len();
/// The keys of the floor's rows begin with these.
const FLOOR_ROWS: [&str; 12] = [
    "produce",
    "tiny",
    "keyed",
    "gzip",
    "lz4",
    "zstd",
    "fetch-1",
    "fetch-4",
    "ack-1000",
    "ack-5000",
    "long-poll",
    "in-step",
];

/// What a process is, with the leader's port: `single:PORT`, `leader:PORT` or `follower:PORT`.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Leader { port: u16, followers: usize },
    Follower(u16),
}

impl std::str::FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Role, String> {
        match text.split_once(':').map(|(role, port)| (role, port.parse())) {
            Some(("single", Ok(port))) => Ok(Role::Leader { port, followers: 0 }),
            Some(("leader", Ok(port))) => Ok(Role::Leader { port, followers: FOLLOWERS }),
            Some(("follower", Ok(port))) => Ok(Role::Follower(port)),
            _ => Err("expected single:PORT, leader:PORT or follower:PORT".into()),
        }
    }
}

/// Starts a leader without followers.
pub fn floor() -> Result<Recipe> {
    recipe(FLOOR, "single")
}

/// Whether a broker is this [`floor`], and a row needs more than it has.
pub fn lacks_row(peer: &Peer, key: &str) -> bool {
    floor().is_ok_and(|own| own.command == peer.recipe().command)
        && !FLOOR_ROWS.iter().any(|start| key.starts_with(start))
}

/// Starts the three processes, and returns the leader.
pub fn start_cluster(folder: &Path) -> Result<Peer> {
    let mut leader = Peer::start(&recipe(MINIMAL, "leader")?, folder)?;
    for _ in 0..FOLLOWERS {
        leader.others.push(Peer::spawn(&recipe(MINIMAL, "follower")?, folder, leader.address.port())?);
    }
    Ok(leader)
}

fn recipe(name: &str, role: &str) -> Result<Recipe> {
    let program = std::env::current_exe()?;
    let command = format!("exec '{}' --minimal {role}:{{port}} --directory {{data}}", program.display());
    Ok(Recipe { name: name.into(), command })
}

/// Runs one process.
pub fn serve(role: Role, folder: &Path) -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    match role {
        Role::Leader { port, followers } => {
            Leader::new(folder, followers).run(&TcpListener::bind((Ipv4Addr::LOCALHOST, port))?)
        }
        Role::Follower(port) => follow(Connection::new(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?)?, folder),
    }
}

fn follow(mut leader: Connection, folder: &Path) -> Result<()> {
    let (mut topic, mut logs) = (0, Vec::new());
    loop {
        leader.stream.write_all(&REQUEST_OF_FOLLOWER)?;
        let frame = loop {
            match leader.next_frame() {
                Some(frame) => break frame,
                None if leader.fill() => {}
                None => return Ok(()),
            }
        };
        let mut head = &leader.input[frame];
        let (current, count) = (head.get_u32(), head.get_u32() as usize);
        if std::mem::replace(&mut topic, current) != current {
            logs.clear();
        }
        let mut records = &head[count * 8..];
        for _ in 0..count {
            let (partition, piece);
            (partition, (piece, records)) = (head.get_u32() as usize, records.split_at(head.get_u32() as usize));
            while logs.len() <= partition {
                logs.push(Log::new(folder)?);
            }
            let log = &mut logs[partition];
            log.next_offset = verify_batches(piece, log.next_offset)?.0;
            log.append(&[IoSlice::new(piece)])?;
        }
    }
}
