//! What the tests and the benchmarks of this package use. This is no part of the library, and may change with any release.
//!
//! Keep the lists short: the compiler does not report unused code in the types and modules that they name.

pub mod client {
    pub use klamm_client::{quorum_request, salted_password};
}

pub mod config {
    pub use klamm_config::{
        AuthorizerConfig, BrokerConfig, Check, CleanerLimits, Compaction, Disposition, Flags, GROUP_SETTINGS, HostPort,
        LogConfig, NATIVE_KEYS, Password, Setting, Store, SyncMode, TOPIC_SETTINGS, Update, Visibility,
        broker_settings, example_keys, is_fixed_at_start,
    };
}

pub mod metadata {
    pub use klamm_protocol::metadata::records::{AccessControlEntryRecord, ClientQuotaRecord};
    pub use klamm_protocol::metadata::{
        Acl, ClusterImage, EntityName, Operation, PatternType, Permission, QuotaEntity, QuotaValue, ResourceType,
    };
}

pub mod quota {
    pub use klamm_protocol::quota::{ClientIdentity, ClientQuotas, QuotaKind, QuotaStrictness, Windows};
}

pub mod record {
    pub use klamm_base::record::{
        BatchBuilder, BatchInfo, BatchView, Compression, EndMarker, InvalidBatch, Rules, Strictness, TransactionEnd,
        recompress, validate_produced,
    };
}

pub mod runtime {
    pub use klamm_base::runtime::{
        Change, Clock, Disk, DiskWatcher, FileReader, ReadMode, Space, not_in_memory, with_awaited_syncs,
    };
}

#[cfg(feature = "schemas")]
pub mod schema {
    pub use klamm_tools::schema::{Error, Format, Part, Registry, RegistryConfig, SchemaId, Selector, Tagged};
}

pub mod security {
    pub use klamm_client::security::{Authorizer, Principal, Resource};
}

pub mod storage {
    pub use klamm_storage::{
        AppendError, Bound, DataDirectory, Error, LeaderBatch, Log, MetadataLog, Minimum, Outcome, Position, SetAside,
        Slice, StoredMetadata, TransactionRole, Tuning, Verifier, free_in_steps,
    };
}

pub mod types {
    pub use klamm_base::types::{
        BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
        TargetCompression, TimestampMs, TimestampType, TopicId, TopicName, TopicPartition,
    };
}

pub mod wire {
    pub use klamm_protocol::wire::{ApiKey, TopicRef, api, decode, extensions, fetch, guard, produce, share_status};
}
