//! The nodes of the cluster: their roles, lag and disk use, whether each may restart, and what a rebalance would move.

use super::page::{Rows, Section};
use super::text::{bytes, count};
use super::{AdminState, PageContent, Problem, show as show_page};
use crate::admin::{Parts, with_broker};
use crate::balance::{BrokerState, Goals, Overview, PartitionState, plan};
use crate::handlers::describe_own_quorum;
use crate::types::BrokerId;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures_util::future::{join, join_all};
use kafka_protocol::messages::DescribeLogDirsRequest;
use maud::{Markup, html};
use std::sync::Arc;
use std::time::Duration;

/// A node that takes longer counts as down.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn show(state: State<Arc<AdminState>>) -> Response {
    let local =
        with_broker(state.0.clone(), |running| (local_overview(&running.parts), running.parts.services.clone()));
    let Some((mut overview, services)) = local.await else { return Problem::starting().into_response() };
    match services.controller.member() {
        Some(member) => {
            let others = Vec::from_iter(overview.brokers.keys().copied().filter(|id| *id != services.config.node_id.0));
            let request = |_| DescribeLogDirsRequest::default().with_topics(None);
            let sizes =
                Vec::from_iter(others.iter().map(|id| member.send_to_broker(BrokerId(*id), RESPONSE_TIMEOUT, request)));
            let (sizes, quorum) = join(join_all(sizes), member.describe_quorum(RESPONSE_TIMEOUT)).await;
            for (id, response) in others.iter().zip(sizes) {
                response.iter().for_each(|response| overview.add_sizes(*id, response));
            }
            overview.quorum = quorum;
        }
        None if overview.brokers.contains_key(&services.config.node_id.0) => {
            overview.quorum = describe_own_quorum(&services)
        }
        None => return Problem::bad("This node is only a controller. Open this page on a broker.").into_response(),
    }
    show_page(state, move |_| {
        let content = html! { (nodes(&overview)) (moves(&overview)) };
        Ok(PageContent { title: "Cluster".into(), section: Section::Cluster, content })
    })
    .await
}

/// The metadata, and the sizes of this broker's replicas.
fn local_overview(parts: &Parts) -> Overview {
    let (image, hosted, mut overview) = (parts.controller.image(), &parts.services.partitions, Overview::default());
    let config = hosted.config();
    for broker in image.brokers.values().filter(|broker| !broker.fenced) {
        let space = (broker.id == config.node_id).then(|| hosted.space().ok()).flatten();
        let state = BrokerState { rack: broker.rack.clone(), free_bytes: space.map(|space| space.free_bytes) };
        overview.brokers.insert(broker.id.0, state);
    }
    for topic in image.topics() {
        let min_isr = topic.configs.get("min.insync.replicas").and_then(|count| count.trim().parse().ok());
        for (index, partition) in (0..).zip(&topic.partitions) {
            let local = hosted.find(topic.name.as_str(), crate::types::PartitionIndex(index));
            let state = PartitionState {
                leader: partition.leader.map_or(-1, |id| id.0),
                replicas: partition.replicas.iter().map(|id| id.0).collect(),
                isr: partition.isr.iter().map(|id| id.0).collect(),
                min_isr: min_isr.unwrap_or(config.log.insync_replicas_min as usize),
                sizes: local.iter().map(|local| (config.node_id.0, local.size_bytes())).collect(),
                bytes_per_second: 0,
            };
            overview.partitions.insert((topic.name.to_string(), index), state);
        }
    }
    overview
}

fn nodes(overview: &Overview) -> Markup {
    let size = |size: Option<u64>| size.map_or("–".into(), bytes);
    html! {
        @if overview.quorum.is_none() { p.problem { "No controller is active. Start a majority of the controllers." } }
        div.wide { table {
            thead { tr {
                th.number { "Node" } th { "Roles" } th { "State" } th.number { "Metadata lag" } th.number { "Replicas" }
                th.number { "Leaders" } th.number { "Out of sync" } th.number { "Lag" } th.number { "Data" }
                th.number { "Free" } th { "May restart" }
            } }
            tbody { @for node in overview.nodes() { tr {
                th.number scope="row" { (node.id) }
                td { (node.roles) }
                td { (node.state) }
                td.number { (node.metadata_lag.map_or("–".into(), count)) }
                @for number in [node.replicas, node.leaders, node.out_of_sync] { td.number { (count(number)) } }
                @for number in [node.lag_bytes, node.data_bytes, node.free_bytes] { td.number { (size(number)) } }
                td { @match overview.restart_obstacles(node.id).first() {
                    None => "yes",
                    Some(obstacle) => { "no: " (obstacle) }
                } }
            } } }
        } }
    }
}

fn moves(overview: &Overview) -> Markup {
    let list = |ids: &[i32]| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    html! {
        h2 { "Balance" }
        @match plan(overview, &Goals::default()) {
            Err(reason) => p.note { "No plan: " (reason) "." },
            Ok(moves) if moves.is_empty() => p.note { "No move would spread disk use, leaders or racks more evenly." },
            Ok(moves) => {
                p.note {
                    "An even cluster needs " (count(moves.len())) " moves, which copy " (bytes(moves.iter().map(|one| one.bytes).sum()))
                    ". Run " code { "klamm cluster rebalance" } ", which also measures the load."
                }
                div.wide { table {
                    thead { tr { th { "Topic" } th.number { "Partition" } th { "From" } th { "To" } th.number { "Copied" } } }
                    tbody { @for one in moves.iter().take(Rows::MAX) { tr {
                        th scope="row" { (one.partition.0) }
                        td.number { (one.partition.1) }
                        td { (list(&one.from)) }
                        td { (list(&one.to)) }
                        td.number { (bytes(one.bytes)) }
                    } } }
                } }
            }
        }
    }
}
