"""What happened in each generated group, according to the logs of its clients.

A log bounds the moment at which the broker learned of an event, and a sample bounds the moment at which Klamm looked. So each question
here is whether something can have been so within a `Span`. Apart from `REMOVAL_SECONDS`, those bounds are the only tolerance.
"""

import json
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import Any, NamedTuple

from diagnosis_scenes import AFTERMATH_SECONDS, POLL_INTERVAL, SESSION_TIMEOUT, Scene

Json = dict[str, Any]

# No log shows when the broker removes a silent member, unless another one gets its partitions. A broker that lacks processor time
# extends the sessions, so the session timeout alone is no bound.
REMOVAL_SECONDS = 2 * SESSION_TIMEOUT


class Span(NamedTuple):
    earliest: float
    latest: float


@dataclass
class Member:
    """One life of a consumer, from its start to its end."""

    client_id: str
    started: float
    assignments: list[tuple[float, set[int]]] = field(default_factory=list)
    # When the last poll that returned records was called.
    polled: float = 0
    failed: float = inf
    # "crash", "close" or "hang", and when that removed it from the group.
    ending: str | None = None
    departure: Span = Span(inf, inf)

    def apply(self, event: Json) -> None:
        time = event["time"]
        match event["event"]:
            case "assigned":
                self.assignments.append((time, self.partitions(time) | set(event["partitions"])))
            # kafka-python also reports a revocation before its first join.
            case "revoked" if self.assignments:
                self.assignments.append((time, self.partitions(time) - set(event["partitions"])))
            case "batch":
                self.polled = event["called"]
            case "fault":
                # Its background thread leaves after the poll interval, and logs nothing. A crash or a close replaces this.
                self.failed, self.ending, self.departure = time, "hang", Span(self.polled + POLL_INTERVAL, time + POLL_INTERVAL + REMOVAL_SECONDS)
            case "crash":
                self.ending, self.departure = "crash", Span(time, time + REMOVAL_SECONDS)
            case "close":
                self.ending, self.departure = "close", Span(time, inf)
            case "closed":
                self.departure = Span(self.departure.earliest, time)

    def partitions(self, time: float) -> set[int]:
        return next((partitions for since, partitions in reversed(self.assignments) if since <= time), set())

    def is_surely_in(self, span: Span) -> bool:
        return bool(self.assignments) and self.assignments[0][0] <= span.earliest and span.latest < self.departure.earliest

    def may_be_in(self, span: Span) -> bool:
        return self.started <= span.latest and span.earliest <= self.departure.latest

    def may_have_left(self, span: Span) -> bool:
        return self.departure.earliest < span.latest

    def surely_holds(self, partition: int, span: Span) -> bool:
        times = [span.earliest, *(since for since, _ in self.assignments if span.earliest < since <= span.latest)]
        return self.is_surely_in(span) and all(partition in self.partitions(time) for time in times)


@dataclass
class Partition:
    # When each record became readable.
    writes: list[Span] = field(default_factory=list)
    commits: list[tuple[Span, int]] = field(default_factory=list)
    # When a consumer first finished each record.
    finished: dict[int, float] = field(default_factory=dict)

    def ends(self, span: Span) -> range:
        lowest = bisect_right(self.writes, span.earliest, key=lambda write: write.latest)
        return range(lowest, bisect_right(self.writes, span.latest, key=lambda write: write.earliest) + 1)

    def committed(self, span: Span) -> list[int | None]:
        """The commits that can have been the current one. `None` stands for the time before the first."""
        before: list[int | None] = [None, *(offset for when, offset in self.commits if when.latest <= span.earliest)]
        return [before[-1], *(offset for when, offset in self.commits if when.latest > span.earliest and when.earliest <= span.latest)]

    def uncommitted(self, span: Span) -> range:
        ends, offsets = self.ends(span), [offset or 0 for offset in self.committed(span)]
        return range(max(0, ends[0] - max(offsets)), max(0, ends[-1] - min(offsets)) + 1)

    def unfinished(self, time: float) -> int:
        """The records after the last one that a consumer has finished."""
        return self.ends(Span(time, time))[-1] - max((offset + 1 for offset, when in self.finished.items() if when <= time), default=0)

    def advances(self) -> list[Span]:
        before = [0, *(offset for _, offset in self.commits)]
        return [when for (when, offset), previous in zip(self.commits, before, strict=False) if offset > previous]

    def may_have_waited(self, seconds: float, span: Span) -> bool:
        """Whether the same record can have been the first uncommitted one for so long."""
        advances = self.advances()
        for now in [span.latest, *(when.latest for when in advances if span.earliest <= when.latest <= span.latest)]:
            since = now - seconds
            if all(when.earliest <= since or now <= when.latest for when in advances) and self.uncommitted(Span(since, since))[-1] > 0:
                return True
        return False


class Group:
    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        # Those of the subscribed topic. If a client creates the misspelled one, that has one partition.
        self.partitions = [Partition() for _ in range(1 if scene.plot == "misspells" else len(scene.backlog))]
        self.lives: dict[str, Member] = {}
        self.errors: list[str] = []
        self.reported_commits: dict[tuple[int, int], float] = {}

    def apply(self, event: Json) -> None:
        time = event["time"]
        match event["event"]:
            case "written":
                if self.scene.subscription == self.scene.topic:
                    self.partitions[event["partition"]].writes.append(Span(event["earliest"], time))
            case "commit":
                self.partitions[event["partition"]].commits.append((Span(event["earliest"], time), event["offset"]))
            case "committed":
                self.reported_commits.setdefault((event["partition"], event["offset"]), time)
            case "end":
                self.partitions[event["partition"]].finished.setdefault(event["offset"], time)
            case "start":
                self.lives[event["member"]] = Member(event["client_id"], time)
            case "error":
                self.errors.append(event["error"])
            case _:
                self.lives[event["member"]].apply(event)
                if event["event"] == "assigned":
                    self.confirm_departures(time, set(event["partitions"]))

    def confirm_departures(self, time: float, partitions: set[int]) -> None:
        """A member that has crashed or hangs gives up no partition, so it is out of the group once another has one of them."""
        for member in self.members():
            if member.ending in ("crash", "hang") and time < member.departure.latest and partitions & member.partitions(time):
                if member.departure.earliest < time:
                    member.departure = Span(member.departure.earliest, time)
                elif member.started + POLL_INTERVAL < time:
                    # The broker has removed it, because it has not finished a rebalance that began before its last poll.
                    member.departure = Span(member.started + POLL_INTERVAL, time)

    def members(self, client_id: str | None = None) -> list[Member]:
        return [member for member in self.lives.values() if client_id in (None, member.client_id)]

    def has_failed(self, span: Span) -> bool:
        return any(member.failed < span.latest for member in self.members())

    def uncommitted(self, span: Span, partitions: Iterable[int] | None = None) -> range:
        chosen = self.partitions if partitions is None else [self.partitions[index] for index in partitions]
        ranges = [partition.uncommitted(span) for partition in chosen]
        return range(sum(each[0] for each in ranges), sum(each[-1] for each in ranges) + 1)

    def may_be_last_owner(self, member: Member, partition: int, span: Span) -> bool:
        """A client logs an assignment only in its next poll, or never if it fails first. So this rules out those that cannot be the owner."""
        others = [other for other in self.members() if other is not member]
        successors = [since for other in others for since, held in other.assignments if partition in held and since >= member.departure.latest]
        is_replaced = any(since <= span.earliest for since in successors) or any(other.surely_holds(partition, span) for other in others)
        return member.started <= span.latest and not is_replaced

    def stalls(self) -> Iterator[Span]:
        """The times in which a record has surely waited for its commit, in a partition whose member had failed."""
        for member in self.members():
            for index in member.partitions(member.failed) if member.failed < inf else ():
                partition = self.partitions[index]
                commits = [(Span(0, 0), 0), *partition.commits]
                for (made, offset), (replaced, _) in zip(commits, [*commits[1:], (Span(inf, inf), 0)], strict=True):
                    if offset < len(partition.writes):
                        yield Span(max(member.failed, made.latest, partition.writes[offset].latest), replaced.earliest)

    def story(self, origin: float) -> Iterator[str]:
        """The scene, and the main events in seconds after `origin`."""
        yield str(self.scene)
        for name, member in self.lives.items():
            held = ", ".join(f"{since - origin:.1f} {sorted(partitions)}" for since, partitions in member.assignments[-6:])
            earliest, latest = (time - origin for time in member.departure)
            ending = f"; {member.ending}, out of the group between {earliest:.1f} and {latest:.1f}" if member.ending else ""
            yield f"member {name} of {member.client_id} starts at {member.started - origin:.1f}; holds {held}{ending}"
        for index, partition in enumerate(self.partitions):
            commits = ", ".join(f"{offset} at {when.earliest - origin:.1f}" for when, offset in partition.commits[-4:])
            yield f"partition {index}: {len(partition.writes)} written, {len(partition.finished)} finished; last commits: {commits or 'none'}"


def read_lines(path: Path) -> Iterator[Json]:
    with path.open() as file:
        yield from map(json.loads, file)


def read_groups(directory: Path) -> tuple[dict[str, Group], float]:
    """Also returns the time until which the logs are complete."""
    groups = {scene["group"]: Group(Scene(**scene)) for scene in read_lines(directory / "scenes.jsonl")}
    for event in read_lines(directory / "events.jsonl"):
        if event["event"] == "finish":
            return groups, event["time"] - AFTERMATH_SECONDS
        groups[event["group"]].apply(event)
    raise ValueError("the run has not finished, so its logs are incomplete")
