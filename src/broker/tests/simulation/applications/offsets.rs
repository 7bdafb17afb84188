//! Consumers of one group that commit and fetch its offset. Each commit has the next number.
//!
//! Commits that overlap may take effect in any order. One that has ended, even with an error, is replaced by any that begins later.

use super::errors;
use super::position::{Position, committed_number};
use super::requests::{self, Outcome};
use crate::client::Destination;
use crate::tests::simulation::process::Process;
use crate::tests::simulation::world::World;
use crate::types::OFFSETS_TOPIC;
use crate::wire::ApiKey;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

const GROUP: &str = "readers";

#[derive(Default)]
pub(super) struct Offsets(Mutex<Commits>);

#[derive(Default)]
struct Commits {
    next: i64,
    /// For each commit that has ended, the first one that began later.
    replaced_by: BTreeMap<i64, i64>,
    highest_acknowledged: Option<i64>,
}

impl Offsets {
    pub(super) async fn commit(self: Arc<Self>, world: Arc<World>, process: Arc<Process>) -> Option<()> {
        let id = process.id;
        process.replica(OFFSETS_TOPIC).filter(|replica| replica.leadership().leader == Some(id))?;
        let offset = self.0.lock().next;
        self.0.lock().next += 1;
        let request = requests::commit_offset(GROUP, Position::with_number(&world, offset));
        let response = process.serving()?.router.ask(Destination::Broker(id.0), |_| request).await;
        let commits = &mut *self.0.lock();
        commits.replaced_by.insert(offset, commits.next);
        errors::check(&world, id, ApiKey::OffsetCommit, response.ok()?.error_code())?;
        world.record(format_args!("node {id} acknowledged the commit of offset {offset}"));
        commits.highest_acknowledged = commits.highest_acknowledged.max(Some(offset));
        Some(())
    }

    pub(super) async fn fetch(self: Arc<Self>, world: Arc<World>, process: Arc<Process>) -> Option<()> {
        let id = process.id;
        let acknowledged = self.0.lock().highest_acknowledged?;
        let router = &process.serving()?.router;
        let request = requests::fetch_offset(GROUP);
        let response =
            router.ask_in_version(Destination::Broker(id.0), requests::OFFSET_FETCH_VERSION, request).await.ok()?;
        errors::check(&world, id, ApiKey::OffsetFetch, response.error_code())?;
        let offset = committed_number(&world, &response).unwrap_or(-1);
        let commits = self.0.lock();
        let is_current = (0..commits.next).contains(&offset)
            && commits.replaced_by.get(&offset).is_none_or(|later| *later > acknowledged);
        world.ledger.lock().expect_response(is_current, || {
            format!(
                "node {id} served the old offset {offset} at {} ms, after the commit of {acknowledged}",
                world.now_ms()
            )
        });
        Some(())
    }
}
