//! Vote (key 52), versions 0–2, BeginQuorumEpoch (key 53) and EndQuorumEpoch (key 54), versions 0–1.
//!
//! Controllers of Apache Kafka send them while Klamm is one of their voters, during a takeover. Klamm never grants a vote, and finds their
//! leader by its fetches. The responses name no leader.
//!
//! Source: `KafkaRaftClient.handleVoteResponse`, `KafkaRaftClient.maybeHandleCommonResponse`.

use super::metadata_log::check_sender;
use crate::api::{Call, NodeContext};
use kafka_protocol::messages::{self, BrokerId};

macro_rules! without_a_vote {
    ($($handler:ident: $request:ident -> $module:ident::$response:ident;)*) => {$(
        pub(crate) fn $handler(context: &NodeContext, call: &Call<'_>, request: messages::$request) -> messages::$response {
            use messages::$module::{PartitionData, TopicData};
            if let Err(code) = check_sender(context, call, request.cluster_id.as_deref()) {
                return messages::$response::default().with_error_code(code.code());
            }
            let partition = PartitionData::default().with_leader_id(BrokerId(-1));
            let topic = request.topics.into_iter().next().map(|topic| {
                TopicData::default().with_topic_name(topic.topic_name).with_partitions(vec![partition])
            });
            messages::$response::default().with_topics(topic.into_iter().collect())
        }
    )*};
}

without_a_vote! {
    vote: VoteRequest -> vote_response::VoteResponse;
    begin_epoch: BeginQuorumEpochRequest -> begin_quorum_epoch_response::BeginQuorumEpochResponse;
    end_epoch: EndQuorumEpochRequest -> end_quorum_epoch_response::EndQuorumEpochResponse;
}
