//! Accepted differences in the APIs of share groups, in the form of `known_differences.rs`.

use super::known_differences::{Difference, FAILS, accepted};

pub const ACCEPTED: &[Difference] = &[
    accepted("share-group-heartbeat", "a first member", "member_epoch", "2", "3", AT_ONCE),
    accepted("share-group-heartbeat", "a first member", "assignment.topic_partitions*", "*", "*", AT_ONCE),
    accepted(
        "share-group-heartbeat",
        "its previous epoch",
        "assignment*",
        "*",
        "*",
        "the member has missed a response, so it gets its partitions again",
    ),
    accepted("share-group-heartbeat", "a member with*", "error_message", "null", "*", SAYS_MORE),
    accepted(
        "describe-share-group-offsets",
        "after the first fetch",
        "groups[0].topics[0].partitions[0].*",
        "-1",
        "*",
        "the start offset is stored at the first fetch",
    ),
    accepted(
        "describe-share-group-offsets",
        "the first records are finished",
        "*.start_offset",
        "0",
        "5",
        "the stored start offset is current; Kafka's is one acknowledgement behind",
    ),
    accepted("describe-share-group-offsets", "*a group that has no name", "groups[0].error_*", "*", "*", NAMELESS),
    accepted(
        "alter-share-group-offsets",
        "the new group",
        "groups[0].group_epoch",
        "1",
        "2",
        "new offsets raise the group epoch, which fences the states before them",
    ),
    accepted(
        "share-group-settings",
        "errors.deadletterqueue.topic.name=__internal",
        "responses[0].error_message",
        "*",
        "*",
        SAYS_MORE,
    ),
    accepted(
        "share-group-settings",
        "errors.deadletterqueue.topic.name=no-prefix",
        "responses[0].error_*",
        "*",
        "*",
        DEAD_LETTERS,
    ),
    accepted(
        "share-group-settings",
        "errors.deadletterqueue.topic.name=dlq.missing",
        "responses[0].error_*",
        "*",
        "*",
        DEAD_LETTERS,
    ),
    accepted("share-group-settings", "*share.record.order*", "*", "*", "*", "only Klamm has order per key"),
    accepted(
        "share-fetch",
        "accepting again",
        "responses[0].partitions[0].acknowledge_error_message",
        "*",
        "*",
        OFFSET_OR_BATCH,
    ),
    accepted("share-fetch", "overlapping ranges", "responses[0].partitions[0].acknowledge_error_*", "*", "*", OVERLAP),
    accepted(
        "share-fetch",
        "records in its middle are finished",
        "responses*",
        "*",
        "*",
        "the window counts undecided records, not offsets",
    ),
    accepted(
        "share-fetch",
        "read_*committed: an aborted transaction",
        "responses[0].partitions[0].acquired_records*",
        "*",
        "*",
        "control batches are never acquired",
    ),
    accepted(
        "share-fetch",
        "an exact limit across batches",
        "responses[0].partitions[0].acquired_records*",
        "*",
        "*",
        JOINED,
    ),
    accepted("share-fetch", "an unknown mode", "error_*", "*", "*", FAILS),
    accepted("share-fetch", "renewing with limits", "error_message", "null", "*", SAYS_MORE),
    accepted("share-sessions", "*", "*error_message", "null", "*", SAYS_MORE),
    accepted(
        "share-sessions",
        "the records of the closed session",
        "responses[0].partitions[0].acquired_records*",
        "*",
        "*",
        JOINED,
    ),
    accepted("share-sessions", "a group without a name", "*", "*", "*", NAMELESS),
    accepted("share-acknowledge", "*", "error_message", "null", "*", SAYS_MORE),
    accepted("share-acknowledge", "overlapping ranges", "responses[0].partitions[0].error_*", "*", "*", OVERLAP),
    accepted(
        "share-acknowledge",
        "a partition that was not fetched",
        "responses[0].partitions[0].error_message",
        "*",
        "*",
        SAYS_MORE,
    ),
    accepted(
        "share-acknowledge",
        "*",
        "responses[0].partitions[0].error_message",
        "*offset*",
        "*batch*",
        OFFSET_OR_BATCH,
    ),
    accepted(
        "initialize-share-state",
        "the last summary",
        "results[0].partitions[0].leader_epoch",
        "0",
        "2",
        LAST_LEADER,
    ),
    accepted(
        "read-share-state-summary",
        "finished records",
        "results[0].partitions[0].leader_epoch",
        "0",
        "2",
        LAST_LEADER,
    ),
    accepted("read-share-state", "an unknown *", "results[0].partitions[0].error_*", "*", "*", NO_PARTITION),
    accepted("write-share-state", "an unknown *", "results[0].partitions[0].error_*", "*", "*", NO_PARTITION),
    accepted("initialize-share-state", "*", "results[0].partitions[0].error_message", "\"Th*", "\"the *", SAYS_MORE),
    accepted("read-share-state", "*", "results[0].partitions[0].error_message", "\"Th*", "\"the *", SAYS_MORE),
    accepted("write-share-state", "*", "results[0].partitions[0].error_message", "\"Th*", "\"the *", SAYS_MORE),
    accepted("delete-share-state", "*", "results[0].partitions[0].error_message", "\"Th*", "\"the *", SAYS_MORE),
    accepted("read-share-state-summary", "*", "results[0].partitions[0].error_message", "\"Th*", "\"the *", SAYS_MORE),
    accepted("guarded-alter-share-group-offsets", "open", "responses[*].topic_id", "<id of *", "0000*", DENIED_ID),
];

const AT_ONCE: &str = "the first response has the member's partitions";
const SAYS_MORE: &str = "the message names the cause; Kafka has none, or a general one";
const NAMELESS: &str = "no share group has an empty name, so the request is refused";
const DEAD_LETTERS: &str = "the dead-letter topic is checked when it is set";
const OFFSET_OR_BATCH: &str = "Kafka's message says offset or batch, depending on how it tracks the records";
const OVERLAP: &str = "ranges that share an offset are malformed; Kafka only notices when it applies the second one";
const JOINED: &str = "adjacent ranges with the same delivery count are joined";
const LAST_LEADER: &str = "the state keeps the epoch of the last leader that wrote it";
const NO_PARTITION: &str = "a partition that does not exist is reported as such, not as one without a state";
const DENIED_ID: &str = "a client does not get the id of a topic that it may not read";
