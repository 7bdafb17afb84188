//! Selects the dead letters of one response, and builds the records to send for them.

use super::{Letter, Redrive};
use crate::cli::Failure;
use crate::cli::settings::message_bytes_max;
use crate::client::{Chunk, Cluster};
use crate::record::RecordView;
use crate::tools::filter::Filter;
use crate::tools::redrive::{self, Origin, TOO_EXPENSIVE, TOO_LARGE};
use std::collections::BTreeSet;
use std::collections::btree_map::Entry;
use std::ops::{ControlFlow, Range};

pub(super) const GONE: &str = "it has no content, and its record no longer exists";
const NO_ORIGIN: &str = "it has no headers that name its origin; send it with --to and --again";

impl Redrive<'_> {
    /// Looks up the limits of the targets of these dead letters, once for each topic.
    pub(super) async fn find_limits(&mut self, cluster: &mut Cluster, chunk: &Chunk) -> Result<(), Failure> {
        let mut targets = BTreeSet::new();
        chunk.each(|_, _, letter| {
            targets.extend(self.arguments.to.clone().or_else(|| Some(Origin::of(letter)?.topic)));
            ControlFlow::Continue(())
        })?;
        for topic in targets {
            if let Entry::Vacant(new) = self.limits.entry(topic) {
                let limit = message_bytes_max(cluster, new.key()).await;
                new.insert(limit);
            }
        }
        Ok(())
    }

    /// Adds the selected dead letters with these offsets to `letters`. Stops at the first one whose origin was not read, and returns it.
    pub(super) fn select(
        &mut self,
        chunk: &Chunk,
        offsets: Range<i64>,
        letters: &mut Vec<Letter>,
    ) -> Result<Option<(i64, Origin)>, Failure> {
        let mut missing = None;
        let mut skipped = Vec::new();
        let mut damage = Ok(());
        chunk.each(|offset, batch, letter| {
            let letter = &redrive::without_placeholders(letter);
            let offset = offset.0;
            let origin = Origin::of(letter);
            let timestamp = letter.timestamp(batch).0;
            let mut add = |content: &RecordView<'_>, timestamp| {
                let whole = RecordView { headers: letter.headers, ..*content };
                let is_new = self.arguments.again || !self.earlier[&chunk.partition].is_sent(offset, &whole);
                let selected = if is_new { Filter::all_match(&self.filters, &whole) } else { Ok(false) };
                match selected
                    .map(|is_selected| is_selected.then(|| self.letter(offset, content, timestamp, origin.as_ref())))
                {
                    Ok(Some(Ok(letter))) => letters.push(letter),
                    Ok(Some(Err(reason))) => skipped.push((offset, reason)),
                    Ok(None) => {}
                    Err(_) => skipped.push((offset, TOO_EXPENSIVE)),
                }
            };
            match origin.as_ref().filter(|_| redrive::lacks_content(letter)) {
                _ if !offsets.contains(&offset) => {}
                None => add(letter, timestamp),
                Some(_)
                    if !self.arguments.again && self.earlier[&chunk.partition].is_sent_by_headers(offset, letter) => {}
                Some(origin) => {
                    let read =
                        self.origins.as_ref().filter(|read| read.partition == (origin.topic.clone(), origin.partition));
                    let Some(read) = read.filter(|read| read.covers(origin.offset)) else {
                        missing = Some((offset, origin.clone()));
                        return ControlFlow::Break(());
                    };
                    let mut is_found = false;
                    let searched = read.each(|at, batch, record| {
                        let original = record.timestamp(batch).0;
                        if at.0 == origin.offset && redrive::can_be_origin(original, letter, timestamp) {
                            add(record, original);
                            is_found = true;
                        }
                        if at.0 < origin.offset { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                    });
                    damage = damage.clone().and(searched);
                    skipped.extend((!is_found).then_some((offset, GONE)));
                }
            }
            ControlFlow::Continue(())
        })?;
        damage?;
        skipped.into_iter().for_each(|(offset, reason)| self.skip(chunk, offset, reason));
        Ok(missing)
    }

    /// The record to send, or why it cannot be sent.
    fn letter(
        &self,
        offset: i64,
        content: &RecordView<'_>,
        timestamp: i64,
        origin: Option<&Origin>,
    ) -> Result<Letter, &'static str> {
        let (topic, partition) = match &self.arguments.to {
            Some(topic) => (topic.clone(), None),
            None => origin.map(|origin| (origin.topic.clone(), Some(origin.partition))).ok_or(NO_ORIGIN)?,
        };
        let headers = redrive::headers_to_send(content, timestamp);
        if self.limits.get(&topic).copied().flatten().is_some_and(|limit| !redrive::fits(content, &headers, limit)) {
            return Err(TOO_LARGE);
        }
        let key = content.key.map(<[u8]>::to_vec);
        let value = content.value.map(<[u8]>::to_vec);
        Ok(Letter { offset, origin: origin.cloned(), topic, partition, key, value, headers })
    }
}
