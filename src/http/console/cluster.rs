//! The nodes of the cluster: their roles, lag and disk use, whether each may restart, and what a rebalance would move.

use super::brokers;
use super::html::layout::{Head, Section, Tone, badge, endpoint, live};
use super::html::table::{Column, first, table};
use super::html::text::{bytes, count, counted, list};
use super::overview::examination::min_isr;
use super::page::{self, Page};
use super::reports::{Query, Reports};
use super::request::PageRequest;
use crate::error::HttpError;
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::tools::balance::{BrokerState, Goals, NodeSummary, Overview, PartitionState, plan};
use crate::types::{BrokerId, PartitionIndex};
use crate::wire::api::NodeRole;
use axum::response::Response;
use futures_util::future::join;
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

/// A node that takes longer counts as down.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Cluster {
    has_active_controller: bool,
    nodes: Vec<Node>,
    /// What a rebalance would move.
    moves: Vec<Move>,
    /// Why a rebalance cannot be planned.
    plan_error: Option<String>,
}

#[derive(Serialize)]
struct Node {
    #[serde(flatten)]
    summary: NodeSummary,
    listeners: Vec<String>,
    rack: Option<String>,
    /// The first thing that would stop working if the node stopped now.
    restart_obstacle: Option<String>,
    /// Whether it works with the controllers, but does not respond to this broker.
    is_unreachable: bool,
}

#[derive(Serialize)]
struct Move {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    bytes: u64,
}

pub(super) async fn show(request: PageRequest) -> Result<Response, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let services = request.services();
    if services.role == NodeRole::Controller {
        return Err(brokers::only_a_controller(&request));
    }
    let mut overview = request.blocking(local_overview).await;
    let others = Vec::from_iter(overview.brokers.keys().copied().filter(|id| *id != services.config.node_id.0));
    let sizes = request.admin.available_log_directories(others, RESPONSE_TIMEOUT);
    let (sizes, quorum) = join(sizes, services.membership.describe_quorum(RESPONSE_TIMEOUT)).await;
    for (id, response) in sizes {
        overview.add_sizes(id, &response);
    }
    overview.quorum = quorum;
    let build = move |request: &PageRequest| {
        let up = overview.brokers.keys().copied().filter(|id| overview.is_up(*id));
        let reports = Reports::from_brokers(request, up, &Query { restart: true, ..Query::default() });
        // The page needs nothing else of the reports.
        request.missing_brokers.lock().clear();
        let rejoin_obstacles = reports.by_broker().map(|(id, report)| (id, report.restart_obstacles.clone())).collect();
        Ok(Cluster::new(&Overview { rejoin_obstacles, ..overview }, &request.services().image()))
    };
    Ok(page::show(request, build).await)
}

/// The head of the pages about brokers.
pub(super) fn head(current: &'static str) -> Head {
    let tabs = vec![("cluster".into(), "Nodes"), ("capacity".into(), "Capacity")];
    Head::new(Section::Brokers, "Brokers").with_tabs(tabs, current)
}

/// The metadata, and the sizes of this broker's replicas.
fn local_overview(request: &PageRequest) -> Overview {
    let context = &request.running.context;
    let image = context.services.image();
    let hosted = &context.services.partitions;
    let mut overview = Overview {
        fenced: image.brokers.values().filter(|broker| broker.fenced).map(|broker| broker.id.0).collect(),
        controllers: image.controllers.keys().map(|id| id.0).collect(),
        ..Overview::default()
    };
    let config = hosted.config();
    for broker in image.brokers.values().filter(|broker| !broker.fenced) {
        let space = (broker.id == config.node_id)
            .then(|| hosted.space().ok())
            .flatten()
            .map(|space| hosted.within_limit(space));
        let state = BrokerState { rack: broker.rack.clone(), free_bytes: space.map(|space| space.free_bytes) };
        overview.brokers.insert(broker.id.0, state);
    }
    let replicas = hosted.hosted();
    let mut partitions = Vec::new();
    for topic in image.topics() {
        let min_isr = min_isr(request, topic);
        let here = replicas.topic(topic.name.as_str());
        for (index, partition) in (0..).zip(&topic.partitions) {
            let local = here.and_then(|here| here.partition(PartitionIndex(index)).ok());
            let state = PartitionState {
                leader: partition.leader.map_or(-1, |id| id.0),
                replicas: partition.replicas.iter().map(|id| id.0).collect(),
                isr: partition.isr.iter().map(|id| id.0).collect(),
                min_isr,
                sizes: local.map(|local| [(config.node_id.0, local.size_bytes())].into()).unwrap_or_default(),
                bytes_per_second: 0,
            };
            partitions.push(((topic.name.as_str().to_owned(), index), state));
        }
    }
    // A map is built much faster from sorted entries than by inserting them.
    overview.partitions = partitions.into_iter().collect();
    overview
}

impl Cluster {
    fn new(overview: &Overview, image: &ClusterImage) -> Cluster {
        let is_alone = image.brokers.len() == 1;
        let node = |summary: NodeSummary| {
            let broker = image.brokers.get(&BrokerId(summary.id));
            let controller = image.controllers.get(&BrokerId(summary.id));
            let controller_endpoints = controller.iter().flat_map(|controller| &controller.endpoints);
            let endpoints = broker.iter().flat_map(|broker| &broker.endpoints).chain(controller_endpoints);
            let listeners = endpoints.map(|at| format!("{}://{}:{}", at.name, at.host, at.port)).collect();
            let rack = broker.and_then(|broker| broker.rack.clone());
            let restart_obstacle = if is_alone && broker.is_some() {
                Some("it is the only broker".to_owned())
            } else {
                overview.restart_obstacles(summary.id).into_iter().next()
            };
            let is_unreachable = overview.is_only_unreachable(summary.id);
            Node { summary, listeners, rack, restart_obstacle, is_unreachable }
        };

        let planned = if is_alone { Ok(Vec::new()) } else { plan(overview, &Goals::default()) };
        let plan_error = planned.as_ref().err().map(ToString::to_string);
        let moves = planned.unwrap_or_default().into_iter().map(|one| Move {
            topic: one.partition.0,
            partition: one.partition.1,
            from: one.from,
            to: one.to,
            bytes: one.bytes,
        });
        let nodes = overview.nodes().into_iter().map(node).collect();
        Cluster { has_active_controller: overview.quorum.is_some(), nodes, moves: moves.collect(), plan_error }
    }

    fn render_nodes(&self) -> Html {
        const COLUMNS: [Column; 11] = [
            Column::text("Node"),
            Column::text("State"),
            Column::text("Listeners"),
            Column::number("Replicas"),
            Column::number("Leaders"),
            Column::number("Out of sync"),
            Column::number("Lag"),
            Column::number("Metadata lag"),
            Column::number("Data"),
            Column::number("Free"),
            Column::text("May restart"),
        ];
        let size = |size: Option<u64>| size.map_or("–".into(), bytes);
        table(
            "Nodes",
            &COLUMNS,
            html! { @for Node { summary: node, listeners, rack, restart_obstacle, is_unreachable } in &self.nodes { tr {
                th scope="row" {
                    (node.id)
                    small { (node.roles.replace(',', ", ")) @if let Some(rack) = rack { " in rack " (rack) } }
                }
                td { @if *is_unreachable {
                    (badge(Tone::Warning, "unreachable from this broker"))
                } @else {
                    (badge(match node.state { "down" => Tone::Bad, "unknown" => Tone::Neutral, _ => Tone::Good }, node.state))
                } }
                td.name { @for (name, address) in listeners.iter().filter_map(|listener| listener.split_once("://")) {
                    div { code { (name) "://" (endpoint(address)) } }
                } }
                @for number in [node.replicas, node.leaders, node.out_of_sync] { td.number { (count(number)) } }
                td.number { (size(node.lag_bytes)) }
                td.number { (node.metadata_lag.map_or("–".into(), count)) }
                @for number in [node.data_bytes, node.free_bytes] { td.number { (size(number)) } }
                td.name { @match restart_obstacle {
                    // The question is whether it may stop.
                    _ if node.state == "down" => "–",
                    None => (badge(Tone::Good, "yes")),
                    Some(obstacle) => { (badge(Tone::Warning, "no")) small { (obstacle) } }
                } }
            } } },
        )
    }

    fn render_moves(&self) -> Html {
        const COLUMNS: [Column; 5] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::text("From"),
            Column::text("To"),
            Column::number("To copy"),
        ];
        let (moves, more) = first(&self.moves);
        html! {
            @if let Some(reason) = &self.plan_error {
                p.empty { "No plan: " (reason) "." }
            } @else if moves.is_empty() {
                p.empty { "No move would spread disk use, leaders or racks more evenly." }
            } @else {
                p {
                    "Balancing the cluster takes " (counted(self.moves.len(), "move")) ", with "
                    (bytes(self.moves.iter().map(|one| one.bytes).sum())) " to copy. Run "
                    code { "klamm cluster rebalance" } ", which also measures the load."
                }
                (table("Moves", &COLUMNS, html! { @for one in moves { tr {
                    th scope="row" { a href=(format!("topics/{}", one.topic)) { (one.topic) } }
                    td.number { (one.partition) }
                    td { (list(&one.from)) }
                    td { (list(&one.to)) }
                    td.number { (bytes(one.bytes)) }
                } } }))
                (more)
            }
        }
    }
}

impl Page for Cluster {
    fn head(&self, _: &PageRequest) -> Head {
        head("Nodes")
    }

    fn render(&self, _: &PageRequest) -> Html {
        live(
            "nodes",
            html! {
                @if !self.has_active_controller { p.problem { "No controller is active. Start a majority of the controllers." } }
                (self.render_nodes())
                h2 { "Balance" }
                (self.render_moves())
            },
        )
    }
}
