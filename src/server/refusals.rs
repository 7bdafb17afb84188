//! The batches and requests that were refused in the last hour, for the log and the findings. Many clients drop such an error in silence.
//!
//! Invariants:
//! * memory and the rate of log lines are bounded, whatever clients send;
//! * a refusal that repeats allocates nothing here, except for its log line once a minute.

mod unknown_topics;

use crate::runtime::logging::warn;
use crate::security::{Authorizer, Operation, Principal, Resource};
use crate::types::text::{argument, count, counted, duration, name, quoted};
use crate::types::{Finding, Harm, QUOTED_BYTES_MAX, is_internal, shortened};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::mem::discriminant;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;
use unknown_topics::UnknownTopics;

const ENTRIES_MAX: usize = 256;
/// How long a refusal is a finding after its last occurrence.
const KEPT: Duration = Duration::from_secs(3600);
/// The time between two log lines about the same refusal.
const SILENCE: Duration = Duration::from_secs(60);
/// The log lines about all refusals in that time.
const LINES_MAX: usize = 30;
const NAMED_MAX: usize = 5;
const RULE_BYTES_MAX: usize = 600;

/// Why the broker has refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    TooLarge,
    LargerThanSegment,
    MissingKey,
    InvalidTimestamp,
    InvalidBatch,
    /// So many records break a rule of a contract. If they were stored nevertheless, with the partition and the offset of one.
    Contract {
        records: u64,
        example: Option<(i32, i64)>,
    },
    MissingPermission(Operation),
    /// The client lacks `needed`, and a Deny rule withholds `denied`: the same operation, or one that it would ask for next.
    Denied {
        needed: Operation,
        denied: Operation,
    },
}

impl Cause {
    /// Why the ACLs refuse an operation; `None` if they allow it.
    pub(crate) fn for_access(
        authorizer: &Authorizer,
        principal: &Principal,
        host: IpAddr,
        needed: Operation,
        resource: Resource<'_>,
    ) -> Option<Cause> {
        let denial = || authorizer.denial(principal, host, needed, resource);
        let cause = || denial().map_or(Cause::MissingPermission(needed), |denied| Cause::Denied { needed, denied });
        (!authorizer.allows(principal, host, needed, resource)).then(cause)
    }

    /// What to do about a broken contract of this topic.
    fn contract_remedy(self, topic: &str) -> Option<String> {
        let Cause::Contract { example, .. } = self else { return None };
        let example = example.map(|(partition, offset)| {
            format!(" To see one, run `klamm consume {} -p {partition} -o {offset} -n 1`.", argument(topic))
        });
        Some(format!(
            "Correct the producer, or register a schema that allows its records.{}",
            example.unwrap_or_default()
        ))
    }

    /// The same for a missing permission, whether or not a rule denies it.
    fn without_denial(self) -> Cause {
        if let Cause::Denied { needed, .. } = self { Cause::MissingPermission(needed) } else { self }
    }
}

/// The records of one client that have broken one rule of a contract, without a pause of an hour.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RecentBreach {
    pub rule: String,
    pub client_id: String,
    pub principal: String,
    pub address: String,
    pub records: u64,
    /// The partition and the offset of a recent one; `None` if they were refused.
    pub example: Option<(i32, i64)>,
    /// The age of the last one.
    pub seconds_ago: u64,
}

/// One refusal.
pub(crate) struct Refusal<'a> {
    pub(crate) resource: Resource<'a>,
    pub(crate) cause: Cause,
    pub(crate) detail: &'a str,
    pub(crate) client_id: &'a str,
    pub(crate) principal: &'a Principal,
    pub(crate) host: IpAddr,
}

/// The recent refusals of a node.
#[derive(Debug, Default)]
pub struct Refusals {
    recent: Mutex<Recent>,
    pub(crate) unknown_topics: UnknownTopics,
}

#[derive(Debug, Default)]
struct Recent {
    /// By the hash of resource, cause and client.
    entries: HashMap<u64, Entry>,
    /// When the current period began, and its log lines so far.
    lines: Option<(Instant, usize)>,
}

#[derive(Debug)]
struct Access {
    principal: Principal,
    host: IpAddr,
    /// The type of the resource, as an option of `klamm acl create`.
    option: &'static str,
    name: String,
}

impl Access {
    fn resource(&self) -> Resource<'_> {
        match self.option {
            "topic" => Resource::Topic(&self.name),
            "group" => Resource::Group(&self.name),
            "transactional-id" => Resource::TransactionalId(&self.name),
            _ => Resource::Cluster,
        }
    }
}

#[derive(Debug)]
struct Entry {
    /// Without the number and time of the refusals.
    finding: Finding,
    cause: Cause,
    /// The client and the resource, which are needed to check the ACLs again.
    access: Access,
    client_id: String,
    detail: String,
    /// The refusals, or the records that break a contract.
    count: u64,
    last_at: Instant,
    logged_at: Option<Instant>,
}

impl Refusals {
    pub(crate) fn record(&self, refusal: &Refusal<'_>) {
        // Tools ask for the internal topics to find the coordinators, and do without an answer.
        let only_describes = refusal.cause.without_denial() == Cause::MissingPermission(Operation::Describe);
        if only_describes && matches!(refusal.resource, Resource::Topic(topic) if is_internal(topic)) {
            return;
        }
        if let Some(count) = self.count(refusal, Instant::now()) {
            refusal.log(count);
        }
    }

    /// Returns how often this has been refused, if that is to be logged now.
    fn count(&self, refusal: &Refusal<'_>, now: Instant) -> Option<u64> {
        let Recent { entries, lines } = &mut *self.recent.lock();
        // A new Deny rule must replace the advice to grant the permission, so both causes share an entry.
        let cause = refusal.cause.without_denial();
        let (variant, records) = match cause {
            Cause::MissingPermission(operation) => ((operation.code(), ""), 1),
            Cause::Contract { records, example } => ((example.is_some().into(), refusal.detail), records),
            _ => ((0, ""), 1),
        };
        let is_contract = matches!(cause, Cause::Contract { .. });
        let cause = (discriminant(&cause), variant);
        let key = entries.hasher().hash_one((refusal.named(), cause, refusal.client_id, refusal.principal));
        if entries.len() == ENTRIES_MAX && !entries.contains_key(&key) {
            let oldest = *entries.iter().min_by_key(|(_, entry)| entry.last_at)?.0;
            entries.remove(&oldest);
        }
        let new = || {
            let (option, name) = refusal.named();
            let access =
                Access { principal: refusal.principal.clone(), host: refusal.host, option, name: name.to_owned() };
            Entry {
                finding: refusal.finding(),
                cause: refusal.cause,
                access,
                client_id: short(refusal.client_id).into(),
                detail: shortened(refusal.detail, RULE_BYTES_MAX).into(),
                count: 0,
                last_at: now,
                logged_at: None,
            }
        };
        let entry = entries.entry(key).or_insert_with(new);
        if now - entry.last_at >= KEPT || (entry.cause != refusal.cause && !is_contract) {
            *entry = new();
        }
        entry.cause = refusal.cause;
        entry.count += records;
        entry.last_at = now;
        lines.take_if(|(since, _)| now - *since >= SILENCE);
        let (_, logged) = lines.get_or_insert((now, 0));
        if *logged == LINES_MAX || entry.logged_at.is_some_and(|at| now - at < SILENCE) {
            return None;
        }
        *logged += 1;
        entry.logged_at = Some(now);
        Some(entry.count)
    }

    /// The latest first. `cause_now` says why an operation would be refused now, if at all: rules may have changed since.
    pub(crate) fn findings(
        &self,
        cause_now: impl Fn(&Principal, IpAddr, Operation, Resource<'_>) -> Option<Cause>,
    ) -> Vec<Finding> {
        let recent = self.recent.lock();
        let mut entries = Vec::from_iter(recent.entries.values().filter(|entry| entry.last_at.elapsed() < KEPT));
        entries.retain(|Entry { cause, access, .. }| {
            let Cause::MissingPermission(operation) = cause.without_denial() else { return true };
            cause_now(&access.principal, access.host, operation, access.resource()) == Some(*cause)
        });
        entries.sort_by_key(|entry| Reverse(entry.last_at));
        let named = entries.iter().take(NAMED_MAX).map(|entry| entry.current_finding());
        let mut findings = Vec::from_iter(named);
        if let more @ 1.. = entries.len().saturating_sub(NAMED_MAX) {
            let problem = format!("Further refusals in the last hour: {more}.");
            findings.push(Harm::Notice.finding("more_refusals", problem, "See the broker's log."));
        }
        findings
    }

    pub(crate) fn forget_breaches(&self, topic: &str) {
        self.recent.lock().entries.retain(|_, entry| entry.access.name != topic || entry.breach().is_none());
    }

    /// The latest first.
    pub(crate) fn breaches(&self, topic: &str) -> Vec<RecentBreach> {
        let recent = self.recent.lock();
        let of_topic =
            recent.entries.values().filter(|entry| entry.access.name == topic && entry.last_at.elapsed() < KEPT);
        let mut breaches = Vec::from_iter(of_topic.filter_map(Entry::breach));
        breaches.sort_by_key(|breach| breach.seconds_ago);
        breaches
    }
}

impl Entry {
    fn current_finding(&self) -> Finding {
        let Entry { finding, cause, count: times, last_at, .. } = self;
        let age = duration(last_at.elapsed());
        let when = match cause {
            Cause::Contract { .. } => format!("{}, last {age} ago", counted(*times, "record")),
            _ if *times == 1 => format!("{age} ago"),
            _ => format!("{} times, last {age} ago", count(*times)),
        };
        let next_step = cause.contract_remedy(&self.access.name).unwrap_or_else(|| finding.next_step.clone());
        Finding { problem: format!("{} ({when}).", finding.problem), next_step, ..finding.clone() }
    }

    fn breach(&self) -> Option<RecentBreach> {
        let Cause::Contract { example, .. } = self.cause else { return None };
        Some(RecentBreach {
            rule: self.detail.clone(),
            client_id: self.client_id.clone(),
            principal: short(&self.access.principal.to_string()).into(),
            address: self.access.host.to_string(),
            records: self.count,
            example,
            seconds_ago: self.last_at.elapsed().as_secs(),
        })
    }
}

impl Refusal<'_> {
    /// The option of `klamm acl create` for the type of the resource, and its name.
    fn named(&self) -> (&'static str, &str) {
        let (option, name) = match self.resource {
            Resource::Topic(name) => ("topic", name),
            Resource::Group(name) => ("group", name),
            Resource::TransactionalId(name) => ("transactional-id", name),
            Resource::Cluster => ("cluster", ""),
        };
        (option, short(name))
    }

    fn log(&self, count: u64) {
        let (option, name) = self.named();
        let topic = (option == "topic").then_some(name);
        let resource = topic.is_none().then(|| self.resource_name());
        let (client_id, principal) = (short(self.client_id), self.principal.to_string());
        let (host, reason, remedy) = (self.host, self.reason(), self.remedy());
        if let Cause::Contract { example: Some(_), .. } = self.cause {
            warn!(topic, client_id, principal, %host, reason, remedy, count, "stored records that break the topic's contract");
        } else {
            warn!(topic, resource, client_id, principal, %host, reason, remedy, count, "refused a request");
        }
    }

    fn finding(&self) -> Finding {
        let client = format!(
            "client {} ({} at {})",
            name(short(self.client_id)),
            name(short(&self.principal.to_string())),
            self.host
        );
        let (resource, reason) = (self.resource_name(), self.reason());
        if let Cause::MissingPermission(_) | Cause::Denied { .. } = self.cause {
            let problem = format!("Access to {resource} was denied to {client}: {reason}");
            return Harm::Notice.finding("missing_permission", problem, name(&self.remedy())).at("acls");
        }
        if let Cause::Contract { example: Some(_), .. } = self.cause {
            let problem = format!("Records in {resource} from {client} break its contract: {reason}");
            return Harm::Notice
                .finding("broken_contract", problem, self.remedy())
                .at(format!("topics/{}", self.named().1));
        }
        let problem = format!("Records for {resource} from {client} were refused: {reason}");
        Harm::Risk.finding("refused_records", problem, self.remedy()).at(format!("topics/{}", self.named().1))
    }

    fn resource_name(&self) -> String {
        match self.named() {
            ("cluster", _) => "the cluster".into(),
            (option, resource) => format!("{} {}", option.replace('-', " "), name(resource)),
        }
    }

    fn reason(&self) -> String {
        let detail = name(short(self.detail).trim_end_matches('.'));
        match self.cause {
            Cause::TooLarge | Cause::LargerThanSegment => format!("a batch is too large. {detail}"),
            Cause::Contract { .. } => name(shortened(self.detail, RULE_BYTES_MAX)),
            Cause::MissingKey => "the topic is compacted, and a record has no key".into(),
            Cause::InvalidTimestamp | Cause::InvalidBatch => format!("a batch is invalid. {detail}"),
            Cause::MissingPermission(operation) => format!("it lacks the permission {operation:?}"),
            Cause::Denied { needed, denied } if needed == denied => format!("a Deny rule withholds {denied:?}"),
            Cause::Denied { needed, denied } => {
                format!("it lacks the permission {needed:?}, and a Deny rule withholds {denied:?}")
            }
        }
    }

    fn remedy(&self) -> String {
        let (option, resource) = self.named();
        let raise = |setting: &str| {
            format!("Send smaller records, or run `klamm topic alter {} {setting}=SIZE`.", argument(resource))
        };
        match self.cause {
            Cause::TooLarge => raise("max.message.bytes"),
            Cause::LargerThanSegment => raise("segment.bytes"),
            Cause::Contract { .. } => self.cause.contract_remedy(resource).unwrap_or_default(),
            Cause::MissingKey => "Give each record a key.".into(),
            Cause::InvalidTimestamp => {
                "Correct the producer's timestamps, which are in milliseconds, or its clock.".into()
            }
            Cause::InvalidBatch => "Update the producer's library, or choose another compression.type there.".into(),
            Cause::Denied { .. } => "Stop or correct that client. `klamm acl list` shows the rule.".into(),
            // The client has chosen the name.
            Cause::MissingPermission(_) if resource == "*" => {
                "Choose another name: in an ACL, this one stands for all.".into()
            }
            Cause::MissingPermission(operation) => {
                // The command takes the text before a colon for the type of the principal.
                let user = short(self.principal.name());
                let user = if user.contains(':') { quoted(&format!("User:{user}")) } else { quoted(user) };
                let value =
                    if self.resource == Resource::Cluster { String::new() } else { format!("={}", quoted(resource)) };
                format!(
                    "To allow it, run `klamm acl create --user={user} --operation={} --{option}{value}`.",
                    option_value(operation)
                )
            }
        }
    }
}

/// An operation as `klamm acl` writes it: `idempotent-write`.
fn option_value(operation: Operation) -> String {
    let words = format!("{operation:?}").replace("Write", "-write").replace("Configs", "-configs");
    words.trim_start_matches('-').to_lowercase()
}

fn short(text: &str) -> &str {
    shortened(text, QUOTED_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(refusals: &Refusals, topic: &str) -> Option<u64> {
        let (principal, host) = (&Principal::user("ada"), IpAddr::from([127, 0, 0, 1]));
        let (resource, cause) = (Resource::Topic(topic), Cause::MissingKey);
        refusals.count(&Refusal { resource, cause, detail: "", client_id: "app", principal, host }, Instant::now())
    }

    fn unchanged(_: &Principal, _: IpAddr, operation: Operation, _: Resource<'_>) -> Option<Cause> {
        Some(Cause::MissingPermission(operation))
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_logged_once_a_minute_and_is_a_finding_for_an_hour() {
        let refusals = Refusals::default();
        assert_eq!([count(&refusals, "t"), count(&refusals, "t")], [Some(1), None]);
        tokio::time::advance(SILENCE).await;
        assert_eq!(count(&refusals, "t"), Some(3));
        let problem = &refusals.findings(unchanged)[0].problem;
        assert!(problem.starts_with("Records for topic t from client app (User:ada at 127.0.0.1)"), "{problem}");
        assert!(problem.contains("3 times"), "{problem}");
        tokio::time::advance(KEPT).await;
        assert_eq!(refusals.findings(unchanged), []);
    }

    #[test]
    fn an_internal_topic_is_reported_unless_a_client_only_describes_it() {
        let (principal, host) = (&Principal::user("ada"), IpAddr::from([127, 0, 0, 1]));
        let findings = [Operation::Describe, Operation::Read].map(|operation| {
            let (refusals, resource) = (Refusals::default(), Resource::Topic("__consumer_offsets"));
            let cause = Cause::MissingPermission(operation);
            refusals.record(&Refusal { resource, cause, detail: "", client_id: "klamm", principal, host });
            refusals.findings(unchanged).len()
        });
        assert_eq!(findings, [0, 1]);
    }

    #[test]
    fn no_remedy_grants_a_permission_on_all_groups() {
        let (principal, host) = (&Principal::user("ada"), IpAddr::from([127, 0, 0, 1]));
        let cause = Cause::MissingPermission(Operation::Read);
        let remedy = |group| {
            Refusal { resource: Resource::Group(group), cause, detail: "", client_id: "app", principal, host }.remedy()
        };
        assert_eq!(remedy("g"), "To allow it, run `klamm acl create --user=ada --operation=read --group=g`.");
        assert!(!remedy("*").contains("klamm acl"), "{}", remedy("*"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_names_is_bounded_in_memory_lines_and_findings() {
        let refusals = Refusals::default();
        assert_eq!((0..1000).filter_map(|topic| count(&refusals, &topic.to_string())).count(), LINES_MAX);
        assert_eq!(refusals.recent.lock().entries.len(), ENTRIES_MAX);
        assert_eq!(refusals.findings(unchanged).len(), NAMED_MAX + 1);
    }
}
