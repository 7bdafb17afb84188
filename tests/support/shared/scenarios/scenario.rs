//! A scenario: steps, which are requests to one broker at one version of one API, and their responses.
//!
//! * A scenario runs once for every version of its API, with its own topics each time, so that steps may change data.
//! * Names of topics start with the scenario and the version. Responses are shown without this prefix.
//! * Preparations use fixed versions and are not recorded.
//! * With an authorizer, steps come from an address that only this run uses, and all other requests from 127.0.0.1.

use std::fmt::Debug;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU16, Ordering};

use bytes::BufMut;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    self, DescribeTransactionsRequest, FindCoordinatorRequest, GroupId, OffsetFetchRequest, TopicName, TransactionalId,
};
use kafka_protocol::protocol::{Request, StrBytes};
use klamm::internal::wire::ApiKey;
use klamm::internal::wire::api::TELEMETRY_APIS;

use super::normalize::Names;
use super::ranges;
use super::render::{Line, lines};
use crate::support::acls::{self, Grant};
use crate::support::cluster::routing::ADDRESSED_NODE;
use crate::support::raw::{Client, with_length};
use crate::support::requests::{Topic, delete_topics, new_group, topic_name, wait_until_led};
use crate::support::transactions::find_coordinator;
use crate::support::wait_until;

/// The number of runs that had their own address.
static RESTRICTED_CLIENTS: AtomicU16 = AtomicU16::new(1);

/// The last step of every run.
const MALFORMED: &str = "malformed";

/// A series of steps for one API.
pub struct Scenario {
    /// The name, also of the golden file.
    pub name: &'static str,
    /// The API that determines the versions.
    pub api: ApiKey,
    /// Whether the broker has an authorizer.
    pub is_guarded: bool,
    pub steps: fn(&mut Run),
}

/// The broker under test.
#[derive(Clone, Debug)]
pub struct Target {
    /// `host:port` of its listener.
    pub address: String,
    /// The data directory as the broker names it.
    pub data: String,
}

impl Scenario {
    /// The supported versions of the API, or those planned for it.
    pub fn versions(&self) -> RangeInclusive<i16> {
        // Apache Kafka serves these without a plug-in, but does not advertise them.
        if TELEMETRY_APIS.contains(&self.api) {
            return self.api.api().versions.clone();
        }
        let (lowest, highest) = ranges::recorded()[&(self.api as i16)];
        let encodable = messages::ApiKey::try_from(self.api as i16).map_or(0, |known| known.valid_versions().min);
        lowest.max(encodable)..=highest
    }

    /// Returns the responses of this broker at this version, step by step.
    pub fn answers(&self, version: i16, target: &Target) -> Vec<(String, Vec<Line>)> {
        let mut run = Run::new(self, version, target);
        (self.steps)(&mut run);
        if !self.is_guarded {
            run.malformed(self.versions());
        }
        if run.client.has_three_nodes() {
            delete_topics(&mut run.client, &run.prefix);
        }
        std::mem::take(&mut run.answers)
    }
}

/// One run of a scenario.
pub struct Run {
    target: Target,
    api: ApiKey,
    version: i16,
    prefix: String,
    client: Client,
    /// The client for the steps and its address, if it differs from the other requests' client.
    restricted: Option<(Client, IpAddr)>,
    names: Names,
    settled: usize,
    /// The current step, to explain a failed run.
    current_step: String,
    answers: Vec<(String, Vec<Line>)>,
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("--- in {}, at step {:?}", self.prefix, self.current_step);
        }
    }
}

impl Run {
    fn new(scenario: &Scenario, version: i16, target: &Target) -> Run {
        let prefix = format!("{}-{version}-", scenario.name);
        let restricted = scenario.is_guarded.then(|| {
            let [high, low] = RESTRICTED_CLIENTS.fetch_add(1, Ordering::Relaxed).to_be_bytes();
            let host = IpAddr::from([127, 1, high, low]);
            (Client::connect_from(host, &target.address), host)
        });
        Run {
            restricted,
            target: target.clone(),
            api: scenario.api,
            version,
            client: Client::connect(&target.address),
            names: Names::new(&prefix, &target.data),
            prefix,
            settled: 0,
            current_step: String::new(),
            answers: Vec::new(),
        }
    }

    /// The version of the steps.
    pub fn version(&self) -> i16 {
        self.version
    }

    /// The broker's data directory.
    pub fn data(&self) -> &str {
        &self.target.data
    }

    /// Returns the name of a topic of this run, which need not exist.
    pub fn name(&self, topic: &str) -> TopicName {
        topic_name(&format!("{}{topic}", self.prefix))
    }

    /// Creates a topic of this run, and waits until it accepts records.
    pub fn topic(&mut self, topic: &str, partitions: i32, configs: &[(&str, &str)]) -> Topic {
        let name = self.name(topic);
        let topic = Topic::create_named(&mut self.client, name, partitions, configs);
        self.names.add_topic(&topic.name, topic.id);
        topic
    }

    /// Like [`Run::topic`], with one replica on three nodes too.
    pub fn unreplicated_topic(&mut self, topic: &str, partitions: usize) -> Topic {
        let name = self.name(topic);
        let topic = Topic::create_on(&mut self.client, name, &vec![&[ADDRESSED_NODE][..]; partitions], &[]);
        self.names.add_topic(&topic.name, topic.id);
        topic
    }

    /// Returns a topic of this run that a step created, once it accepts records.
    pub fn created(&mut self, topic: &str) -> Topic {
        let name = self.name(topic);
        let id = wait_until_led(&mut self.client, &name).topic_id;
        self.names.add_topic(&name, id);
        Topic { name, id }
    }

    /// Returns a topic of this run that does not exist.
    pub fn unknown(&mut self) -> Topic {
        let topic = Topic { name: self.name("unknown"), id: uuid::Uuid::from_u128(7) };
        self.names.add_topic(&topic.name, topic.id);
        topic
    }

    /// Returns another topic that does not exist, and that a step may create.
    pub fn missing(&mut self, topic: &str) -> Topic {
        let topic = Topic { name: self.name(topic), id: uuid::Uuid::new_v4() };
        self.names.add_topic(&topic.name, topic.id);
        topic
    }

    /// Returns a name of this run as responses show it.
    pub fn short(&self, name: &str) -> String {
        name.replace(&self.prefix, "")
    }

    /// Creates ACLs for the client of the steps, and waits until they apply.
    pub fn grant(&mut self, grants: &[Grant]) {
        let (_, host) = self.restricted.as_ref().expect("only brokers with an authorizer have ACLs");
        acls::create(&mut self.client, *host, grants);
        // The client of three nodes has waited for the metadata, which is all that Klamm's authorizer needs.
        if !self.client.has_three_nodes() {
            self.wait_for_changes();
        }
    }

    /// Repeats an unrecorded request until the response is right.
    pub fn call_until<R: Request>(&mut self, request: &R, version: i16, is_right: impl Fn(&R::Response) -> bool) {
        wait_until("a response is right", || is_right(&self.client.call(request, version)));
    }

    /// Waits until the group's coordinator is available.
    pub fn wait_for_group_coordinator(&mut self, group: &GroupId) {
        let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
        self.call_until(&find, 4, |answer| answer.coordinators[0].error_code == 0);
        let fetch = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None);
        self.call_until(&fetch, 5, |answer| answer.error_code == 0);
    }

    /// Waits until the coordinator of a transactional id is available.
    pub fn wait_for_transaction_coordinator(&mut self, id: &StrBytes) {
        let id = TransactionalId(id.clone());
        self.call_until(&find_coordinator(&id), 3, |answer| answer.error_code == 0);
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id]);
        let loading =
            [ResponseError::CoordinatorLoadInProgress, ResponseError::NotCoordinator].map(|error| error.code());
        self.call_until(&request, 0, |answer| !loading.contains(&answer.transaction_states[0].error_code));
    }

    /// Returns the offsets topic.
    pub fn offsets_topic(&mut self) -> Topic {
        let name = topic_name("__consumer_offsets");
        new_group(&mut self.client);
        let id = wait_until_led(&mut self.client, &name).topic_id;
        self.names.add_topic(&name, id);
        Topic { name, id }
    }

    /// Registers the id of the run's producer.
    pub fn add_producer(&mut self, id: i64) {
        self.names.add_producer(id);
    }

    /// Waits until the broker has applied all earlier changes, which Apache Kafka does after the response.
    pub fn wait_for_changes(&mut self) {
        self.settled += 1;
        self.unreplicated_topic(&format!("settle-{}", self.settled), 1);
    }

    /// Records a request to another API that shows the effect of the steps.
    pub fn read<R: Request>(&mut self, step: &str, request: &R, version: i16)
    where
        R::Response: Debug,
    {
        self.current_step = step.to_owned();
        let response = self.client.call(request, version);
        self.record(step, &response);
    }

    /// Records the response to an earlier [`Run::call`].
    pub fn record(&mut self, step: &str, response: &impl Debug) {
        let lines = lines(response, &mut self.names);
        self.answers.push((step.to_owned(), lines));
    }

    /// Opens another connection, whose requests may wait while steps run.
    pub fn another_client(&self) -> Client {
        Client::connect(&self.target.address)
    }

    /// Sends an unrecorded request.
    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        self.client.call(request, version)
    }

    /// Sends an unrecorded request as the client of the steps.
    pub fn call_restricted<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        self.restricted.as_mut().expect("the broker has an authorizer").0.call(request, version)
    }

    /// Sends a request to the scenario's API at the run's version, and records the response.
    pub fn step<R: Request>(&mut self, step: &str, request: &R) -> R::Response
    where
        R::Response: Debug + Clone,
    {
        self.step_of(step, request, |_| {})
    }

    /// Like [`Run::step`], but `omit` first removes irrelevant parts of the response.
    pub fn step_of<R: Request>(&mut self, step: &str, request: &R, omit: impl FnOnce(&mut R::Response)) -> R::Response
    where
        R::Response: Debug + Clone,
    {
        assert_eq!(R::KEY, self.api as i16, "the step uses another API");
        self.current_step = step.to_owned();
        let asker = self.restricted.as_mut().map_or(&mut self.client, |(restricted, _)| restricted);
        let response = asker.call(request, self.version);
        let mut shown = response.clone();
        omit(&mut shown);
        self.record(step, &shown);
        response
    }

    /// Like [`Run::step_of`], but sends requests until a response is right, and records only that one.
    pub fn step_until<R: Request>(
        &mut self,
        step: &str,
        mut request: impl FnMut() -> R,
        is_right: impl Fn(&R::Response) -> bool,
        omit: impl Fn(&mut R::Response),
    ) where
        R::Response: Debug,
    {
        self.current_step = step.to_owned();
        wait_until("a response is right", || {
            let mut response = self.client.call(&request(), self.version);
            let is_done = is_right(&response);
            if is_done {
                omit(&mut response);
                self.record(step, &response);
            }
            is_done
        });
    }

    /// Sends a request that may close the connection, on its own connection, and records whether there is a response.
    pub fn outcome<R: Request>(&mut self, step: &str, request: &R) {
        self.current_step = step.to_owned();
        let mut body = Vec::new();
        request.encode(&mut body, self.version).expect("the request can be encoded at this version");
        let outcome = outcome(&self.target, self.api, self.version, &body).to_owned();
        self.answers.push((step.to_owned(), vec![("it is".to_owned(), outcome)]));
    }

    /// Sends malformed requests, each on its own connection, and records whether there is a response.
    fn malformed(&mut self, versions: RangeInclusive<i16>) {
        self.current_step = MALFORMED.to_owned();
        let version = self.version;
        let mut cases: Vec<(&str, i16, &[u8])> =
            vec![("no body", version, &[]), ("one byte", version, &[1]), ("ones", version, &[0xff; 40])];
        if version == *versions.start() {
            cases.push(("the version below", version - 1, &[0; 40]));
        }
        if version == *versions.end() {
            cases.push(("the version above", version + 1, &[0; 40]));
        }
        let outcome = |(case, version, body): (&str, i16, &[u8])| {
            (case.to_owned(), outcome(&self.target, self.api, version, body).to_owned())
        };
        let lines = cases.into_iter().map(outcome).collect();
        self.answers.push((MALFORMED.to_owned(), lines));
    }
}

/// Returns the result of a request with this body.
fn outcome(target: &Target, api: ApiKey, version: i16, body: &[u8]) -> &'static str {
    let mut client = Client::connect(&target.address);
    let mut frame = Vec::new();
    frame.put_i16(api as i16);
    frame.put_i16(version);
    frame.put_i32(7);
    frame.put_i16(-1);
    if api.api().request_header_version(version) >= 2 {
        frame.put_u8(0);
    }
    frame.extend_from_slice(body);
    client.send_bytes(&with_length(&frame));
    client.finish_sending();
    match client.receive_frame() {
        Some(answer) => {
            assert_eq!(answer[..4], 7i32.to_be_bytes(), "the response has the request's correlation id");
            "answered"
        }
        None => "connection closed",
    }
}
