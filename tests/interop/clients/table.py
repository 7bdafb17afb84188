"""A table in a compacted topic, as changelogs are: what the programs with one client each share.

Whoever reads the topic from its beginning makes the same table of it, whether the log cleaner was there before, is just there, or
comes later. The broker is one whose cleaner looks often.
"""

import random

import harness

# kafka-python needs seconds of CPU time for this, and gets a tenth of a core beside the other suites.
harness.CASE_SECONDS = 90

SETTINGS = {"cleanup_policy": "compact", "segment_bytes": "1048576", "min_cleanable_dirty_ratio": "0.01"}
KEYS = 100
ROUNDS = 12
UPDATES = 350


def keep_a_table(write, read):
    """`write(updates)` produces (key, value) pairs, the value None for a tombstone; `read()` yields them from the beginning on."""
    chance, table, written = random.Random(7), {}, 0
    for number in range(ROUNDS):
        updates = [(b"key %d" % chance.randrange(KEYS), value(chance)) for _ in range(UPDATES)]
        updates.append((b"round", b"%d" % number))
        write(updates)
        written += len(updates)
        for key, changed in updates:
            if changed is None:
                table.pop(key, None)
            else:
                table[key] = changed
        rebuilt, seen = rebuild(read, number)
        assert rebuilt == table, "round %d: %d entries where %d are" % (number, len(rebuilt), len(table))
    # 7 MB were written in segments of 1 MiB.
    while seen > written / 2:
        rebuilt, seen = rebuild(read, ROUNDS - 1)
        assert rebuilt == table
    print("%d of %d records are left" % (seen, written))


def value(chance):
    """Two kilobytes that no codec makes smaller, or a tombstone."""
    return None if chance.randrange(5) == 0 else chance.getrandbits(8 * 2000).to_bytes(2000, "big")


def rebuild(read, last_round):
    """The table, and how many records it was made of."""
    table, seen = {}, 0
    for key, changed in read():
        seen += 1
        if changed is None:
            table.pop(key, None)
        else:
            table[key] = changed
        if (key, changed) == (b"round", b"%d" % last_round):
            return table, seen
    raise AssertionError("the last round is missing")
