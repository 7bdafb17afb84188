//! Replaces values that must differ between two brokers, by a table that gives the reason for each rule.
//!
//! A counted placeholder stands for the same value everywhere in a run, so that the test still compares equality between fields
//! and between responses.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use uuid::Uuid;

use super::render::Value;

/// The replacement for the value of a field.
enum Placeholder {
    /// `<name 1>`, `<name 2>` and so on, in the order in which the values first appear. −1, the empty id and, except for
    /// producers, 0 stay.
    Counted(&'static str),
    /// The same text for every value. −1 and null stay.
    Fixed(&'static str),
}

use Placeholder::{Counted, Fixed};

/// Producer ids start at 0.
const PRODUCER_ID: &str = "producer id";

/// The random ids that coordinators assign to members.
const MEMBER: &str = "member";

/// The response or record that contains the field (`*`: any), the field, its placeholder, and why it must differ.
const RULES: &[(&str, &str, Placeholder, &str)] = &[
    ("*", "cluster_id", Fixed("<cluster id>"), "random for each cluster"),
    ("*", "host", Fixed("<host>"), "the address of the broker or of a client"),
    ("*", "port", Fixed("<port>"), "free ports"),
    ("*", "topic_id", Counted("topic id"), "random for each topic"),
    ("*", "producer_id", Counted(PRODUCER_ID), "counts all producers"),
    ("*", "session_id", Counted("session id"), "random"),
    ("*", "member_id", Counted(MEMBER), "random"),
    ("*", "leader", Counted(MEMBER), "the id of a member"),
    ("*", "log_append_time_ms", Fixed("<time>"), "the broker's clock"),
    ("Batch", "log_append_time", Fixed("<time>"), "the broker's clock"),
    ("*", "log_dir", Fixed("<log directory>"), "the data directory"),
    ("*", "total_bytes", Fixed("<bytes>"), "the size of the machine's disk"),
    ("*", "usable_bytes", Fixed("<bytes>"), "the free space on the machine's disk"),
    (
        "ApiVersionsResponse",
        "finalized_features_epoch",
        Fixed("<epoch>"),
        "depends on other records in the metadata log",
    ),
    ("DescribeQuorumResponse", "leader_epoch", Fixed("<epoch>"), "counts controller elections"),
    ("DescribeQuorumResponse", "high_watermark", Fixed("<offset>"), "depends on other records in the metadata log"),
    ("DescribeQuorumResponse", "log_end_offset", Fixed("<offset>"), "depends on other records in the metadata log"),
    ("DescribeQuorumResponse", "last_fetch_timestamp", Fixed("<time>"), "the broker's clock"),
    ("DescribeQuorumResponse", "last_caught_up_timestamp", Fixed("<time>"), "the broker's clock"),
];

/// In any text, the part between these two becomes `<times>`: the limits of a timestamp, which depend on the clock.
const TIMES: (&str, &str) = ("within [", "]");

/// Apache Kafka's message for some denied requests contains memory addresses. It is replaced by the message of other responses.
const REQUEST: (&str, &str) = ("Request Request(", "Cluster authorization failed.");

/// Sorts by the whole item.
const EVERYTHING: &str = "*";

/// Sorts by the name of a topic, also if the item only has its id.
const TOPIC: &str = "topic";

/// Lists that Apache Kafka returns in the order of a hash table: the response, the list, and the key to sort it by.
const UNORDERED: &[(&str, &str, &str)] = &[
    ("MetadataResponse", "topics", "name"),
    ("ApiVersionsResponse", "supported_features", "name"),
    ("ApiVersionsResponse", "finalized_features", "name"),
    ("ProduceResponse", "partition_responses", "index"),
    ("ListOffsetsResponse", "partitions", "partition_index"),
    ("CreateTopicsResponse", "topics", "name"),
    ("CreateTopicsResponse", "configs", "name"),
    ("CreatePartitionsResponse", "results", "name"),
    ("DeleteTopicsResponse", "responses", "name"),
    ("DescribeConfigsResponse", "configs", "name"),
    ("AlterClientQuotasResponse", "entity", "entity_type"),
    ("DescribeClientQuotasResponse", "entity", "entity_type"),
    ("DescribeClientQuotasResponse", "values", "key"),
    ("DescribeClientQuotasResponse", "entries", EVERYTHING),
    ("AlterUserScramCredentialsResponse", "results", "user"),
    ("DescribeUserScramCredentialsResponse", "credential_infos", "mechanism"),
    ("DescribeUserScramCredentialsResponse", "results", "user"),
    ("DescribeLogDirsResponse", "topics", "name"),
    ("DescribeLogDirsResponse", "partitions", "partition_index"),
    ("ListConfigResourcesResponse", "config_resources", "resource_name"),
    ("IncrementalAlterConfigsResponse", "responses", "resource_name"),
    ("OffsetCommitResponse", "topics", TOPIC),
    ("OffsetCommitResponse", "partitions", "partition_index"),
    ("OffsetFetchResponse", "topics", TOPIC),
    ("OffsetFetchResponse", "partitions", "partition_index"),
    ("OffsetDeleteResponse", "topics", "name"),
    ("OffsetDeleteResponse", "partitions", "partition_index"),
    ("ListGroupsResponse", "groups", "group_id"),
    ("DescribeGroupsResponse", "groups", "group_id"),
    ("DeleteGroupsResponse", "results", "group_id"),
    ("ConsumerGroupDescribeResponse", "groups", "group_id"),
    ("ConsumerGroupDescribeResponse", "subscribed_topic_names", EVERYTHING),
    ("StreamsGroupHeartbeatResponse", "active_tasks", "subtopology_id"),
    ("ShareGroupDescribeResponse", "groups", "group_id"),
    ("DescribeShareGroupOffsetsResponse", "groups", "group_id"),
    ("DescribeShareGroupOffsetsResponse", "topics", "topic_name"),
    ("DescribeShareGroupOffsetsResponse", "partitions", "partition_index"),
    ("AlterShareGroupOffsetsResponse", "responses", "topic_name"),
    ("AlterShareGroupOffsetsResponse", "partitions", "partition_index"),
    ("DeleteShareGroupOffsetsResponse", "responses", "topic_name"),
    ("AlterConfigsResponse", "responses", "resource_name"),
    ("ListTransactionsResponse", "transaction_states", "transactional_id"),
    ("DescribeAclsResponse", "resources", EVERYTHING),
    ("DescribeAclsResponse", "acls", EVERYTHING),
    ("DeleteAclsResponse", "matching_acls", EVERYTHING),
    ("AddPartitionsToTxnResponse", "results_by_topic_v3_and_below", "name"),
    ("AddPartitionsToTxnResponse", "topic_results", "name"),
    ("AddPartitionsToTxnResponse", "results_by_partition", "partition_index"),
];

/// The placeholders of one run.
pub struct Names {
    /// The prefix of all topics of the run.
    prefix: String,
    /// Texts that are replaced wherever they appear.
    pieces: Vec<(String, String)>,
    counted: HashMap<(&'static str, String), String>,
}

impl Names {
    pub fn new(prefix: &str, data: &str) -> Names {
        let pieces = vec![(data.to_owned(), "<log directory>".to_owned())];
        Names { prefix: prefix.to_owned(), pieces, counted: HashMap::new() }
    }

    /// Registers the id of a topic of the run, in both of its text formats.
    pub fn add_topic(&mut self, topic: &str, id: Uuid) {
        let name = format!("<id of {}>", topic.replace(&self.prefix, ""));
        self.counted.insert(("topic id", id.to_string()), name.clone());
        self.pieces.push((URL_SAFE_NO_PAD.encode(id.as_bytes()), name));
    }

    /// Registers the id of the run's producer.
    pub fn add_producer(&mut self, id: i64) {
        self.counted.insert((PRODUCER_ID, id.to_string()), "<id of the producer>".to_owned());
    }

    /// Returns a number, an id or null with its placeholder.
    pub fn bare(&mut self, root: &str, field: &str, value: &str) -> String {
        match placeholder_for(root, field) {
            None => value.to_owned(),
            Some(Fixed(words)) => if value == "-1" || value == "null" { value } else { words }.to_owned(),
            Some(Counted(kind)) => {
                let is_none = value == "0" && *kind != PRODUCER_ID;
                if is_none || value == "-1" || value == Uuid::nil().to_string() {
                    return value.to_owned();
                }
                self.count(kind, value)
            }
        }
    }

    fn count(&mut self, kind: &'static str, value: &str) -> String {
        let next = 1 + self.counted.keys().filter(|(of, _)| *of == kind).count();
        self.counted.entry((kind, value.to_owned())).or_insert_with(|| format!("<{kind} {next}>")).clone()
    }

    /// Returns a text with its placeholders.
    pub fn text(&mut self, root: &str, field: &str, text: &str) -> String {
        match placeholder_for(root, field) {
            Some(Fixed(words)) => return (*words).to_owned(),
            Some(Counted(kind)) if !text.is_empty() => return self.count(kind, text),
            Some(Counted(_)) | None => {}
        }
        if text.starts_with(REQUEST.0) {
            return REQUEST.1.to_owned();
        }
        let shown = without_times(&text.replace(&self.prefix, ""));
        self.pieces.iter().fold(shown, |shown, (piece, words)| shown.replace(piece, words))
    }

    /// Sorts the lists that have no defined order.
    pub fn sort(&self, root: &str, value: &mut Value) {
        match value {
            Value::List(items) => items.iter_mut().for_each(|item| self.sort(root, item)),
            Value::Struct(_, fields) => {
                for (name, value) in fields {
                    self.sort(root, value);
                    let Some((.., key)) = UNORDERED.iter().find(|(of, list, _)| (*of, *list) == (root, name)) else {
                        continue;
                    };
                    if let Value::List(items) = value {
                        items.sort_by_key(|item| self.sort_key(item, key));
                    }
                }
            }
            Value::Text(_) | Value::Bytes(_) | Value::Bare(_) => {}
        }
    }

    fn sort_key(&self, item: &Value, key: &str) -> (usize, String) {
        if key == EVERYTHING {
            return (0, format!("{item:?}"));
        }
        let Value::Struct(_, fields) = item else { panic!("only structs are sorted: {item:?}") };
        let find = |key: &str| fields.iter().find(|(name, _)| name == key).map(|(_, value)| value);
        if key == TOPIC {
            let known = match find("topic_id") {
                Some(Value::Bare(id)) => self.counted.get(&("topic id", id.clone())),
                _ => None,
            };
            return (0, format!("{:?} {known:?}", find("name")));
        }
        match find(key).expect("the key is one of the fields") {
            Value::Text(text) => (0, text.clone()),
            // Longer numbers are larger.
            Value::Bare(text) => (text.len(), text.clone()),
            value => panic!("the key is a plain value: {value:?}"),
        }
    }
}

fn without_times(text: &str) -> String {
    let (start, end) = TIMES;
    let found = text.split_once(start).and_then(|(before, rest)| Some((before, rest.split_once(end)?)));
    match found {
        Some((before, (_, after))) => format!("{before}{start}<times>{end}{after}"),
        None => text.to_owned(),
    }
}

fn placeholder_for(root: &str, field: &str) -> Option<&'static Placeholder> {
    let rule = RULES.iter().find(|(of, named, ..)| (*of == "*" || *of == root) && *named == field)?;
    Some(&rule.2)
}
