//! Passes broken contracts on to the log, the findings and the metrics.

use super::{Inspection, StoredAt};
use crate::api::{Client, Services};
use crate::config::Action;
use crate::refusals::{Cause, RecentBreach, Refusal};
use crate::security::{Principal, Resource};
use crate::types::text::{argument, name};
use crate::types::{Finding, Harm, TopicName};
use std::net::IpAddr;

/// The client that has sent some records.
#[derive(Debug)]
pub struct Sender {
    client_id: String,
    principal: Principal,
    host: IpAddr,
}

impl Sender {
    pub fn new(client: &Client, client_id: Option<&str>) -> Sender {
        Sender {
            client_id: client_id.unwrap_or_default().into(),
            principal: client.principal.clone(),
            host: client.host(),
        }
    }
}

impl Services {
    /// Records what an inspection has found, in records that were refused or in a stored batch.
    pub fn record_breaches(
        &self,
        topic: &TopicName,
        sender: &Sender,
        inspection: &Inspection,
        stored: Option<StoredAt<'_>>,
    ) {
        let found = inspection.found();
        let action = if stored.is_some() { Action::Report } else { Action::Reject };
        if found.count > 0 {
            *self.contracts.counts.lock().entry((topic.clone(), action)).or_default() += found.count;
        }
        for broken in &found.rules {
            let example = stored.map(|(partition, base)| (partition.partition.0, base + i64::from(broken.first)));
            self.refusals.record(&Refusal {
                resource: Resource::Topic(topic.as_str()),
                cause: Cause::Contract { records: broken.records, example },
                detail: &broken.rule,
                client_id: &sender.client_id,
                principal: &sender.principal,
                host: sender.host,
            });
        }
    }

    /// Lets a new topic with this name begin without the breaches of a deleted one.
    pub fn forget_breaches(&self, topic: &TopicName) {
        self.contracts.counts.lock().retain(|(counted, _), _| counted != topic);
        self.refusals.forget_breaches(topic.as_str());
    }

    /// The rules that a topic's producers have broken lately, the latest first.
    pub fn recent_breaches(&self, topic: &str) -> Vec<RecentBreach> {
        self.refusals.breaches(topic)
    }

    /// The contracts that no producer can meet. Of all brokers, the leader of a topic's first partition reports it.
    pub(crate) fn contract_findings(&self) -> Vec<Finding> {
        let image = self.image();
        let is_mine = |topic: &TopicName| {
            let first = image.topic(topic.as_str()).and_then(|topic| topic.partitions.first());
            first.is_some_and(|first| first.leader == Some(self.config.node_id))
        };
        let known = self.contracts.known.load();
        let mut findings =
            Vec::from_iter(known.iter().filter(|(topic, _)| is_mine(topic)).filter_map(|(topic, contract)| {
                Some(describe_obstacle(topic, contract.settings.action, &contract.checker.obstacle()?))
            }));
        findings.sort_by(|one, other| one.problem.cmp(&other.problem));
        findings
    }
}

fn describe_obstacle(topic: &TopicName, action: Action, obstacle: &str) -> Finding {
    let next_step = format!(
        "Register a schema with `klamm schema register`, or remove the contract with `klamm topic alter {}`.",
        argument(topic.as_str())
    );
    let (harm, effect) = match action {
        Action::Reject => (Harm::Outage, "refuses its records"),
        Action::Report => (Harm::Notice, "reports all its records"),
    };
    let finding = harm.finding("unusable_contract", format!("Topic {topic} {effect}: {}.", name(obstacle)), next_step);
    finding.at(format!("topics/{topic}")).failing()
}
