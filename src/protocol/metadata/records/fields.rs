//! The encoding of the types that only metadata records contain.

use super::{LeaderRecoveryState, NewLeader};
use crate::metadata::{
    Acl, Endpoint, EntityName, Operation, PatternType, Permission, QuotaValue, ResourceType, ScramCredential,
    SecurityProtocol, SupportedFeature,
};
use crate::types::{BrokerId, TopicName};
use crate::wire::codec::{DecodeError, conversions, layouts};

layouts! {
    struct Acl { resource_type; resource_name; pattern_type; principal; host; operation; permission; }
    struct Endpoint { name; host; port; protocol; } tagged {}
    struct ScramCredential { salt; stored_key; server_key; iterations; }
    struct SupportedFeature { name; min_level; max_level; } tagged {}
}

/// Enums are encoded as their codes.
macro_rules! codes {
    ($($type:ident($code:ident, $from_code:ident, $name:literal))+) => {
        conversions! {$(
            $type => $code {
                read(code) => $type::$from_code(code).ok_or_else(|| unknown_code($name, code.into()))?;
                write(value) => value.code();
            }
        )+}
    };
}

codes! {
    LeaderRecoveryState(i8, from_code, "leader recovery state")
    Operation(i8, from_code, "ACL operation")
    PatternType(i8, from_code, "ACL pattern type")
    Permission(i8, from_code, "ACL permission type")
    ResourceType(i8, from_code, "ACL resource type")
    SecurityProtocol(i16, from_code, "security protocol")
}

conversions! {
    /// A signed number that is never negative.
    u32 => i32 {
        read(number) => u32::try_from(number).map_err(|_| DecodeError::Negative("a count"))?;
        write(number) => number.cast_signed();
    }
    /// The empty string stands for no topic.
    Option<TopicName> => String {
        read(name) => if name.is_empty() { None } else { Some(TopicName::new(&name)?) };
        write(name) => name.as_ref().map_or("", TopicName::as_str).to_owned();
    }
    /// −1 stands for no broker.
    Option<BrokerId> => BrokerId {
        read(broker) => (broker.0 >= 0).then_some(broker);
        write(broker) => broker.unwrap_or(BrokerId(-1));
    }
    /// −2 stands for an unchanged leader.
    NewLeader => i32 {
        read(id) => if id == -2 { NewLeader::Unchanged } else { NewLeader::Elected((id >= 0).then_some(BrokerId(id))) };
        write(leader) => match leader {
            NewLeader::Unchanged => -2,
            NewLeader::Elected(broker) => broker.map_or(-1, |broker| broker.0),
        };
    }
    /// −1 stands for an unchanged state.
    Option<LeaderRecoveryState> => i8 {
        read(code) => match LeaderRecoveryState::from_code(code) {
            None if code != -1 => return Err(unknown_code("leader recovery state", code.into())),
            state => state,
        };
        write(state) => state.map_or(-1, LeaderRecoveryState::code);
    }
    /// The change of a flag: 1 sets it, −1 clears it, 0 stands for no change.
    Option<bool> => i8 {
        read(change) => (change != 0).then_some(change > 0);
        write(change) => change.map_or(0, |is_set| if is_set { 1 } else { -1 });
    }
    /// A null name stands for the default entity.
    EntityName => Option<String> {
        read(name) => name.map_or(EntityName::Default, EntityName::Named);
        write(name) => match name {
            EntityName::Default => None,
            EntityName::Named(name) => Some(name.clone()),
        };
    }
    /// The bits of a value, and whether it is removed.
    Option<QuotaValue> => (i64, bool) {
        read((bits, is_removed)) => (!is_removed).then_some(QuotaValue(f64::from_bits(bits.cast_unsigned())));
        write(value) => (value.map_or(0.0, |value| value.0).to_bits().cast_signed(), value.is_none());
    }
}

fn unknown_code(name: &'static str, code: i16) -> DecodeError {
    DecodeError::UnknownCode { name, code }
}
