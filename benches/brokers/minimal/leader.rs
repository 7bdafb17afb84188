//! The leader's loop over its connections.

use super::connection::Connection;
use super::topic::Topic;
use crate::Result;
use bytes::{Buf, BufMut};
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use std::collections::{BTreeMap, VecDeque};
use std::io::{IoSlice, Write};
use std::net::TcpListener;
use std::ops::Range;
use std::path::Path;

const LISTENER: u64 = 0;

pub struct Leader {
    topic: Topic,
    follower_count: usize,
    connections: BTreeMap<u64, Connection>,
    /// For each follower: the appends that were sent to it, and that it has yet to confirm.
    followers: BTreeMap<u64, Range<usize>>,
    /// The partition and the bytes of each append, if there are followers.
    appends: Vec<(usize, Range<u64>)>,
    /// The responses to producers, each with the number of appends that the followers need for it.
    responses: VecDeque<(usize, u64, Vec<u8>)>,
    /// The Fetch requests that wait.
    fetches: Vec<(u64, Vec<u8>)>,
}

impl Leader {
    pub fn new(folder: &Path, follower_count: usize) -> Leader {
        Leader {
            topic: Topic { folder: folder.into(), number: 0, logs: Vec::new() },
            follower_count,
            connections: BTreeMap::new(),
            followers: BTreeMap::new(),
            appends: Vec::new(),
            responses: VecDeque::new(),
            fetches: Vec::new(),
        }
    }

    pub fn run(mut self, listener: &TcpListener) -> Result<()> {
        let (poll, mut events, mut last_id) = (epoll::create(CreateFlags::CLOEXEC)?, Vec::with_capacity(64), LISTENER);
        epoll::add(&poll, listener, EventData::new_u64(LISTENER), EventFlags::IN)?;
        loop {
            rustix::io::retry_on_intr(|| epoll::wait(&poll, spare_capacity(&mut events), None))?;
            for id in events.drain(..).map(|event| event.data.u64()) {
                if id == LISTENER {
                    let connection = Connection::new(listener.accept()?.0)?;
                    last_id += 1;
                    epoll::add(&poll, &connection.stream, EventData::new_u64(last_id), EventFlags::IN)?;
                    self.connections.insert(last_id, connection);
                } else {
                    self.read(id)?;
                }
            }
            self.acknowledge()?;
            self.replicate()?;
            self.fetches.retain(|(id, frame)| {
                self.connections.get(id).is_some_and(|to| matches!(self.topic.fetch(frame, &to.stream), Ok(false)))
            });
        }
    }

    fn read(&mut self, id: u64) -> Result<()> {
        let from = self.connections.get_mut(&id).ok_or("an unknown connection")?;
        if !from.fill() {
            self.connections.remove(&id);
            return Ok(());
        }
        let (mut batches, mut out) = (Vec::with_capacity(16), Vec::with_capacity(1024));
        while let Some(frame) = from.next_frame() {
            match (&from.input[frame.clone()]).get_i16() {
                -1 => _ = self.followers.entry(id).and_modify(|sent| sent.start = sent.end).or_default(),
                0 => batches.push(self.topic.accept(&mut from.input, frame, &mut out)?),
                1 => self.fetches.push((id, from.input[frame].to_vec())),
                key => from.stream.write_all(&self.topic.administer(key, &from.input[frame])?)?,
            }
        }
        batches.sort_by_key(|(partition, _)| *partition);
        let pieces = Vec::from_iter(batches.iter().map(|(_, batch)| IoSlice::new(&from.input[batch.clone()])));
        let mut rest = &pieces[..];
        for run in batches.chunk_by(|a, b| a.0 == b.0) {
            let range = self.topic.logs[run[0].0].append(rest.split_off(..run.len()).unwrap_or_default())?;
            self.appends.extend((self.follower_count > 0).then_some((run[0].0, range)));
        }
        self.responses.extend((!out.is_empty()).then_some((self.appends.len(), id, out)));
        Ok(())
    }

    fn acknowledge(&mut self) -> Result<()> {
        let confirmed = self.followers.values().map(|sent| sent.start).min();
        let common = confirmed.filter(|_| self.followers.len() == self.follower_count).unwrap_or(0);
        let count = self.responses.partition_point(|(needed, ..)| *needed <= common);
        let mut due = self.responses.drain(..count).peekable();
        while let Some((_, id, mut out)) = due.next() {
            while let Some((_, _, more)) = due.next_if(|next| next.1 == id) {
                out.extend(more);
            }
            self.connections.get(&id).map_or(Ok(()), |to| (&to.stream).write_all(&out))?;
        }
        Ok(())
    }

    /// Sends the new records to the followers that wait for them.
    fn replicate(&mut self) -> Result<()> {
        for (id, sent) in
            self.followers.iter_mut().filter(|(_, sent)| sent.start == sent.end && sent.end < self.appends.len())
        {
            sent.end = self.appends.len();
            let runs = self.appends[sent.clone()].chunk_by(|a, b| a.0 == b.0);
            let pieces: Vec<_> = runs.map(|run| (run[0].0, run[0].1.start..run[run.len() - 1].1.end)).collect();
            let (mut out, mut to) = (Vec::with_capacity(2048), &self.connections[id].stream);
            out.put_u32(8 + pieces.iter().map(|(_, range)| 8 + (range.end - range.start) as u32).sum::<u32>());
            out.put_u32(self.topic.number);
            out.put_u32(pieces.len() as u32);
            for (partition, range) in &pieces {
                out.put_u32(*partition as u32);
                out.put_u32((range.end - range.start) as u32);
            }
            for (partition, range) in pieces {
                self.topic.logs[partition].send(range, &mut out, to)?;
            }
            to.write_all(&out)?;
        }
        Ok(())
    }
}
