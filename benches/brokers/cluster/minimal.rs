//! The smallest program that replicates as Kafka does: a leader and two followers, each a process with one thread.
//!
//! All three verify checksums and write each partition to a preallocated file, without syncs. A follower asks for records, which
//! acknowledges the previous ones, and the leader answers a producer when both have asked again. There is one topic and one producer at a
//! time, and no failure.
//!
//! A follower's request is a frame with the API key −1. The response has a length, the number of the topic and that of the pieces, then
//! the partition and length of each piece, and then their bytes.

use crate::Result;
use crate::frames::{CLIENT_ID, verify_batches};
use crate::peer::{Peer, Recipe};
use bytes::{Buf, BufMut, Bytes};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    ApiVersionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsResponse, ListOffsetsResponse,
    MetadataResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{FallocateFlags, fallocate, sendfile};
use socket2::SockRef;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{IoSlice, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

pub const MINIMAL: &str = "minimal";

const FOLLOWERS: usize = 2;
const REQUEST_OF_FOLLOWER: [u8; 6] = [0, 0, 0, 2, 255, 255];
/// API key, version, correlation ID and client ID.
const HEADER_BYTES: usize = 10 + CLIENT_ID.len();
const BUFFER_BYTES: usize = 4 << 20;
/// Smaller pieces are copied into the response.
const SENDFILE_FROM_BYTES: u64 = 8 << 10;

/// What a process is, with the leader's port: `leader:PORT` or `follower:PORT`.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Leader(u16),
    Follower(u16),
}

impl std::str::FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Role, String> {
        match text.split_once(':').map(|(role, port)| (role, port.parse())) {
            Some(("leader", Ok(port))) => Ok(Role::Leader(port)),
            Some(("follower", Ok(port))) => Ok(Role::Follower(port)),
            _ => Err("expected leader:PORT or follower:PORT".into()),
        }
    }
}

/// Starts the three processes, and returns the leader.
pub fn start(folder: &Path) -> Result<Peer> {
    let program = std::env::current_exe()?;
    let recipe = |role: &str| Recipe {
        name: MINIMAL.into(),
        command: format!("exec {} --minimal {role}:{{port}} --directory {{data}}", program.display()),
    };
    let mut leader = Peer::start(&recipe("leader"), folder)?;
    for _ in 0..FOLLOWERS {
        leader.others.push(Peer::spawn(&recipe("follower"), folder, leader.address.port())?);
    }
    Ok(leader)
}

/// Runs one process.
pub fn serve(role: Role, folder: &Path) -> Result<()> {
    match role {
        Role::Leader(port) => Leader::default().run(&TcpListener::bind((Ipv4Addr::LOCALHOST, port))?, folder),
        Role::Follower(port) => follow(Connection::new(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?)?, folder),
    }
}

struct Log {
    file: File,
    end: u64,
    allocated: u64,
    next_offset: i64,
}

impl Log {
    fn new(folder: &Path) -> Result<Log> {
        Ok(Log { file: tempfile::tempfile_in(folder)?, end: 0, allocated: 0, next_offset: 0 })
    }

    fn append(&mut self, pieces: &[IoSlice<'_>]) -> Result<Range<u64>> {
        let range = self.end..self.end + pieces.iter().map(|piece| piece.len() as u64).sum::<u64>();
        if range.end > self.allocated {
            let target = range.end + self.allocated.clamp(1 << 20, 64 << 20);
            fallocate(&self.file, FallocateFlags::empty(), self.allocated, target - self.allocated)?;
            self.allocated = target;
        }
        self.end += rustix::io::pwritev(&self.file, pieces, self.end)? as u64;
        if self.end == range.end { Ok(range) } else { Err("a short write".into()) }
    }
}

struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    unread: Range<usize>,
    /// For a follower: the number of appends that it has confirmed, and that were sent to it.
    copied: Option<(usize, usize)>,
}

impl Connection {
    fn new(stream: TcpStream) -> Result<Connection> {
        stream.set_nodelay(true)?;
        Ok(Connection { stream, input: vec![0; BUFFER_BYTES], unread: 0..0, copied: None })
    }

    /// Reads once. Returns whether the connection is still open.
    fn fill(&mut self) -> bool {
        if self.unread.start > 0 {
            self.input.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        let count = self.stream.read(&mut self.input[self.unread.end..]).unwrap_or(0);
        self.unread.end += count;
        count > 0
    }

    fn next_frame(&mut self) -> Option<Range<usize>> {
        let length = u32::from_be_bytes(*self.input[self.unread.clone()].first_chunk()?) as usize;
        let frame =
            Some(self.unread.start + 4..self.unread.start + 4 + length).filter(|frame| frame.end <= self.unread.end)?;
        self.unread.start = frame.end;
        Some(frame)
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

#[derive(Default)]
struct Leader {
    topic: u32,
    logs: Vec<Log>,
    /// The partition and the bytes of each append.
    appends: Vec<(usize, Range<u64>)>,
    /// The responses to the producer, each with the number of appends that the followers need for it.
    responses: VecDeque<(usize, Vec<u8>)>,
    producer: Option<TcpStream>,
}

impl Leader {
    fn run(mut self, listener: &TcpListener, folder: &Path) -> Result<()> {
        let mut connections: Vec<Connection> = Vec::new();
        loop {
            let mut polled: Vec<_> = connections.iter().map(|one| PollFd::new(&one.stream, PollFlags::IN)).collect();
            polled.push(PollFd::new(listener, PollFlags::IN));
            poll(&mut polled, None)?;
            let ready: Vec<bool> = polled.iter().map(|polled| !polled.revents().is_empty()).collect();
            for at in (0..=connections.len()).rev().filter(|at| ready[*at]) {
                if at + 1 == ready.len() {
                    connections.push(Connection::new(listener.accept()?.0)?);
                } else if connections[at].fill() {
                    self.handle(&mut connections[at], folder)?;
                } else {
                    connections.remove(at);
                }
            }
            self.acknowledge(&connections)?;
            connections.iter_mut().try_for_each(|connection| self.replicate(connection))?;
        }
    }

    fn handle(&mut self, from: &mut Connection, folder: &Path) -> Result<()> {
        let mut batches = Vec::new();
        while let Some(frame) = from.next_frame() {
            match (&from.input[frame.clone()]).get_i16() {
                -1 => from.copied = Some(from.copied.map_or((0, 0), |(_, sent)| (sent, sent))),
                0 => batches.push(self.accept(&mut from.input, frame)?),
                key => {
                    self.producer = None;
                    from.stream.write_all(&self.administer(key, &from.input[frame], folder)?)?;
                }
            }
        }
        for run in batches.chunk_by(|a, b| a.0 == b.0) {
            let pieces: Vec<_> = run.iter().map(|(_, batch, _)| IoSlice::new(&from.input[batch.clone()])).collect();
            self.appends.push((run[0].0, self.logs[run[0].0].append(&pieces)?));
        }
        if !batches.is_empty() && self.producer.is_none() {
            self.producer = Some(from.stream.try_clone()?);
        }
        self.responses.extend(batches.into_iter().map(|(_, _, response)| (self.appends.len(), response)));
        Ok(())
    }

    /// Gives the batch of a Produce request its offset. Returns its partition, its position in `input`, and the response.
    fn accept(&mut self, input: &mut [u8], frame: Range<usize>) -> Result<(usize, Range<usize>, Vec<u8>)> {
        // After the transactional ID, acks and timeout come one topic and one partition, as in the response.
        let names_at = frame.start + HEADER_BYTES + 8;
        let names = names_at..names_at + 14 + usize::from((&input[names_at + 4..]).get_u16());
        let (partition, batch) = ((&input[names.end - 4..]).get_u32() as usize, names.end + 4..frame.end);
        let log = &mut self.logs[partition];
        let mut response = Vec::with_capacity(128);
        response.put_u32(names.len() as u32 + 40);
        response.put_slice(&input[frame.start + 4..][..4]);
        response.put_slice(&input[names]);
        response.put_i16(0);
        response.put_i64(log.next_offset);
        response.put_bytes(0, 26);
        input[batch.start..][..8].copy_from_slice(&log.next_offset.to_be_bytes());
        log.next_offset = verify_batches(&input[batch.clone()], log.next_offset)?.0;
        Ok((partition, batch, response))
    }

    fn acknowledge(&mut self, connections: &[Connection]) -> Result<()> {
        let confirmed: Vec<usize> = connections.iter().filter_map(|one| Some(one.copied?.0)).collect();
        let common = confirmed.iter().min().filter(|_| confirmed.len() == FOLLOWERS).copied().unwrap_or(0);
        let count = self.responses.partition_point(|(needed, _)| *needed <= common);
        let bytes = self.responses.drain(..count).map(|(_, response)| response).collect::<Vec<_>>().concat();
        Ok(self.producer.as_ref().map_or(Ok(()), |mut producer| producer.write_all(&bytes))?)
    }

    /// Sends the new records to a follower that waits for them.
    fn replicate(&self, to: &mut Connection) -> Result<()> {
        let is_waiting = |(confirmed, sent): &(usize, usize)| confirmed == sent && *sent < self.appends.len();
        let Some((confirmed, _)) = to.copied.filter(is_waiting) else { return Ok(()) };
        to.copied = Some((confirmed, self.appends.len()));
        let runs = self.appends[confirmed..].chunk_by(|a, b| a.0 == b.0);
        let pieces: Vec<_> = runs.map(|run| (run[0].0, run[0].1.start..run[run.len() - 1].1.end)).collect();
        let mut out = Vec::new();
        out.put_u32(8 + pieces.iter().map(|(_, range)| 8 + (range.end - range.start) as u32).sum::<u32>());
        out.put_u32(self.topic);
        out.put_u32(pieces.len() as u32);
        for (partition, range) in &pieces {
            out.put_u32(*partition as u32);
            out.put_u32((range.end - range.start) as u32);
        }
        for (partition, Range { mut start, end }) in pieces {
            let file = &self.logs[partition].file;
            if end - start < SENDFILE_FROM_BYTES {
                let at = out.len();
                out.resize(at + (end - start) as usize, 0);
                file.read_exact_at(&mut out[at..], start)?;
                continue;
            }
            if !out.is_empty() && SockRef::from(&to.stream).send_with_flags(&out, libc::MSG_MORE)? < out.len() {
                return Err("a short write".into());
            }
            out.clear();
            while start < end {
                let count = (end - start) as usize;
                sendfile(&to.stream, file, Some(&mut start), count)?;
            }
        }
        Ok(to.stream.write_all(&out)?)
    }

    /// The response to a request of [`Admin`](crate::admin::Admin).
    fn administer(&mut self, key: i16, frame: &[u8], folder: &Path) -> Result<Vec<u8>> {
        let version = (&frame[2..]).get_i16();
        let mut out = [&[0; 4], &frame[4..8]].concat();
        match key {
            2 => {
                let end = |log: &Log| ListOffsetsPartitionResponse::default().with_offset(log.next_offset);
                let topic = ListOffsetsTopicResponse::default().with_partitions(self.logs.iter().map(end).collect());
                ListOffsetsResponse::default().with_topics(vec![topic]).encode(&mut out, version)?;
            }
            3 => {
                let topic = MetadataResponseTopic::default().with_partitions(vec![Default::default(); self.logs.len()]);
                MetadataResponse::default().with_topics(vec![topic]).encode(&mut out, version)?;
            }
            18 => ApiVersionsResponse::default().encode(&mut out, version)?,
            19 => {
                let request =
                    CreateTopicsRequest::decode(&mut Bytes::copy_from_slice(&frame[HEADER_BYTES..]), version)?;
                self.topic += 1;
                self.logs = request.topics[0].assignments.iter().map(|_| Log::new(folder)).collect::<Result<_>>()?;
                CreateTopicsResponse::default()
                    .with_topics(vec![CreatableTopicResult::default()])
                    .encode(&mut out, version)?;
            }
            20 => {
                self.logs.clear();
                DeleteTopicsResponse::default()
                    .with_responses(vec![DeletableTopicResult::default()])
                    .encode(&mut out, version)?;
            }
            _ => return Err(format!("API {key} is not supported").into()),
        }
        let length = out.len() as u32 - 4;
        out[..4].copy_from_slice(&length.to_be_bytes());
        Ok(out)
    }
}
