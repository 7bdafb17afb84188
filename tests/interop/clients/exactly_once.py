"""Consume, transform, produce in transactions: what the programs with one client each share.

Some transactions are aborted, and what they read is read again. Each record is in the result once, in the order of its key.
"""

import random
from collections.abc import Callable, Sequence

RECORDS = 2000
KEYS = 7
BATCH = 300

Pair = tuple[bytes, bytes]


def given() -> list[Pair]:
    """What is to be transformed."""
    return [(b"key %d" % (number % KEYS), b"%d" % number) for number in range(RECORDS)]


def transform(value: bytes) -> bytes:
    return b"result of " + value


def copy(
    read: Callable[[int], Sequence[Pair]],
    write: Callable[[list[Pair]], None],
    end: Callable[[bool], None],
) -> None:
    """`read(count)` gives the next records, `write` begins a transaction with their results and offsets, and `end` commits it or
    aborts it and has the reader go back."""
    chance, done, aborted = random.Random(7), 0, 0
    while done < RECORDS:
        records = read(1 + chance.randrange(BATCH))
        write([(key, transform(value)) for key, value in records])
        is_committed = chance.randrange(3) != 0
        end(is_committed)
        if is_committed:
            done += len(records)
        else:
            aborted += 1
    assert done == RECORDS and aborted > 0


def check(results: Sequence[Pair]) -> None:
    """Compares what a reader of committed records finds with what was given."""
    assert len(results) == RECORDS, "%d results of %d records" % (len(results), RECORDS)
    assert by_key(results) == by_key([(key, transform(value)) for key, value in given()])


def by_key(pairs: Sequence[Pair]) -> dict[bytes, list[bytes]]:
    found: dict[bytes, list[bytes]] = {}
    for key, value in pairs:
        found.setdefault(key, []).append(value)
    return found
