use super::*;
use crate::types::{PartitionIndex, TopicName};

const NOW: TimestampMs = TimestampMs(1000);
const MINUTE: i32 = 60_000;

fn producer(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

fn partition(index: i32) -> TopicPartition {
    TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(index) }
}

fn begun(known: Option<&Transaction>, expected: Option<ProducerIdAndEpoch>, new_id: i64) -> Transaction {
    match begin(known, MINUTE, expected, Some(ProducerId(new_id)), NOW).unwrap() {
        BeginOutcome::Ready(next) => next,
        BeginOutcome::Ongoing(_) => panic!("nothing was open"),
    }
}

/// An open transaction with one partition, of producer 7 in epoch 3.
fn ongoing(protocol: TransactionProtocol) -> Transaction {
    let known = Transaction { producer: producer(7, 3), ..begun(None, None, 7) };
    known.with_partitions(producer(7, 3), &[partition(0)], protocol, NOW).unwrap().unwrap()
}

fn prepared(
    transaction: &Transaction,
    producer: ProducerIdAndEpoch,
    end: TransactionEnd,
    protocol: TransactionProtocol,
) -> Transaction {
    match transaction.ended(producer, end, protocol, Some(ProducerId(9)), NOW).unwrap() {
        EndOutcome::Prepared(next) => next,
        EndOutcome::Already(_) => panic!("it was open"),
    }
}

#[test]
fn a_producer_gets_an_id_and_then_epochs() {
    assert_eq!(begin(None, MINUTE, None, None, NOW), Err(TransactionError::NeedsProducerId));
    let first = begun(None, None, 7);
    assert_eq!((first.producer, first.state), (producer(7, 0), TransactionState::Empty));
    let second = begun(Some(&first), None, 8);
    assert_eq!(second.producer, producer(7, 1));
    let last = Transaction { producer: producer(7, i16::MAX - 1), ..second };
    assert_eq!(begun(Some(&last), None, 8).producer, producer(8, 0), "the last epoch is reserved for fencing");
}

/// KIP-360.
#[test]
fn a_producer_may_repeat_init_producer_id() {
    let first = Transaction { producer: producer(7, 3), ..begun(None, None, 7) };
    let next = begun(Some(&first), Some(producer(7, 3)), 8);
    assert_eq!(next.producer, producer(7, 4));
    assert_eq!(begun(Some(&next), Some(producer(7, 3)), 8).producer, producer(7, 4), "the response was lost");
    let other = begun(Some(&next), None, 8);
    assert_eq!(begin(Some(&other), MINUTE, Some(producer(7, 4)), None, NOW), Err(TransactionError::ProducerFenced));
    assert_eq!(begin(Some(&other), MINUTE, Some(producer(6, 5)), None, NOW), Err(TransactionError::ProducerFenced));
}

#[test]
fn an_open_transaction_is_aborted_before_another_producer_begins() {
    let BeginOutcome::Ongoing(open) = begin(Some(&ongoing(TransactionProtocol::V1)), MINUTE, None, None, NOW).unwrap()
    else {
        panic!("one was open")
    };
    let next = open.fenced(TransactionProtocol::V1, NOW);
    assert_eq!((next.state, next.producer), (TransactionState::PrepareAbort, producer(7, 4)));
    assert_eq!(begin(Some(&next), MINUTE, None, None, NOW), Err(TransactionError::Concurrent));
    let done = next.completed(NOW).unwrap();
    assert_eq!((done.state, done.partitions.len()), (TransactionState::CompleteAbort, 0));
    assert_eq!(begun(Some(&done), None, 8).producer, producer(7, 5));
}

#[test]
fn only_a_commit_leaves_an_open_transaction_of_its_epoch_alone() {
    use TransactionProtocol::{V1, V2};
    let ending = |end, protocol| prepared(&ongoing(protocol), producer(7, 3), end, protocol);
    assert!(ending(TransactionEnd::Commit, V2).commits_in_new_epoch());
    assert!(!ending(TransactionEnd::Commit, V1).commits_in_new_epoch());
    assert!(!ending(TransactionEnd::Abort, V2).commits_in_new_epoch());
    assert!(!ongoing(V1).fenced(V2, NOW).commits_in_new_epoch());
}

#[test]
fn only_the_current_producer_may_add_partitions() {
    let transaction = ongoing(TransactionProtocol::V1);
    let add = |producer| transaction.with_partitions(producer, &[partition(0)], TransactionProtocol::V1, NOW);
    assert_eq!(add(producer(7, 3)), Ok(None), "the partition has already been added");
    assert_eq!(add(producer(7, 2)), Err(TransactionError::ProducerFenced));
    assert_eq!(add(producer(8, 3)), Err(TransactionError::InvalidProducerIdMapping));
    assert_eq!(transaction.verify(producer(7, 3), &partition(0)), Ok(()));
    assert_eq!(transaction.verify(producer(7, 3), &partition(1)), Err(TransactionError::NotAdded));
    let ending = prepared(&transaction, producer(7, 3), TransactionEnd::Commit, TransactionProtocol::V1);
    assert_eq!(ending.verify(producer(7, 3), &partition(0)), Err(TransactionError::Concurrent));
}

#[test]
fn ending_a_transaction_keeps_the_epoch_in_the_first_protocol() {
    use TransactionEnd::{Abort, Commit};
    let transaction = ongoing(TransactionProtocol::V1);
    let ending = prepared(&transaction, producer(7, 3), Commit, TransactionProtocol::V1);
    assert_eq!((ending.state, ending.producer), (TransactionState::PrepareCommit, producer(7, 3)));
    let end = |known: &Transaction, end| known.ended(producer(7, 3), end, TransactionProtocol::V1, None, NOW);
    assert_eq!(end(&ending, Commit), Err(TransactionError::Concurrent));
    assert_eq!(end(&ending, Abort), Err(TransactionError::InvalidState));
    let done = ending.completed(NOW).unwrap();
    assert_eq!(end(&done, Commit), Ok(EndOutcome::Already(producer(7, 3))));
    assert_eq!(end(&done, Abort), Err(TransactionError::InvalidState));
    assert_eq!(end(&begun(None, None, 7), Abort), Err(TransactionError::ProducerFenced));
}

/// KIP-890: the replies of Kafka's `TransactionCoordinator` in each state, to a request with the previous epoch and with the current
/// one.
#[test]
fn ending_a_transaction_increases_the_epoch_in_the_second_protocol() {
    use TransactionEnd::{Abort, Commit};
    let ending = prepared(&ongoing(TransactionProtocol::V2), producer(7, 3), Commit, TransactionProtocol::V2);
    assert_eq!(ending.producer, producer(7, 4), "the markers and the next transaction have the same epoch");
    let committed = ending.completed(NOW).unwrap();
    let aborted = prepared(&ongoing(TransactionProtocol::V2), producer(7, 3), Abort, TransactionProtocol::V2)
        .completed(NOW)
        .unwrap();
    let empty = Transaction { producer: producer(7, 4), ..begun(None, None, 7) };
    let bumped = |result: Result<EndOutcome, TransactionError>| match result {
        Ok(EndOutcome::Prepared(next)) => Ok(next.producer.epoch.0),
        Ok(EndOutcome::Already(producer)) => Ok(-producer.epoch.0),
        Err(error) => Err(error),
    };
    let fenced = Err(TransactionError::ProducerFenced);
    let invalid = Err(TransactionError::InvalidState);
    for (known, expected) in [
        (&empty, [fenced, Ok(5), fenced, invalid]),
        (&aborted, [Ok(-4), Ok(5), invalid, invalid]),
        (&committed, [invalid, Ok(5), Ok(-4), invalid]),
    ] {
        let asked = [(3, Abort), (4, Abort), (3, Commit), (4, Commit)];
        let found =
            asked.map(|(epoch, end)| bumped(known.ended(producer(7, epoch), end, TransactionProtocol::V2, None, NOW)));
        assert_eq!(found, expected, "{:?}", known.state);
    }
}

/// KAFKA-19367.
#[test]
fn a_producer_continues_after_its_transaction_timed_out() {
    use TransactionEnd::{Abort, Commit};
    let aborted = ongoing(TransactionProtocol::V2).fenced(TransactionProtocol::V2, NOW).completed(NOW).unwrap();
    let end = |end| aborted.ended(producer(7, 3), end, TransactionProtocol::V2, None, NOW);
    assert_eq!(end(Abort), Ok(EndOutcome::Already(producer(7, 4))));
    assert_eq!(end(Commit), Err(TransactionError::InvalidState));
    assert_eq!(
        begun(Some(&aborted), Some(producer(7, 3)), 8).producer,
        producer(7, 4),
        "older clients send InitProducerId"
    );
    // Without transaction.version 2 the producer is fenced, as in Kafka.
    let aborted = ongoing(TransactionProtocol::V1).fenced(TransactionProtocol::V1, NOW).completed(NOW).unwrap();
    assert_eq!(
        aborted.ended(producer(7, 3), Abort, TransactionProtocol::V1, None, NOW),
        Err(TransactionError::ProducerFenced)
    );
    assert_eq!(begin(Some(&aborted), MINUTE, Some(producer(7, 3)), None, NOW), Err(TransactionError::ProducerFenced));
}

#[test]
fn a_producer_whose_transaction_timed_out_in_its_last_epoch_continues_with_another_id() {
    let last = producer(7, i16::MAX - 1);
    let open = Transaction { producer: last, ..ongoing(TransactionProtocol::V2) };
    let aborted = open.fenced(TransactionProtocol::V2, NOW).completed(NOW).unwrap();
    let end =
        |known: &Transaction, new_id| known.ended(last, TransactionEnd::Abort, TransactionProtocol::V2, new_id, NOW);
    assert_eq!(end(&aborted, None), Err(TransactionError::NeedsProducerId));
    let Ok(EndOutcome::Prepared(next)) = end(&aborted, Some(ProducerId(9))) else { panic!("it needs another id") };
    let next = next.completed(NOW).unwrap();
    assert_eq!(next.producer, producer(9, 0));
    assert_eq!(end(&next, None), Ok(EndOutcome::Already(producer(9, 0))), "the response was lost");
    assert_eq!(begun(Some(&next), Some(last), 10).producer, producer(9, 0), "this response was lost, too");
    assert_eq!(begun(Some(&aborted), Some(last), 9).producer, producer(9, 0), "by InitProducerId");
}

#[test]
fn exhausted_epochs_give_the_next_transaction_another_producer_id() {
    let last = Transaction { producer: producer(7, i16::MAX - 1), ..ongoing(TransactionProtocol::V2) };
    let end = |known: &Transaction, new_id| {
        known.ended(producer(7, i16::MAX - 1), TransactionEnd::Commit, TransactionProtocol::V2, new_id, NOW)
    };
    assert_eq!(end(&last, None), Err(TransactionError::NeedsProducerId));
    let Ok(EndOutcome::Prepared(ending)) = end(&last, Some(ProducerId(9))) else { panic!("it was open") };
    assert_eq!(ending.producer, producer(7, i16::MAX), "the markers fence the previous epoch");
    let done = ending.completed(NOW).unwrap();
    assert_eq!(done.producer, producer(9, 0));
    assert_eq!(end(&done, None), Ok(EndOutcome::Already(producer(9, 0))), "the response was lost");
}

#[test]
fn a_producer_with_its_next_id_waits_until_its_transaction_is_complete() {
    let last = producer(7, i16::MAX - 1);
    let open = Transaction { producer: last, ..ongoing(TransactionProtocol::V2) };
    let ending = prepared(&open, last, TransactionEnd::Commit, TransactionProtocol::V2);
    let next = producer(9, 0);
    let errors = [
        ending.with_partitions(next, &[partition(0)], TransactionProtocol::V2, NOW).err(),
        ending.ended(next, TransactionEnd::Abort, TransactionProtocol::V2, None, NOW).err(),
        begin(Some(&ending), MINUTE, Some(next), None, NOW).err(),
    ];
    assert_eq!(errors, [Some(TransactionError::Concurrent); 3]);
}
