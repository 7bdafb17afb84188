//! Control records of the metadata log: elections, voters, and the frame of a snapshot.
//!
//! Their key is a version (2 bytes, 0) and a type (2 bytes). The quorum writes them; they change no metadata.
//!
//! Source: `ControlRecordType`, `ControlRecordUtils`.

use crate::wire::Malformed;
use crate::wire::codec::{Dialect, Format, Reader};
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
                        $($check(&mut Reader::with_dialect(value, Format::FLEXIBLE, Dialect::Metadata)).ok()?;)?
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

const UUID_BYTES: usize = 16;

/// Checks that the lists have their elements. The decoder allocates memory for any count that a record claims.
fn skip_leader_change(reader: &mut Reader<'_>) -> Result<(), Malformed> {
    let has_directories = reader.int16("the version")? != 0;
    reader.int32("the leader")?;
    let skip_voter = |voter: &mut Reader<'_>| skip_last_fields(voter, if has_directories { 4 + UUID_BYTES } else { 4 });
    skip_list(reader, skip_voter)?;
    skip_list(reader, skip_voter)
}

/// As [`skip_leader_change`].
fn skip_voters(reader: &mut Reader<'_>) -> Result<(), Malformed> {
    reader.int16("the version")?;
    skip_list(reader, |voter| {
        voter.take(4 + UUID_BYTES, "a voter")?;
        skip_list(voter, |endpoint| {
            endpoint.nullable_string_bytes("a listener")?;
            endpoint.nullable_string_bytes("a host")?;
            skip_last_fields(endpoint, 2)
        })?;
        // The supported versions are a struct of their own.
        skip_last_fields(voter, 4)?;
        skip_last_fields(voter, 0)
    })
}

fn skip_list(
    reader: &mut Reader<'_>,
    skip: impl Fn(&mut Reader<'_>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    (0..reader.nullable_length("a list")?.unwrap_or(0)).try_for_each(|_| skip(reader))
}

/// Skips the end of a struct: this many bytes, and the tagged fields.
fn skip_last_fields(reader: &mut Reader<'_>, bytes: usize) -> Result<(), Malformed> {
    reader.take(bytes, "a struct")?;
    reader.skip_tagged_fields("a struct")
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
