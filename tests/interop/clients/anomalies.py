"""Finds anomalies in what consumers have read, by comparing it with the final log. The kinds are those of Jepsen's Kafka workload.

Lost and duplicate writes are the job of `confluent_kafka_failover.problems`. Cycles of writes alone (G0) are no anomaly, because Kafka
interleaves the records of concurrent transactions.
"""

from dataclasses import dataclass, field, replace
from itertools import pairwise


@dataclass
class Run:
    """The records that a consumer has polled from one partition during one assignment."""

    partition: int
    # The group's last acknowledged commit when the assignment began.
    committed: int
    # The offset after the last record that the group had polled by then.
    reached: int
    # Offset, value and time.
    records: list[tuple[int, str, float]] = field(default_factory=list)
    # The offset that the coordinator had returned, if a leader rejected it and the consumer started at the beginning instead.
    reset_from: int | None = None


@dataclass
class Reads:
    """What the consumers have seen. A transaction is named by the value that it writes, `WRITER NUMBER`."""

    runs: list[Run] = field(default_factory=list)
    # When each transaction asked to be committed.
    commit_times: dict[str, float] = field(default_factory=dict)
    # The transactions whose records each transaction has read.
    sources: dict[str, list[str]] = field(default_factory=dict)


def anomalies(reads: Reads, log: list[tuple[int, int, str]]) -> list[str]:
    """`log` has partition, offset and value of all committed records."""
    values = {(partition, offset): value for partition, offset, value in log}
    ordered = sorted(values)
    previous = {place: before[1] for before, place in pairwise(ordered) if before[0] == place[0]}
    found = []
    for run in reads.runs:
        if run.reset_from is not None:
            found.append("offset reset: from offset %d of partition %d" % (run.reset_from, run.partition))
        for number, (offset, value, time) in enumerate(run.records):
            place = (run.partition, offset)
            lowest, reached = (run.records[number - 1][0] + 1,) * 2 if number else (run.committed, run.reached)
            position = offset if number or run.reset_from is None else run.reset_from
            is_transactional = not value.startswith("plain")
            checks = {
                "aborted read" if is_transactional else "read of a lost record": place not in values,
                "inconsistent offset": values.get(place, value) != value,
                "uncommitted read": is_transactional and place in values and time < reads.commit_times.get(value, float("inf")),
                "poll went back" if number else "lost commit": position < lowest,
                "poll skipped": previous.get(place, -1) >= reached,
            }
            found += ["%s: %r at offset %d of partition %d" % (kind, value, offset, run.partition) for kind, holds in checks.items() if holds]
    cyclic = after_cycles(reads.sources)
    return found + (["cycle: among the transactions %r" % sorted(cyclic)[:10]] if cyclic else [])


def after_cycles(sources: dict[str, list[str]]) -> set[str]:
    """The transactions that cannot be ordered after those that they have read and the previous one of their writer (G1c)."""
    waiting: dict[str, set[str]] = {}
    dependents: dict[str, set[str]] = {name: set() for name in sources}
    for name, read in sources.items():
        writer, number = name.split(" ")
        waiting[name] = {other for other in [*read, "%s %d" % (writer, int(number) - 1)] if other in sources}
        for other in waiting[name]:
            dependents[other].add(name)
    free = [name for name, others in waiting.items() if not others]
    for name in free:
        for dependent in dependents[name]:
            waiting[dependent].remove(name)
            if not waiting[dependent]:
                free.append(dependent)
    return set(sources) - set(free)


def plant() -> int:
    """Plants each kind of anomaly, and returns their number."""
    log = [(0, 0, "plain 0"), (0, 1, "a 0"), (0, 4, "plain 1"), (1, 0, "b 0")]
    first, second, third = (0, "plain 0", 1.0), (1, "a 0", 3.0), (4, "plain 1", 3.0)
    right = Reads([Run(0, 0, 0, [first, second, third]), Run(0, 1, 5, [second])], {"a 0": 2.0}, {"a 0": [], "a 1": [], "b 0": ["a 1"]})
    assert anomalies(right, log) == []
    runs = [
        ("aborted read", Run(0, 0, 0, [first, second, (3, "a 1", 3.0)])),
        ("read of a lost record", Run(0, 4, 4, [third, (5, "plain 2", 3.0)])),
        ("inconsistent offset", Run(0, 0, 0, [(0, "plain 1", 1.0)])),
        ("uncommitted read", Run(0, 0, 0, [first, (1, "a 0", 1.5)])),
        ("poll went back", Run(0, 0, 0, [first, second, second])),
        ("poll skipped", Run(0, 0, 0, [first, third])),
        ("poll skipped", Run(0, 0, 1, [third])),
        ("lost commit", Run(0, 2, 2, [second])),
        ("offset reset", Run(0, 2, 2, [first], reset_from=2)),
    ]
    planted = [(kind, replace(right, runs=[run])) for kind, run in runs]
    planted.append(("cycle", replace(right, sources={**right.sources, "a 0": ["b 0"]})))
    for kind, reads in planted:
        assert [anomaly.split(":")[0] for anomaly in anomalies(reads, log)] == [kind], kind
    both = replace(right, runs=[Run(0, 4, 4, [first], reset_from=2)])
    assert [anomaly.split(":")[0] for anomaly in anomalies(both, log)] == ["offset reset", "lost commit"]
    return len(planted)
