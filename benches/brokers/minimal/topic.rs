//! The leader's only topic, and the requests of Kafka's protocol for it.

use super::HEADER_BYTES;
use super::log::Log;
use crate::Result;
use crate::frames::verify_batches;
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
use std::io::Write;
use std::net::TcpStream;
use std::ops::Range;
use std::path::PathBuf;

pub struct Topic {
    pub folder: PathBuf,
    /// Counts the topics.
    pub number: u32,
    pub logs: Vec<Log>,
}

impl Topic {
    /// Gives the batch of a Produce request its offset, and adds the response to `out`. Returns its partition and its place in `input`.
    pub fn accept(
        &mut self,
        input: &mut [u8],
        frame: Range<usize>,
        out: &mut Vec<u8>,
    ) -> Result<(usize, Range<usize>)> {
        // They follow the transactional ID, acks and timeout.
        let (names, partition) = names(input, frame.start + HEADER_BYTES + 8);
        let (log, batch) = (&mut self.logs[partition], names.end + 4..frame.end);
        out.put_u32(names.len() as u32 + 40);
        out.put_slice(&input[frame.start + 4..][..4]);
        out.put_slice(&input[names]);
        out.put_i16(0);
        out.put_i64(log.next_offset);
        out.put_bytes(0, 26);
        input[batch.start..][..8].copy_from_slice(&log.next_offset.to_be_bytes());
        log.next_offset = verify_batches(&input[batch.clone()], log.next_offset)?.0;
        Ok((partition, batch))
    }

    /// Answers a Fetch request for one partition. Returns `false` if it must wait for records.
    pub fn fetch(&self, frame: &[u8], mut to: &TcpStream) -> Result<bool> {
        // They follow the replica, the limits and the session.
        let (names, partition) = names(frame, HEADER_BYTES + 25);
        let (offset, bytes) = ((&frame[names.end + 4..]).get_i64(), (&frame[names.end + 20..]).get_u32());
        let Some(log) = self.logs.get(partition).filter(|log| offset < log.next_offset) else { return Ok(false) };
        let range = log.find(offset, bytes.into());
        let (mut out, length) = (Vec::with_capacity(2048), (range.end - range.start) as u32);
        out.put_u32(names.len() as u32 + 52 + length);
        out.put_slice(&frame[4..8]);
        out.put_bytes(0, 10);
        out.put_slice(&frame[names]);
        out.put_bytes(0, 34);
        out.put_u32(length);
        log.send(range, &mut out, to)?;
        to.write_all(&out)?;
        Ok(true)
    }

    /// The response to a request of [`Admin`](crate::admin::Admin).
    pub fn administer(&mut self, key: i16, frame: &[u8]) -> Result<Vec<u8>> {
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
                self.number += 1;
                let count = request.topics[0].num_partitions.max(request.topics[0].assignments.len() as i32);
                self.logs = (0..count).map(|_| Log::new(&self.folder)).collect::<Result<_>>()?;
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

/// The place of one topic and one partition, which a response repeats, and that partition.
fn names(input: &[u8], start: usize) -> (Range<usize>, usize) {
    let end = start + 14 + usize::from((&input[start + 4..]).get_u16());
    (start..end, (&input[end - 4..]).get_u32() as usize)
}
