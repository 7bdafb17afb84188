//! The conditions that a heartbeat reports to a member.

/// A condition of the group or of the member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Its kind.
    pub code: StatusCode,
    /// A sentence in Kafka's words.
    pub detail: String,
}

/// The kinds of [`Status`], with Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    /// The member runs an older topology than the group.
    StaleTopology = 0,
    /// The client stops if this lasts for two heartbeat intervals.
    MissingSourceTopics = 1,
    /// The client stops.
    IncorrectlyPartitionedTopics = 2,
    /// The broker is about to create them, or could not.
    MissingInternalTopics = 3,
    /// A member has asked all members to stop.
    ShutdownApplication = 4,
    /// The member has no target assignment yet.
    AssignmentDelayed = 5,
    /// The member lacks some of `streams.rack.aware.assignment.tags`.
    MissingClientTags = 6,
}
