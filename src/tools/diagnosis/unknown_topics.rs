//! Names the topics that clients want although they do not exist, each with the most similar one that does.
//!
//! A member's subscription belongs to its group. A Metadata request names no group, and that is all that a classic consumer of librdkafka
//! sends until one of its topics exists. So no text claims that such a client belongs to a group.

use super::facts::{ask_coordinators, topics};
use super::findings::ask_all;
use super::remarks::NAMED_MAX;
use super::{Facts, IsVisible, Remark, Weight};
use crate::client::admin::Admin;
use crate::client::security::Resource;
use crate::types::text::{count, counted, group_address, name};
use crate::types::{Finding, Harm, most_similar};
use klamm_services::applications::clients::{NamedClient, UnknownTopic};
use klamm_services::applications::query::Query;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const KIND: &str = "unknown_topic";
const FINDINGS_MAX: usize = 5;
/// Each name is compared with all topics.
const COMPARED_MAX: usize = 32;
/// A client may ask any broker, so all are queried. One that hangs must not delay the caller for long.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
const NEXT_STEP: &str = "Correct the name in the client, or create the topic.";
const WHY_NO_MEMBER: &str = "A consumer that uses librdkafka joins its group only when one of its topics exists.";

/// A topic that does not exist, with the clients that want it in one group, or outside of groups.
#[derive(Clone, Debug)]
pub struct WantedTopic {
    topic: String,
    group: Option<String>,
    /// Never empty.
    clients: BTreeSet<NamedClient>,
    /// One that the reader may describe.
    similar: Option<String>,
}

/// The findings about the topics that clients have wanted for a while.
pub(super) async fn findings(admin: &Admin, is_visible: IsVisible<'_>) -> Vec<Finding> {
    let wanted = persistent(admin, is_visible).await;
    let mut findings = Vec::from_iter(wanted.iter().take(FINDINGS_MAX).map(WantedTopic::finding));
    if let others @ 1.. = wanted.len().saturating_sub(FINDINGS_MAX) {
        let problem = format!("More topics that clients want, and that do not exist: {}.", count(others));
        findings.push(Harm::Notice.finding(
            "more_unknown_topics",
            problem,
            "They are named when those above are corrected.",
        ));
    }
    findings
}

/// Whole sentences that may explain why a group does not exist. `None` if no client keeps asking for an unknown topic.
pub async fn explain_missing_group(admin: &Admin, is_visible: IsVisible<'_>) -> Option<String> {
    let wanted = persistent(admin, is_visible).await;
    let requests = wanted.iter().filter(|one| one.group.is_none()).take(NAMED_MAX);
    let sentences = Vec::from_iter(requests.map(|one| format!("Client {}.{}", one.request(), one.suggestion())));
    (!sentences.is_empty()).then(|| format!("{} {WHY_NO_MEMBER}", sentences.join(" ")))
}

/// Adds the unknown topics that the members of these groups subscribe to.
pub(super) async fn add_subscriptions(admin: &Admin, all: &mut [Facts<'_>], is_visible: IsVisible<'_>) {
    let mut by_coordinator = BTreeMap::<i32, Vec<String>>::new();
    for group in all.iter().map(|facts| facts.group).filter(|group| !group.members.is_empty()) {
        group.coordinator.into_iter().for_each(|at| by_coordinator.entry(at).or_default().push(group.id.to_string()));
    }
    let found = ask_coordinators(admin, &by_coordinator, Query::UnknownSubscriptions).await;
    let mut by_group = BTreeMap::<String, Vec<WantedTopic>>::new();
    for one in describe(admin, found, is_visible).await {
        by_group.entry(one.group.clone().unwrap_or_default()).or_default().push(one);
    }
    all.iter_mut()
        .for_each(|facts| facts.unknown_topics = by_group.remove(facts.group.id.as_str()).unwrap_or_default());
}

/// For each group that lacks members for its unread records, adds the unknown topics that other clients keep asking for, and that are
/// most similar to one of its topics.
pub(super) async fn add_requests(admin: &Admin, all: &mut [&mut Facts<'_>], is_visible: IsVisible<'_>) {
    let lacks_members = |facts: &&mut &mut Facts<'_>| {
        facts.group.members.is_empty() && facts.lag.partitions.iter().any(|lag| lag.unread().is_some())
    };
    let deserted = Vec::from_iter(all.iter_mut().filter(lacks_members));
    if deserted.is_empty() {
        return;
    }
    let mut wanted = persistent(admin, is_visible).await;
    wanted.retain(|one| one.group.is_none());
    for facts in deserted {
        let is_read = |topic: &str| facts.lag.partitions.iter().any(|lag| lag.partition.topic.as_str() == topic);
        facts.unknown_topics =
            wanted.iter().filter(|one| one.similar.as_deref().is_some_and(is_read)).cloned().collect();
    }
}

pub(super) fn remarks(facts: &Facts<'_>) -> Vec<Remark> {
    let remark = |one: &WantedTopic| {
        if one.group.is_some() {
            return Remark::new(KIND, Weight::Warning, one.subscription(), one.next_step());
        }
        let fact = format!("may lack a member because of a misspelled topic: client {}", one.request());
        Remark::new(KIND, Weight::Hint, fact, format!("{} {WHY_NO_MEMBER}", one.suggestion().trim_start()))
    };
    facts.unknown_topics.iter().take(NAMED_MAX).map(remark).collect()
}

async fn persistent(admin: &Admin, is_visible: IsVisible<'_>) -> Vec<WantedTopic> {
    let admin = Admin::new(admin.router().with_timeout(QUERY_TIMEOUT));
    let found = ask_all(&admin, &admin.router().brokers(), &Query::UnknownTopics).await;
    describe(&admin, found, is_visible).await
}

/// Merges what the reader may see of the brokers' replies. Likely misspellings come first.
async fn describe(admin: &Admin, mut found: Vec<UnknownTopic>, is_visible: IsVisible<'_>) -> Vec<WantedTopic> {
    found.retain(|one| {
        let owner = one.group.as_deref().map_or(Resource::Cluster, Resource::Group);
        is_visible(owner) && is_visible(Resource::Topic(&one.topic))
    });
    if found.is_empty() {
        return Vec::new();
    }
    let mut existing = topics(admin).await;
    existing.retain(|topic, _| is_visible(Resource::Topic(topic)));
    // The metadata of the broker that has replied may trail.
    found.retain(|one| !existing.contains_key(&one.topic));
    let mut wanted = merge(&found);
    // Several groups can want the same topic.
    for same in wanted.chunk_by_mut(|one, next| one.topic == next.topic).take(COMPARED_MAX) {
        let similar = most_similar(&same[0].topic, existing.keys().map(String::as_str));
        same.iter_mut().for_each(|one| one.similar = similar.map(str::to_owned));
    }
    wanted.sort_by_key(|one| one.similar.is_none());
    wanted
}

/// Several brokers can report one client, and a member can also repeat Metadata requests.
fn merge(found: &[UnknownTopic]) -> Vec<WantedTopic> {
    let members =
        BTreeSet::from_iter(found.iter().filter(|one| one.group.is_some()).map(|one| (&one.topic, &one.client)));
    let mut clients = BTreeMap::<_, BTreeSet<NamedClient>>::new();
    for one in found.iter().filter(|one| one.group.is_some() || !members.contains(&(&one.topic, &one.client))) {
        clients.entry((one.topic.clone(), one.group.clone())).or_default().insert(one.client.clone());
    }
    clients.into_iter().map(|((topic, group), clients)| WantedTopic { topic, group, clients, similar: None }).collect()
}

impl WantedTopic {
    fn finding(&self) -> Finding {
        // Without a similar name, the client may be a monitor or a leftover that still knows a deleted topic.
        let harm = if self.similar.is_some() { Harm::Delay } else { Harm::Notice };
        let (problem, link) = match &self.group {
            Some(id) => (format!("Group {} {}.", name(id), self.subscription()), group_address(id)),
            None => (format!("Client {}.", self.request()), "clients".to_owned()),
        };
        harm.finding(KIND, problem, self.next_step()).at(link)
    }

    /// The rest of a sentence that begins with the group.
    fn subscription(&self) -> String {
        format!("subscribes to {}, which does not exist (client {})", self.topic, self.client_names())
    }

    /// The rest of a sentence that begins with the word "client".
    fn request(&self) -> String {
        let verb = if self.clients.len() == 1 { "keeps" } else { "keep" };
        format!("{} {verb} asking for {}, which does not exist", self.client_names(), self.topic)
    }

    fn client_names(&self) -> String {
        let first = self.clients.first().expect("a client wants the topic");
        match self.clients.len() - 1 {
            0 => first.to_string(),
            others => format!("{first} and {}", counted(others, "other")),
        }
    }

    /// A sentence after a space, or nothing.
    fn suggestion(&self) -> String {
        self.similar.as_ref().map(|similar| format!(" The most similar topic is {similar}.")).unwrap_or_default()
    }

    fn next_step(&self) -> String {
        format!("{} {NEXT_STEP}", self.suggestion()).trim_start().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_named_once_for_each_group_and_once_for_all_other_clients() {
        let wants = |id, group: Option<&str>| UnknownTopic {
            topic: "ordrs".into(),
            client: NamedClient::new(id, "::1"),
            group: group.map(str::to_owned),
        };
        let found = [wants("a", None), wants("a", None), wants("b", None), wants("c", None), wants("c", Some("g"))];
        assert_eq!(
            Vec::from_iter(merge(&found).iter().map(|one| one.finding().problem)),
            [
                "Client a at ::1 and 1 other keep asking for ordrs, which does not exist.",
                "Group g subscribes to ordrs, which does not exist (client c at ::1)."
            ]
        );
    }
}
