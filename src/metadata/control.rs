//! Control records of the metadata log: elections, voters, and the frame of a snapshot.
//!
//! Their key is a version (2 bytes, 0) and a type (2 bytes). The quorum writes them; they change no metadata.
//!
//! Source: `ControlRecordType`, `ControlRecordUtils`.

use super::records::InvalidRecord;
use super::records::fields::{read_length, read_tagged_fields, take};
use bytes::Bytes;
use kafka_protocol::messages::{
    KRaftVersionRecord, LeaderChangeMessage, SnapshotFooterRecord, SnapshotHeaderRecord, VotersRecord,
};
use kafka_protocol::protocol::{Decodable, Encodable};

const KEY_VERSION: i16 = 0;

macro_rules! control_records {
    ($($(#[$doc:meta])* $code:literal $variant:ident($message:ty) $(after $check:ident)?,)+) => {
        /// A control record of the metadata log.
        #[derive(Clone, Debug, PartialEq)]
        pub enum ControlRecord {
            $($(#[$doc])* $variant($message),)+
        }

        impl ControlRecord {
            /// Decodes a record; `None` if its type is unknown or its value is damaged.
            pub fn decode(key: &[u8], value: &[u8]) -> Option<ControlRecord> {
                let code = i16::from_be_bytes(*key.last_chunk()?);
                match code {
                    $($code => {
                        $($check(&mut &value[..]).ok()?;)?
                        <$message>::decode(&mut Bytes::copy_from_slice(value), 0).ok().map(ControlRecord::$variant)
                    })+
                    _ => None,
                }
            }

            /// The key and the value.
            pub fn encode(&self) -> (Vec<u8>, Vec<u8>) {
                let mut value = Vec::new();
                let (code, encoded): (i16, _) = match self {
                    $(ControlRecord::$variant(message) => ($code, message.encode(&mut value, 0)),)+
                };
                encoded.expect("version 0 has all fields that are set");
                ([KEY_VERSION.to_be_bytes(), code.to_be_bytes()].concat(), value)
            }
        }
    };
}

control_records! {
    /// An epoch begins.
    2 LeaderChange(LeaderChangeMessage) after skip_leader_change,
    /// A snapshot begins.
    3 SnapshotHeader(SnapshotHeaderRecord),
    /// A snapshot ends.
    4 SnapshotFooter(SnapshotFooterRecord),
    /// The level of `kraft.version`; 1 allows the voters to change (KIP-853).
    5 KRaftVersion(KRaftVersionRecord),
    /// The voters of the quorum from here on.
    6 Voters(VotersRecord) after skip_voters,
}

const UUID_BYTES: u32 = 16;

/// Checks that the lists have their elements. The decoder allocates memory for any count that a record claims.
fn skip_leader_change(input: &mut &[u8]) -> Result<(), InvalidRecord> {
    let has_directories = take(input, 2)? != [0, 0];
    take(input, 4)?;
    let skip_voter = |input: &mut &[u8]| skip_last_fields(input, if has_directories { 4 + UUID_BYTES } else { 4 });
    skip_list(input, skip_voter)?;
    skip_list(input, skip_voter)
}

/// As [`skip_leader_change`].
fn skip_voters(input: &mut &[u8]) -> Result<(), InvalidRecord> {
    take(input, 2)?;
    skip_list(input, |voter| {
        take(voter, 4 + UUID_BYTES)?;
        skip_list(voter, |endpoint| {
            skip_string(endpoint)?;
            skip_string(endpoint)?;
            skip_last_fields(endpoint, 2)
        })?;
        // The supported versions are a struct of their own.
        skip_last_fields(voter, 4)?;
        skip_last_fields(voter, 0)
    })
}

fn skip_list(input: &mut &[u8], skip: impl Fn(&mut &[u8]) -> Result<(), InvalidRecord>) -> Result<(), InvalidRecord> {
    (0..read_length(input)?.unwrap_or(0)).try_for_each(|_| skip(input))
}

fn skip_string(input: &mut &[u8]) -> Result<(), InvalidRecord> {
    let length = read_length(input)?.unwrap_or(0);
    take(input, length).map(drop)
}

/// Skips the end of a struct: this many bytes, and the tagged fields.
fn skip_last_fields(input: &mut &[u8], bytes: u32) -> Result<(), InvalidRecord> {
    take(input, bytes)?;
    read_tagged_fields(input, |_, _| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::{leader_change_message, voters_record};

    #[test]
    fn a_count_of_billions_allocates_nothing() {
        let voter = voters_record::Voter::default().with_endpoints(vec![voters_record::Endpoint::default(); 2]);
        let voters = vec![leader_change_message::Voter::default(); 2];
        let change = LeaderChangeMessage::default().with_voters(voters.clone()).with_granting_voters(voters);
        let voters = VotersRecord::default().with_voters(vec![voter; 2]);
        for record in [ControlRecord::Voters(voters), ControlRecord::LeaderChange(change)] {
            let (key, value) = record.encode();
            assert_eq!(ControlRecord::decode(&key, &value), Some(record));
            for at in 0..value.len() {
                let damaged = [&value[..at], &[0xff, 0xff, 0xff, 0xff, 0x0f], &value[at + 1..]].concat();
                let allocated = allocation_counter::measure(|| drop(ControlRecord::decode(&key, &damaged)));
                assert!(allocated.bytes_total < 100_000, "at byte {at}");
            }
        }
    }
}
