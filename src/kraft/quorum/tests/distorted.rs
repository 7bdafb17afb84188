//! Random messages that are almost right: no request and no response causes a panic.
//!
//! A message may pass for that of a leader, so a controller may stop with a reason. `KLAMM_TEST_SEED` repeats a round, and
//! `KLAMM_TEST_ROUNDS` sets their number.

use super::network::{Network, TIMEOUT};
use super::*;
use crate::metadata::{METADATA_VERSION_MIN, SnapshotWriter};
use crate::quorum::engine::{Entry, LogId, Membership, SnapshotMeta, StoredMembership, Vote};
use crate::quorum::peers::messages::{Request, decode, encode, encode_entries};
use crate::quorum::store::batches::{epoch_of, log_id, snapshot_header};
use crate::quorum::store::leaders::TermLeaders;
use crate::record::BatchView;
use openraft::EntryPayload;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Once;
use tokio::time::{sleep, timeout};

const A: [&str; 3] = ["a1", "a2", "a3"];
const ROUNDS: u64 = 30;
const REQUESTS_PER_ROUND: u128 = 25;
/// Assertions that only debug builds of openraft have.
const TOO_STRICT: [&str; 3] = [
    // A false leader has changed the voters twice without a commit. A follower cannot refuse that: a real leader that was just elected
    // sends the same, because it does not know yet what is committed.
    "committed membership cannot conflict with the leader",
    // The log ends with uncommitted entries of a later term than a snapshot that reaches beyond them. The snapshot replaces them.
    "Some(upto) > self.last()",
    // A false snapshot names other voters for an entry that is committed here. The follower keeps its own.
    "the same log id implies the same membership",
];

thread_local! {
    /// The runtime catches the panics of its tasks.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Changes each number, Boolean and text with a chance of one in `chances`.
    fn distort(&mut self, value: &mut Value, chances: usize) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.distort(item, chances)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.distort(field, chances)),
            _ if !self.one_in(chances) => {}
            Value::Number(number) => {
                let number = number.as_i64().unwrap_or(0);
                let near = json!(number.saturating_add(self.pick(&[-2, -1, 1, 2, 50])));
                let limit = json!(self.pick(&[i64::MIN, -1, 0, i32::MAX.into(), i64::MAX - 1, i64::MAX]));
                *value = self.pick(&[near.clone(), near.clone(), near, limit.clone(), limit, json!(u64::MAX)]);
            }
            Value::Bool(flag) => *flag = !*flag,
            Value::String(_) | Value::Null => *value = self.pick(&[json!(""), json!("é\n"), json!(1), Value::Null]),
        }
    }

    /// Overwrites some bytes of these batches, and corrects the checksums.
    fn damage(&mut self, batches: &mut [u8]) {
        let at = self.below(batches.len());
        let pattern = self.pick::<&[u8]>(&[&[0], &[1], &[0x7f], &[0xff], &[0xff, 0xff, 0xff, 0xff, 0x0f]]);
        batches[at..].iter_mut().zip(pattern).for_each(|(byte, new)| *byte = *new);
        let mut rest = batches;
        while let Ok(length) = BatchView::parse(rest).map(|batch| batch.bytes().len()) {
            let (batch, later) = rest.split_at_mut(length);
            let checksum = crc32c::crc32c(&batch[21..]);
            batch[17..21].copy_from_slice(&checksum.to_be_bytes());
            rest = later;
        }
    }

    fn members(&mut self, node: &Node) -> Membership {
        let mut nodes: BTreeMap<u64, Voter> =
            node.members().membership().nodes().map(|(id, voter)| (*id, voter.clone())).collect();
        nodes.entry(self.pick(&[1, 9])).or_default();
        let sets = self.pick(&[1, 1, 2, 3]);
        let set = |_| nodes.keys().copied().filter(|_| !self.one_in(3)).collect::<BTreeSet<u64>>();
        let sets = (0..sets).map(set).collect();
        Membership::new(sets, nodes).unwrap()
    }

    /// A position near the end of a log.
    fn position(&mut self, last: LogId, vote: Vote) -> LogId {
        let index = last.index.saturating_add_signed(self.pick(&[0, 0, 0, -1, -2, 1, 3]));
        let term = last.leader_id.term;
        log_id(index, self.pick(&[term, term, term, term.saturating_sub(1), vote.leader_id.term]))
    }

    fn append(&mut self, node: &Node, vote: Vote, last: LogId, topic_number: u128) -> (Request, Vec<u8>) {
        let previous = (!self.one_in(8)).then_some(self.position(last, vote));
        let (mut entries, mut end) = (Vec::new(), previous);
        for _ in 0..self.below(3) {
            let payload = match self.below(3) {
                0 => EntryPayload::Blank,
                1 => EntryPayload::Membership(self.members(node)),
                _ => {
                    let decided_on = node.peers.log.state().end;
                    let mut batch = BatchBuilder::new(decided_on);
                    batch.append(TimestampMs(0), None, Some(&topic(topic_number).encode(METADATA_VERSION_MIN)), &[]);
                    EntryPayload::Normal(Proposal { decided_on, batch: batch.build() })
                }
            };
            let term = self.pick(&[last.leader_id.term, vote.leader_id.term, vote.leader_id.term]);
            let id = log_id(end.map_or(0, |end| end.index + 1), term);
            entries.push(Entry { log_id: id, payload });
            end = Some(id);
        }
        let elsewhere = Some(self.position(last, vote));
        let committed = self.pick(&[None, previous, end, end, elsewhere]).map(Into::into);
        let request =
            Request::Append { vote: vote.into(), previous: previous.map(Into::into), committed, acknowledged: None };
        (request, encode_entries(&entries, &TermLeaders::default()))
    }

    fn snapshot(&mut self, node: &Node, vote: Vote, last: LogId) -> (Request, Vec<u8>) {
        let (last, image, time) = (self.position(last, vote), node.published.image(), TimestampMs(0));
        let of_members = self.pick(&[None, Some(last), *node.members().log_id()]);
        let last_membership = StoredMembership::new(of_members, self.members(node));
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
        let body = SnapshotWriter::write(&image, epoch_of(&last), time, &snapshot_header(&meta, time, None));
        let end = image.position.offset.0;
        let id = format!("{}-{}", self.pick(&[0, end, end.saturating_add(5), i64::MAX]), epoch_of(&last));
        (Request::Snapshot { vote: vote.into(), id, position: 0, size: body.len() }, body)
    }

    fn request(&mut self, node: &Node, topic_number: u128) -> Bytes {
        let (own, last) = (node.vote(), node.peers.log.state().last.unwrap_or(log_id(0, 0)));
        let (term, id) = (own.leader_id.term, self.pick(&[1, 2, 3, 9]));
        let vote = self.pick(&[own, Vote::new_committed(term + 1, id)]);
        let stranger = Voter { directory_id: Uuid::from_u128(9), ..node.voter.clone() };
        let voter = node.members().membership().get_node(&id).cloned().unwrap_or(stranger);
        let (request, mut body) = match self.below(12) {
            0 => (Request::Vote { vote: Vote::new(term + 1, id).into(), last: Some(last.into()) }, Vec::new()),
            1 => {
                let (wants_vote, has_log) = (self.one_in(2), self.one_in(2));
                (Request::Join { id: node_id(id), voter, wants_vote, has_log, was_member: None }, Vec::new())
            }
            2 => (Request::Succeed { term }, Vec::new()),
            3 => (Request::Leave { id: node_id(id), directory: TopicId(voter.directory_id) }, Vec::new()),
            4 | 5 => self.snapshot(node, vote, last),
            _ => self.append(node, vote, last, topic_number),
        };
        if !body.is_empty() && self.one_in(4) {
            self.damage(&mut body);
        }
        let mut header = json!(node.peers.header(request));
        header["directory"] = json!(TopicId(node.voter.directory_id));
        let chances = self.pick(&[6, 1000]);
        self.distort(&mut header["request"], chances);
        self.distort(&mut header["sender"], 30);
        if !self.one_in(4) {
            header["sender"] = Value::Null;
        }
        encode(&header, &body)
    }
}

/// Distorts some responses, while it has a generator.
struct Distorting(Arc<dyn Transport>, Arc<Mutex<Option<Random>>>);

impl Transport for Distorting {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let response = self.0.send(address, message).await?;
            let (mut header, body) = decode::<Value>(&response)?;
            if let Some(random) = self.1.lock().as_mut() {
                if header["Ok"]["Success"].is_number() && random.one_in(10) {
                    let vote = json!([random.below(6), random.below(4), random.one_in(2)]);
                    header["Ok"] = random.pick(&[json!("Conflict"), json!({ "HigherVote": vote })]);
                }
                random.distort(&mut header, 8);
            }
            Ok(encode(&header, body))
        })
    }
}

/// Distorts the responses in one of three rounds, and sends requests in the others.
async fn round(seed: u64) {
    let (network, of_responses) = (Network::new(), Arc::new(Mutex::new(None)));
    for name in A {
        let mut settings = network.settings(name, &A);
        settings.transport = Some(Arc::new(Distorting(settings.transport.take().unwrap(), of_responses.clone())));
        network.start(name, settings).await;
    }
    network.expect_agreement(&A).await;
    let has_false_responses = seed.is_multiple_of(3);
    *of_responses.lock() = has_false_responses.then_some(Random(!seed));
    let (mut random, mut running) = (Random(seed), A.to_vec());
    for number in 1..=REQUESTS_PER_ROUND {
        let quorum = network.node(random.pick(&running));
        if !has_false_responses {
            let request = random.request(&quorum.0.node, 1000 + number);
            let response = timeout(TIMEOUT * 5, quorum.receive(request.clone())).await;
            if std::env::var_os("KLAMM_TEST_SEED").is_some() {
                println!(
                    "node {}: {} -> {response:?}",
                    quorum.0.node.id,
                    decode::<Value>(&request).unwrap().0["request"]
                );
            }
        }
        if has_false_responses || random.one_in(3) {
            let _ = timeout(TIMEOUT, propose(&quorum, vec![topic(number)])).await;
        }
        sleep(random.pick(&[TIMEOUT / 100, TIMEOUT / 3, TIMEOUT * 2])).await;
        for name in running.extract_if(.., |name| network.node(name).0.node.failure.has_failed()).collect::<Vec<_>>() {
            network.stop(name).await;
        }
        if running.is_empty() || PANICS.with_borrow(|panics| !panics.is_empty()) {
            break;
        }
    }
    network.finish().await;
}

#[test]
fn no_message_causes_a_panic() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let _ = PANICS.try_with(|panics| panics.borrow_mut().push(panic.to_string()));
            print(panic);
        }));
    });
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first = crate::types::Random::slice_start(ROUNDS);
    let all = first..first + number("KLAMM_TEST_ROUNDS").unwrap_or(ROUNDS);
    let mut found = Vec::new();
    for seed in number("KLAMM_TEST_SEED").map_or(all, |seed| seed..seed + 1) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(round(seed))));
        drop(runtime);
        let first =
            PANICS.take().into_iter().next().filter(|panic| !TOO_STRICT.iter().any(|text| panic.contains(text)));
        found.extend(first.map(|panic| format!("KLAMM_TEST_SEED={seed}: {}", panic.replace('\n', " "))));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
