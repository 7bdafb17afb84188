//! The fewest requests for the data that a command or a page shows.

use crate::broker::Broker;
use crate::client::{Client, EARLIEST, LATEST, text, topic_name};
use crate::{Result, check};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest, DescribeUserScramCredentialsRequest,
    GroupId, ListGroupsRequest, ListTransactionsRequest, MetadataRequest, OffsetFetchRequest,
};

/// The topic with many partitions, and the group that has committed in all of them.
pub const WIDE: &str = "wide";

/// One kind of data. Some need the topics or groups of an earlier one.
#[derive(Clone, Copy, Debug)]
pub enum Data {
    Brokers,
    AllTopics,
    WideTopic,
    Offsets,
    Sizes,
    Producers,
    Settings,
    AllGroups,
    WideGroup,
    Members,
    Commits,
    Acls,
    Quotas,
    Users,
    Transactions,
}

/// Connects as a client must, and reads the data from the nodes that have it.
pub fn read(broker: &Broker, wanted: &[Data]) -> Result<()> {
    let mut clients = broker.connect_to_all()?;
    check("ApiVersions", clients[0].call(&ApiVersionsRequest::default(), 0)?.error_code, 0)?;
    let (mut topics, mut groups) = (Vec::new(), vec![Vec::new(); clients.len()]);
    for data in wanted {
        let first = &mut clients[0];
        match data {
            Data::Brokers => _ = metadata(first, Some(&[]))?,
            Data::AllTopics => topics = metadata(first, None)?,
            Data::WideTopic => topics = metadata(first, Some(&[WIDE]))?,
            Data::WideGroup => groups.fill(vec![GroupId(text(WIDE))]),
            Data::Settings => {
                let topic = DescribeConfigsResource::default().with_resource_type(2).with_resource_name(text(WIDE));
                first.call(
                    &DescribeConfigsRequest::default().with_resources(vec![topic.with_configuration_keys(None)]),
                    4,
                )?;
            }
            Data::Acls => {
                let any = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
                let any = any.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
                check("DescribeAcls", first.call(&any.with_operation(1).with_permission_type(1), 3)?.error_code, 0)?;
            }
            Data::Quotas => {
                check("DescribeClientQuotas", first.call(&DescribeClientQuotasRequest::default(), 1)?.error_code, 0)?
            }
            Data::Users => _ = first.call(&DescribeUserScramCredentialsRequest::default().with_users(None), 0)?,
            _ => {
                let is_single = clients.len() == 1;
                for ((id, client), groups) in (1..).zip(&mut clients).zip(&mut groups) {
                    read_from_node(client, *data, &led_by(&topics, (!is_single).then_some(id)), groups)?;
                }
            }
        }
    }
    Ok(())
}

fn read_from_node(
    client: &mut Client,
    data: Data,
    led: &[MetadataResponseTopic],
    groups: &mut Vec<GroupId>,
) -> Result<()> {
    match data {
        Data::Offsets => _ = client.sum_of_offsets(led, EARLIEST)? + client.sum_of_offsets(led, LATEST)?,
        Data::Sizes => _ = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4)?,
        Data::Producers => {
            let topic = |topic: &MetadataResponseTopic| {
                let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
                TopicRequest::default()
                    .with_name(topic.name.clone().unwrap_or_default())
                    .with_partition_indexes(indexes.collect())
            };
            client.call(&DescribeProducersRequest::default().with_topics(led.iter().map(topic).collect()), 0)?;
        }
        Data::AllGroups => {
            *groups =
                client.call(&ListGroupsRequest::default(), 5)?.groups.into_iter().map(|group| group.group_id).collect();
        }
        Data::Members => _ = client.call(&DescribeGroupsRequest::default().with_groups(groups.clone()), 5)?,
        Data::Commits => {
            let groups =
                groups.iter().map(|id| OffsetFetchRequestGroup::default().with_group_id(id.clone()).with_topics(None));
            client.call(&OffsetFetchRequest::default().with_groups(groups.collect()), 8)?;
        }
        Data::Transactions => _ = client.call(&ListTransactionsRequest::default(), 0)?,
        other => unreachable!("any node has {other:?}"),
    }
    Ok(())
}

fn metadata(client: &mut Client, names: Option<&[&str]>) -> Result<Vec<MetadataResponseTopic>> {
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    Ok(client
        .call(&MetadataRequest::default().with_topics(names.map(|names| names.iter().map(topic).collect())), 12)?
        .topics)
}

fn led_by(topics: &[MetadataResponseTopic], node: Option<i32>) -> std::borrow::Cow<'_, [MetadataResponseTopic]> {
    let Some(node) = node else { return topics.into() };
    let mut led = topics.to_vec();
    led.iter_mut().for_each(|topic| topic.partitions.retain(|partition| partition.leader_id.0 == node));
    led.retain(|topic| !topic.partitions.is_empty());
    led.into()
}
