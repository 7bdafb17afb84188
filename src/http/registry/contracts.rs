//! Keeps the contracts of a broker's topics in line with `_schemas`.
//!
//! Invariants:
//! * a broker without a contract does not read that topic;
//! * while it is unavailable, the last known schemas apply;
//! * a version is compiled once, on the blocking pool.

use super::Registry;
use super::reading::{Position, Reader, Snapshot};
use crate::config::{Checks, Contract};
use crate::metadata::Topics;
use crate::record::RecordView;
use crate::runtime::on_blocking_pool;
use crate::server::api::Services;
use crate::server::contracts::{Breach, Knowledge, READ_TIMEOUT, RecordChecker, TopicContract};
use crate::tools::schema::{self, Part, SubjectRules, SubjectVersion};
use crate::types::TopicName;
use klamm_registry::State;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// A stricter schema must count within a second.
const READ_INTERVAL: Duration = Duration::from_millis(400);

struct Follower {
    services: Arc<Services>,
    reader: Arc<Reader>,
    /// The topics from which `wanted` was taken.
    topics: Topics,
    wanted: HashMap<TopicName, Contract>,
    compiled: HashMap<TopicName, Compiled>,
    /// The place in `_schemas` from which they were compiled; `None` if `wanted` has changed since.
    compiled_at: Option<Option<Position>>,
}

#[derive(Clone)]
struct Compiled {
    rules: Arc<TopicRules>,
    contract: Arc<TopicContract>,
}

/// The rules for keys and for values; `None` for a part that is not checked.
#[derive(Debug)]
struct TopicRules([Option<SubjectRules>; 2]);

/// Publishes the contracts of a broker until it stops. It shares the reads of the broker's registry, if that is on.
pub async fn follow_contracts(services: Arc<Services>, registry: Option<Arc<Registry>>) {
    let reader = registry.map_or_else(|| Arc::new(Reader::new(services.clone())), |registry| registry.reader.clone());
    let (wanted, compiled) = (HashMap::new(), HashMap::new());
    let mut follower =
        Follower { services: services.clone(), reader, topics: Topics::default(), wanted, compiled, compiled_at: None };
    let mut images = services.membership.published().subscribe();
    loop {
        let began = Instant::now();
        follower.update_settings();
        let knowledge = follower.read().await;
        services.contracts.complete_read(began, knowledge);
        let due = Instant::now() + READ_INTERVAL;
        loop {
            tokio::select! {
                () = services.contracts.refresh_wanted() => break,
                () = sleep_until(due), if !follower.wanted.is_empty() => break,
                Ok(()) = images.changed() => if follower.update_settings() { break },
            }
        }
    }
}

impl Follower {
    /// Returns whether a contract was added, changed or removed.
    fn update_settings(&mut self) -> bool {
        let topics = self.services.image().topic_map().clone();
        let changes = topics.changes_since(&self.topics);
        let mut has_changed = false;
        for topic in changes.deleted {
            if self.wanted.remove(&topic.name).is_some() {
                self.services.forget_breaches(&topic.name);
                has_changed = true;
            }
        }
        for topic in changes.changed {
            has_changed |= match Contract::from_configs(&topic.configs) {
                Some(settings) => self.wanted.insert(topic.name.clone(), settings) != Some(settings),
                None => self.wanted.remove(&topic.name).is_some(),
            };
        }
        self.topics = topics;
        self.compiled_at.take_if(|_| has_changed);
        has_changed
    }

    async fn read(&mut self) -> Knowledge {
        let read = if self.wanted.is_empty() {
            Some(Snapshot::default())
        } else {
            timeout(READ_TIMEOUT, self.reader.catch_up()).await.ok().and_then(Result::ok)
        };
        let knowledge = if read.is_some() { Knowledge::Fresh } else { Knowledge::Outdated };
        let known = read.or_else(|| Some(self.reader.last()).filter(|last| last.position.is_some()));
        if let Some(Snapshot { state, position }) = known.filter(|known| self.compiled_at != Some(known.position)) {
            let (wanted, before) = (self.wanted.clone(), std::mem::take(&mut self.compiled));
            if !wanted.is_empty() {
                self.compiled = on_blocking_pool(move || compile_all(&state, wanted, &before)).await;
            }
            self.compiled_at = Some(position);
            let contracts = self.compiled.iter().map(|(topic, compiled)| (topic.clone(), compiled.contract.clone()));
            self.services.contracts.publish(contracts.collect());
        }
        knowledge
    }
}

fn compile_all(
    state: &State,
    wanted: HashMap<TopicName, Contract>,
    before: &HashMap<TopicName, Compiled>,
) -> HashMap<TopicName, Compiled> {
    let compile = |(topic, settings): (TopicName, Contract)| {
        let before = before.get(&topic);
        let rules = TopicRules([(Part::Key, settings.key), (Part::Value, settings.value)].map(|(part, checks)| {
            let known = before.and_then(|before| before.rules.0[part as usize].as_ref());
            checks.are_any().then(|| compile_subject(state, &topic, part, checks, known))
        }));
        // An unchanged contract keeps what is known about its speed.
        let unchanged = before.filter(|before| before.contract.settings == settings && before.rules.is_same(&rules));
        let compiled = unchanged.cloned().unwrap_or_else(|| {
            let rules = Arc::new(rules);
            Compiled { contract: Arc::new(TopicContract::new(settings, rules.clone())), rules }
        });
        (topic, compiled)
    };
    wanted.into_iter().map(compile).collect()
}

fn compile_subject(
    state: &State,
    topic: &TopicName,
    part: Part,
    checks: Checks,
    known: Option<&SubjectRules>,
) -> SubjectRules {
    let subject = part.subject(topic.as_str());
    let known = known.map_or(&[][..], SubjectRules::versions);
    let mut versions = state.live_versions(&subject);
    for version in versions.iter_mut().filter(|_| checks.content) {
        let earlier = known.binary_search_by_key(&version.number, |known| known.number).ok().map(|at| &known[at]);
        let earlier = earlier.filter(|earlier| earlier.tags == version.tags).and_then(|one| one.checker.clone());
        // A version that did not compile may have lacked a reference.
        let usable = earlier.filter(|checker| checker.is_ok());
        version.checker = Some(usable.unwrap_or_else(|| state.compile(&subject, version.number)));
    }
    SubjectRules::new(subject, part, checks, versions)
}

impl TopicRules {
    fn is_same(&self, other: &TopicRules) -> bool {
        let identify = |version: &SubjectVersion| {
            (version.number, version.tags.clone(), version.checker.as_ref().map(Arc::as_ptr))
        };
        self.0
            .iter()
            .flatten()
            .zip(other.0.iter().flatten())
            .all(|(one, other)| one.versions().iter().map(identify).eq(other.versions().iter().map(identify)))
    }
}

impl RecordChecker for TopicRules {
    fn check(&self, record: &RecordView<'_>) -> Result<(), Breach> {
        let checked = self.0.iter().flatten().try_for_each(|rules| rules.check(record));
        checked.map_err(|schema::Breach { message, rule }| Breach { message, rule })
    }

    fn obstacle(&self) -> Option<String> {
        self.0.iter().flatten().find_map(SubjectRules::obstacle)
    }
}
