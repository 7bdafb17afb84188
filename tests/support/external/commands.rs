//! Main classes of Apache Kafka's command-line tools.

pub const BROKER_API_VERSIONS: &str = "org.apache.kafka.tools.BrokerApiVersionsCommand";
pub const CLUSTER_TOOL: &str = "org.apache.kafka.tools.ClusterTool";
pub const CONFIG_COMMAND: &str = "kafka.admin.ConfigCommand";
pub const CONSOLE_CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";
pub const CONSUMER_GROUPS: &str = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
pub const DELETE_RECORDS: &str = "org.apache.kafka.tools.DeleteRecordsCommand";
pub const DUMP_LOG: &str = "org.apache.kafka.tools.DumpLogSegments";
pub const FEATURE_COMMAND: &str = "org.apache.kafka.tools.FeatureCommand";
pub const GET_OFFSETS: &str = "org.apache.kafka.tools.GetOffsetShell";
pub const LEADER_ELECTION: &str = "org.apache.kafka.tools.LeaderElectionCommand";
pub const LOG_DIRS: &str = "org.apache.kafka.tools.LogDirsCommand";
pub const METADATA_QUORUM: &str = "org.apache.kafka.tools.MetadataQuorumCommand";
pub const PRODUCER_PERFORMANCE: &str = "org.apache.kafka.tools.ProducerPerformance";
pub const REASSIGN_PARTITIONS: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
pub const TOPIC_COMMAND: &str = "org.apache.kafka.tools.TopicCommand";
pub const TRANSACTIONS: &str = "org.apache.kafka.tools.TransactionsCommand";
