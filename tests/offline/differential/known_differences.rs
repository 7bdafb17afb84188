//! Accepted differences from Apache Kafka, each with its reason. An entry without a difference fails the test.

use crate::scenarios::golden::Answers;
use crate::scenarios::render::Line;

/// The value shown for a field that only one of the two brokers returns.
pub const ABSENT: &str = "absent";

/// A field whose value differs.
pub struct Difference {
    pub scenario: &'static str,
    /// The step. Here and below, `*` matches any text.
    pub step: &'static str,
    /// The path of the field.
    pub field: &'static str,
    pub kafka: &'static str,
    pub ours: &'static str,
    pub reason: &'static str,
}

/// The accepted differences, except those in `share_differences.rs`.
pub const ACCEPTED: &[Difference] = &[
    accepted("create-topics", "*", "topics[*].configs[2].config_source", "3", "5", ELR),
    accepted(
        "create-topics",
        "no time",
        "*",
        "*",
        "*",
        "the topic exists before the response, however short the timeout",
    ),
    accepted("produce", "*", "responses[0].partition_responses[*].error_message", "null", "*", BATCH_MESSAGE),
    accepted(
        "produce",
        "*",
        "responses[0].partition_responses[*].log_start_offset",
        "0",
        "-1",
        "a rejected batch needs no log start offset",
    ),
    accepted("produce", "batch: trailing bytes*", "*", "*", "*", STRICTER),
    accepted("produce", "batch: marked as LogAppendTime*", "*", "*", "*", STRICTER),
    accepted("produce", "batch: a negative epoch*", "*", "*", "*", STRICTER),
    accepted("produce", "batch: an unknown codec", "*", "*", "*", FAILS),
    accepted(
        "produce",
        "batch: invalid gzip*",
        "*",
        "*",
        "*",
        "not yet: only the header of compressed batches is validated",
    ),
    accepted(
        "produce-in-transactions",
        "*",
        "responses[0].partition_responses[*].error_message",
        "null",
        "*",
        BATCH_MESSAGE,
    ),
    accepted(
        "produce-in-transactions",
        "*",
        "responses[0].partition_responses[0].log_start_offset",
        "0",
        "-1",
        "a rejected batch needs no log start offset",
    ),
    accepted("write-txn-markers", "of an earlier epoch", "*", "*", "*", FAILS),
    accepted(
        "describe-producers",
        "in a transaction",
        "topics[0].partitions[2].error_message",
        "null",
        "*",
        "the message names what is unknown",
    ),
    accepted(
        "produce",
        "batch: transactional without a producer",
        "*",
        "*",
        "*",
        "the missing producer id is detected first",
    ),
    accepted("produce", "one partition twice", "*", "*", "*", "both batches are stored; Kafka drops the first"),
    accepted("fetch", "-1 bytes of a partition", "*", "*", "*", FAILS),
    accepted("fetch", "an unknown isolation level", "*", "*", "*", FAILS),
    accepted("list-offsets", "an unknown isolation level", "*", "*", "*", FAILS),
    accepted(
        "delete-records",
        "one partition twice",
        "topics[0].partitions[1]*",
        ABSENT,
        "*",
        "each entry has a result",
    ),
    accepted("guarded-consumer-group-heartbeat", "topic *", "member_epoch", "2", "*", ONLY_MEMBER),
    accepted("guarded-consumer-group-heartbeat", "topic *", "assignment.topic_partitions*", "*", "*", ONLY_MEMBER),
    accepted(
        "streams-group-describe",
        "a group that is not ready",
        "*unknown_tagged_fields*",
        "*",
        "*",
        "a tagged field, which other clients skip, says why",
    ),
    accepted(
        "streams-group-heartbeat",
        "another topology in an empty group",
        "*",
        "*",
        "*",
        "an empty group accepts a new topology",
    ),
    accepted(
        "get-telemetry-subscriptions",
        "*",
        "delta_temporality",
        "true",
        "false",
        "totals stay right when a push is lost",
    ),
    accepted("metadata", "neither name nor id", "*", "*", "*", FAILS),
    accepted("incremental-alter-configs", "operation *", "*", "*", "*", FAILS),
    accepted("alter-configs", "resource type *", "responses[0].error_message", "*", "*", RESOURCE_TYPE),
    accepted("incremental-alter-configs", "resource type *", "responses[0].error_message", "*", "*", RESOURCE_TYPE),
    accepted(
        "alter-client-quotas",
        "afterwards: the user",
        "entries[1].values[2].value",
        "1024.0",
        "1.5",
        "a duplicate entity is left unchanged; Kafka reports the same error but applies one change",
    ),
    accepted("update-features", "an unknown level", "error_message", "*", "*", FEATURES),
    accepted("describe-topic-partitions", "no name", "topics[0].*", "*", "*", FAILS),
    accepted("describe-configs", "resource type *", "results[0].error_message", "*", "*", "the message names the type"),
    accepted(
        "describe-quorum",
        "the quorum",
        "nodes[0].listeners[0].name",
        "\"CONTROLLER\"",
        "\"PLAINTEXT\"",
        LISTENER,
    ),
    accepted("api-versions", "a client with a name", "supported_features*", "*", "*", FEATURES),
    accepted("api-versions", "a client with a name", "finalized_features*", "*", "*", FEATURES),
    accepted(
        "unregister-controller",
        "controller 1",
        "error_message",
        "*",
        "*",
        "every voter is refused, not only the active one",
    ),
    accepted("add-raft-voter", "*", "error_message", "*", "*", VOTER_MESSAGE),
    accepted("remove-raft-voter", "*", "error_message", "*", "*", VOTER_MESSAGE),
    accepted("guarded-add-raft-voter", "with it", "error_message", "*", "*", VOTER_MESSAGE),
    accepted("guarded-remove-raft-voter", "with it", "error_message", "*", "*", VOTER_MESSAGE),
    accepted("guarded-alter-configs", "all", "responses[0].error_message", "null", "*", DENIED_MESSAGE),
    accepted("guarded-incremental-alter-configs", "all", "responses[0].error_message", "null", "*", DENIED_MESSAGE),
    accepted("guarded-create-acls", "any *", "*", "*", "*", FAILS),
    accepted("guarded-create-acls", "a pattern that matches", "*", "*", "*", FAILS),
    accepted(
        "guarded-describe-user-scram-credentials",
        "without a permission",
        "*",
        "*",
        "*",
        "the message is not repeated",
    ),
];

const ELR: &str =
    "Kafka sets min.insync.replicas for the cluster when eligible leader replicas are a feature (KIP-966)";
const BATCH_MESSAGE: &str = "the message explains what is wrong with the batch; Kafka has none";
const STRICTER: &str = "no client creates such a batch; Kafka changes and accepts it";
const ONLY_MEMBER: &str = "an only member need not wait for the minimum time between assignments";
const DENIED_MESSAGE: &str = "the message names what is denied, as in Kafka until 4.3";
pub const FAILS: &str = "Kafka fails with an exception, UNKNOWN_SERVER_ERROR";
const RESOURCE_TYPE: &str = "the message names the unsupported type";
const VOTER_MESSAGE: &str = "the message says what the voter lacks, or has the ID of the cluster";
const LISTENER: &str = "there is no controller listener";
const FEATURES: &str =
    "a single broker begins without eligible leader replicas, and supports fewer levels of metadata.version";

pub const fn accepted(
    scenario: &'static str,
    step: &'static str,
    field: &'static str,
    kafka: &'static str,
    ours: &'static str,
    reason: &'static str,
) -> Difference {
    Difference { scenario, step, field, kafka, ours, reason }
}

/// A field whose values differ.
#[derive(Debug)]
pub struct Found {
    pub scenario: &'static str,
    pub step: String,
    pub version: i16,
    pub field: String,
    pub expected: String,
    pub actual: String,
}

impl Found {
    /// Whether the field differs in the same way in another version.
    pub fn is_like(&self, other: &Found) -> bool {
        let all = |found: &Found| [&found.step, &found.field, &found.expected, &found.actual].map(String::clone);
        self.scenario == other.scenario && all(self) == all(other)
    }
}

/// Returns every field of the scenario that differs from the recorded response.
pub fn differences(scenario: &'static str, recorded: &Answers, ours: &Answers) -> Vec<Found> {
    let steps = |answers: &Answers| answers.steps.iter().map(|(step, _)| step.clone()).collect::<Vec<_>>();
    assert_eq!(steps(recorded), steps(ours), "{scenario}: its steps changed, record the responses again");
    let mut found = Vec::new();
    for ((step, recorded), (_, ours)) in recorded.steps.iter().zip(&ours.steps) {
        assert!(
            recorded.keys().eq(ours.keys()),
            "{scenario}, {step}: its versions changed, record the responses again"
        );
        for ((version, theirs), ours) in recorded.iter().zip(ours.values()) {
            let differing = differing(theirs, ours).into_iter().map(|(field, expected, actual)| Found {
                scenario,
                step: step.clone(),
                version: *version,
                field,
                expected,
                actual,
            });
            found.extend(differing);
        }
    }
    found
}

fn differing(theirs: &[Line], ours: &[Line]) -> Vec<(String, String, String)> {
    let value_in = |lines: &[Line], path: &str| {
        let values: Vec<&str> =
            lines.iter().filter(|(field, _)| field == path).map(|(_, value)| value.as_str()).collect();
        if values.is_empty() { ABSENT.to_owned() } else { values.join(", ") }
    };
    let mut paths: Vec<&str> = Vec::new();
    for (path, _) in theirs.iter().chain(ours) {
        if !paths.contains(&path.as_str()) {
            paths.push(path);
        }
    }
    let both = paths.into_iter().map(|path| (path.to_owned(), value_in(theirs, path), value_in(ours, path)));
    both.filter(|(_, kafka, ours)| kafka != ours).collect()
}

impl Difference {
    /// Whether this entry covers the difference.
    pub fn explains(&self, found: &Found) -> bool {
        self.scenario == found.scenario
            && matches(self.step, &found.step)
            && matches(self.field, &found.field)
            && matches(self.kafka, &found.expected)
            && matches(self.ours, &found.actual)
    }
}

/// Whether the text matches the pattern, in which `*` stands for any text.
pub fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, rest)) => text
            .strip_prefix(start)
            .is_some_and(|text| (0..=text.len()).any(|at| text.is_char_boundary(at) && matches(rest, &text[at..]))),
    }
}

#[test]
fn a_star_matches_any_text() {
    assert!(matches("topics[*].id", "topics[10].id") && matches("*", "") && matches("a*b*", "axxbyy"));
    assert!(!matches("topics[*].id", "topics[10].ids") && !matches("a", "ab"));
}
