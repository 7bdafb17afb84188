//! Sends the records of a redrive, and stores its progress after they were acknowledged.
//!
//! If the target later loses these records, the progress still counts them as sent. Only `--again` repeats them.

use super::outcome::{Entry, Error, Letter, Outcome, Reason, Step};
use super::progress::except_topics;
use super::{GROUP, Redrive, Scanner, SourcePartition};
use crate::client::admin::{Admin, Commits, Committer};
use crate::client::{self, Message, Producer, Router};
use std::collections::BTreeMap;

/// The number of dead letters after which progress is stored, and which an interrupted run can therefore repeat.
const STEP_LETTERS: usize = 1000;

/// How a redrive writes.
pub struct Delivery<'a> {
    /// Commits the progress.
    pub router: Router,
    /// The records that are sent together. If one of them is refused, the next run can repeat the others.
    pub in_flight_max: usize,
    /// The current time in milliseconds since 1970.
    pub now: &'a dyn Fn() -> i64,
}

/// The producers of a run, and how far it has come.
struct Sender<'a, F> {
    delivery: Delivery<'a>,
    create_producer: F,
    /// Each with the number of records that it had sent before the current group.
    producers: BTreeMap<String, (Producer, u64)>,
    sent: usize,
}

impl Redrive<'_> {
    /// Sends the selected dead letters, and returns their number. Calls `on_change` with each at which a partition ends early,
    /// and with each whose key has got a newer value since the preview.
    pub async fn send(
        &mut self,
        delivery: Delivery<'_>,
        create_producer: impl AsyncFnMut(&str) -> Result<Producer, client::Error>,
        mut on_change: impl FnMut(Entry),
    ) -> Result<usize, Error> {
        // If the commit is refused, each attempt would send the same dead letters again.
        if let Some(source) = self.sources.first() {
            store(&delivery.router, source).await.map_err(Error::CannotStore)?;
        }
        let mut sender = Sender { delivery, create_producer, producers: BTreeMap::new(), sent: 0 };
        let send_step = async |scanner: &Scanner<'_>, source: &mut SourcePartition, step: Step| -> Result<(), Error> {
            sender.send_step(scanner, source, &step).await?;
            let is_news = |entry: &Entry| match entry.outcome {
                Outcome::Wait(_) => true,
                Outcome::Skip(Reason::Superseded) => !source.superseded.contains(&entry.offset),
                Outcome::Send(_) | Outcome::Skip(_) | Outcome::MissingTopic(_) => false,
            };
            step.entries.into_iter().filter(is_news).for_each(&mut on_change);
            Ok(())
        };
        self.each_step(None, send_step).await?;
        Ok(sender.sent)
    }
}

impl<F: AsyncFnMut(&str) -> Result<Producer, client::Error>> Sender<'_, F> {
    async fn send_step(
        &mut self,
        scanner: &Scanner<'_>,
        source: &mut SourcePartition,
        step: &Step,
    ) -> Result<(), Error> {
        let in_flight_max = self.delivery.in_flight_max.min(STEP_LETTERS);
        let letters: Vec<(i64, &Letter)> = step.letters().collect();
        let mut rest = letters.as_slice();
        let mut unstored = 0;
        while let Some(&(offset, _)) = rest.first() {
            if unstored + in_flight_max > STEP_LETTERS {
                self.complete(scanner, source, offset).await?;
                unstored = 0;
            }
            // The first record for a topic goes alone. If that topic refuses it, no other one is sent twice.
            let known = rest.iter().take_while(|(_, letter)| self.producers.contains_key(&letter.topic));
            let (group, later) = rest.split_at(known.take(in_flight_max).count().max(1));
            if let Err(cause) = self.send_group(scanner, group).await {
                if unstored > 0 {
                    self.complete(scanner, source, offset).await?;
                }
                let Some(offset) = self.find_refused(group) else {
                    return Err(Error::NotSent { sent: self.sent, offset, cause });
                };
                let cause = match cause {
                    client::Error::Refused(refused) => {
                        let (topic, index) = &source.partition;
                        let what =
                            format!("the dead letter at offset {offset} of {topic}-{index}, sent to {}", refused.what);
                        client::Refused { what, ..refused }.into()
                    }
                    other => other,
                };
                return Err(Error::NotSent { sent: self.sent, offset, cause });
            }
            self.sent += group.len();
            unstored += group.len();
            rest = later;
        }
        self.complete(scanner, source, step.until).await
    }

    /// The offset of the letter that a broker has named when it refused these.
    fn find_refused(&self, letters: &[(i64, &Letter)]) -> Option<i64> {
        self.producers.iter().find_map(|(topic, (producer, before))| {
            let position = usize::try_from(producer.refused_record()?.checked_sub(*before)?).ok()?;
            letters.iter().filter(|(_, letter)| letter.topic == *topic).nth(position).map(|(offset, _)| *offset)
        })
    }

    /// Sends records, and waits for their acknowledgements.
    async fn send_group(&mut self, scanner: &Scanner<'_>, letters: &[(i64, &Letter)]) -> Result<(), client::Error> {
        self.producers.values_mut().for_each(|(producer, before)| *before = producer.sent());
        for (_, letter) in letters {
            let topic = &letter.topic;
            if !self.producers.contains_key(topic) {
                let producer = (self.create_producer)(topic.as_str()).await?;
                self.producers.insert(topic.clone(), (producer.limit_bytes(scanner.targets[topic].bytes_max()), 0));
            }
            let (producer, _) = self.producers.get_mut(topic).expect("the producer was just created");
            let message = Message {
                key: letter.key.as_deref(),
                value: letter.value.as_deref(),
                headers: &[],
                timestamp: (self.delivery.now)(),
                // The topic may have been created again since the preview, with fewer partitions.
                partition: letter.partition.filter(|index| (*index as usize) < producer.partitions()),
            };
            producer.write_with_raw_headers(&message, &letter.header_slices()).await?;
        }
        for (producer, _) in self.producers.values_mut() {
            producer.flush().await?;
        }
        Ok(())
    }

    /// Stores that the selected dead letters before `until` were sent.
    async fn complete(&self, scanner: &Scanner<'_>, source: &mut SourcePartition, until: i64) -> Result<(), Error> {
        source.progress.add(&except_topics(&scanner.selection.conditions, &source.missing), until);
        store(&self.delivery.router, source).await.map_err(Error::NotStored)
    }
}

/// Commits the progress. Waits for a coordinator that is moving, because dead letters without a commit are sent again.
async fn store(
    router: &Router,
    SourcePartition { partition, progress, .. }: &SourcePartition,
) -> Result<(), client::Error> {
    let admin = Admin::new(router.clone());
    let commits = Commits::from([(partition.clone(), (progress.next_offset(), progress.metadata()))]);
    let commit = || admin.commit_with_metadata(GROUP, Committer::ADMINISTRATOR, &commits);
    router.retry(commit, client::Error::is_retriable).await
}
