"""Each statement that Klamm can make about a generated group, with the predicate over the clients' logs that it must satisfy.

A pattern matches the sentence after its subject. No scene has transactions, retention or several brokers, so the remarks about those have
no predicate, and fail if they appear.
"""

import re
from collections.abc import Callable, Iterator
from itertools import combinations
from math import inf

from diagnosis_scenes import POLL_INTERVAL
from diagnosis_truth import Group, Member, Span

Predicate = Callable[[Group, Span, re.Match[str]], bool]
STATEMENTS: list[tuple[str, re.Pattern[str], Predicate]] = []

# The broker looks at its groups at this interval, and a trend needs half a minute of those samples to compare with.
SAMPLE_SECONDS = 10
TREND_SECONDS = range(30, 301, SAMPLE_SECONDS)
# After this time without an advance, the design calls a member idle instead of busy.
IDLE_SECONDS = 60
# The default of group.consumer.heartbeat.interval.ms.
HEARTBEAT_SECONDS = 5

PARTS = {
    "N": r"(?P<number>\d[\d,]*)",
    "T": r"(?P<time>[\d.]+ (?:ms|s|min))",
    "P": r"(?P<partitions>[\w-]+(?:, [\w-]+)*)(?: and (?P<others>\d+) others?)?",
    "C": r"(?P<clients>[\w-]+(?:, [\w-]+)*)",
    "TOPIC": r"(?P<topic>[\w-]+)",
    "HOST": r" at 127\.0\.0\.1(?: and (?P<others>\d+) others?)?",
    "SIMILAR": r"(?:\. The most similar topic is (?P<similar>[\w-]+))?",
    "REASON": (
        r"(?:left (?P<stay>[\d.]+ \w+) after it had joined|(?P<silence>sent no heartbeat within session.timeout.ms, as after a crash)"
        r"|(?:(?P<hang>left, because it exceeded|did not take part in a rebalance within)|left without a reason, as clients do that close or exceed)"
        r" max.poll.interval.ms \(5 min\))"
    ),
}


def find(text: str) -> tuple[str, re.Match[str], Predicate] | None:
    """The kind of a statement. Advice may follow it, but no further figure or name, because nothing would check that."""
    return next(((kind, match, predicate) for kind, pattern, predicate in STATEMENTS if (match := pattern.fullmatch(text))), None)


def statement(kind: str, pattern: str) -> Callable[[Predicate], Predicate]:
    def register(predicate: Predicate) -> Predicate:
        STATEMENTS.append((kind, re.compile(pattern.format_map(PARTS) + r"(?:\.(?: \D*)?)?"), predicate))
        return predicate

    return register


@statement(
    "no_progress",
    r"has made no progress in {P}: no commit there has advanced for {T}, and {N} uncommitted records? waits?"
    r"(?:(?: for|(?P<left>\. Its member, of)) client {C}(?(left), has left))?",
)
def no_progress(group: Group, span: Span, said: re.Match[str]) -> bool:
    time = seconds(said["time"]).earliest

    def is_owner(member: Member, partitions: list[int]) -> bool:
        is_placed = member.may_have_left(span) if said["left"] else member.may_be_in(span)
        return is_placed and any(group.may_be_last_owner(member, partition, span) for partition in partitions)

    def is_busy(member: Member, partitions: list[int]) -> bool:
        during = Span(span.latest - time, span.earliest)
        held = [index for index in range(len(group.partitions)) if member.surely_holds(index, Span(during.earliest, span.latest))]
        advances = [when for index in held for when in group.partitions[index].advances()]
        return any(index in partitions for index in held) and any(during.earliest < when.earliest and when.latest < during.latest for when in advances)

    return any(
        all(group.partitions[index].may_have_waited(time, span) for index in partitions)
        and number(said) in group.uncommitted(span, partitions)
        and all(any(is_owner(member, partitions) for member in group.members(client)) for client in clients(said))
        and not any(is_busy(member, partitions) for member in group.members())
        for partitions in partition_sets(group, said)
    )


@statement("lost_members", r"keeps losing members: it has lost one {N} times?, and no commit in {P} has advanced\. The last one, of client {C}, {REASON}")
def lost_members(group: Group, span: Span, said: re.Match[str]) -> bool:
    losses = latest_losses(group, span)
    if len(losses) < number(said) or not was_lost_last(group, span, said):
        return False
    time = max(0, span.earliest - losses[number(said) - 1])
    return any(all(group.partitions[index].may_have_waited(time, span) for index in partitions) for partitions in partition_sets(group, said))


@statement("rebalances", r"rebalances again and again: it has lost a member {N} times in {T}\. The last one, of client {C}, {REASON}")
def rebalances(group: Group, span: Span, said: re.Match[str]) -> bool:
    since = span.earliest - seconds(said["time"]).latest
    return sum(loss >= since for loss in latest_losses(group, span)) >= number(said) and was_lost_last(group, span, said)


@statement("busy", r"is busy: client {C} advances in (?P<advancing>[\w-]+), while {P} has waited for {T}")
def busy(group: Group, span: Span, said: re.Match[str]) -> bool:
    both = [partition_index(group, said["advancing"]), partition_index(group, said["partitions"])]
    advancing, waiting = (group.partitions[index] for index in both)
    since = span.earliest - IDLE_SECONDS - SAMPLE_SECONDS
    return (
        any(since <= when.latest and when.earliest <= span.latest for when in advancing.advances())
        and waiting.may_have_waited(seconds(said["time"]).earliest, span)
        and any(member.may_be_in(span) and all(group.may_be_last_owner(member, index, span) for index in both) for member in group.members(said["clients"]))
    )


@statement("never_committed", r"has never committed(?:, so its lag counts from the first offset)?")
def never_committed(group: Group, span: Span, _: re.Match[str]) -> bool:
    return all(None in partition.committed(span) for partition in group.partitions)


@statement("uncommitted", r"has no commit in {N} partitions?; the lag there counts from the first offset")
def uncommitted(group: Group, span: Span, said: re.Match[str]) -> bool:
    surely = [each for index, each in enumerate(group.partitions) if each.committed(span) == [None] and each.ends(span)[0] > 0 and is_held(group, index, span)]
    return len(surely) <= number(said) <= sum(None in partition.committed(span) for partition in group.partitions)


@statement("all_committed", r"has committed all records")
def all_committed(group: Group, span: Span, _: re.Match[str]) -> bool:
    return 0 in group.uncommitted(span)


@statement("all_committed", r"has committed all records where it has a commit")
def all_committed_where_committed(group: Group, span: Span, _: re.Match[str]) -> bool:
    return all(None in partition.committed(span) or 0 in partition.uncommitted(span) for partition in group.partitions)


@statement("unread", r"has {N} uncommitted records?")
def unread(group: Group, span: Span, said: re.Match[str]) -> bool:
    return number(said) in group.uncommitted(span)


@statement("falling_behind", r"is falling behind")
def falling_behind(group: Group, span: Span, _: re.Match[str]) -> bool:
    """The consumers have more left to do than earlier, and have not been finished for half a minute. Commits alone cannot show that."""

    def unfinished(ago: float) -> int:
        return sum(partition.unfinished(span.earliest - ago) for partition in group.partitions)

    return all(unfinished(ago) > 0 for ago in range(TREND_SECONDS.start)) and any(unfinished(ago) < unfinished(0) for ago in TREND_SECONDS)


@statement("group_lag", r"is falling behind: {N} unread records?, the oldest written {T} ago")
def growing_backlog(group: Group, span: Span, said: re.Match[str]) -> bool:
    age = seconds(said["time"])
    offsets = [(partition, offset or 0) for partition in group.partitions for offset in partition.committed(span)]
    writes = [partition.writes[offset] for partition, offset in offsets if offset < len(partition.writes)]
    has_age = any(span.earliest - write.latest <= age.latest and age.earliest <= span.latest - write.earliest for write in writes)
    return falling_behind(group, span, said) and unread(group, span, said) and has_age


@statement("uneven", r"has nearly all its lag of topic {TOPIC} in {P}")
def uneven(group: Group, span: Span, said: re.Match[str]) -> bool:
    index = partition_index(group, said["partitions"])
    rest = group.uncommitted(span, set(range(len(group.partitions))) - {index})
    return said["topic"] == group.scene.subscription and group.uncommitted(span, [index])[-1] > 9 * rest[0]


@statement("no_members", r"has no members(?:: the last one, of client {C}, {REASON})?")
def no_members(group: Group, span: Span, said: re.Match[str]) -> bool:
    return not any(member.is_surely_in(span) for member in group.members()) and (not said["clients"] or was_lost_last(group, span, said))


@statement("rebalancing", r"is rebalancing(?:; until that is complete, its lag omits partitions without a commit)?")
def rebalancing(group: Group, span: Span, _: re.Match[str]) -> bool:
    """A member has come or gone, and the others have not all logged their last assignment before the next such change, or their shares are uneven."""
    changes = [time for member in group.members() for time in (member.started, *member.departure)]
    last = max((time for time in changes if time <= span.latest), default=-inf)
    # A crash causes no rebalance until the broker notices it.
    crashes = {member.departure.earliest for member in group.members() if member.ending == "crash"}
    following = min((time for time in changes if time > span.latest and time not in crashes), default=inf)
    present = [member for member in group.members() if member.may_be_in(span)]
    settled = [max((since for since, _ in member.assignments if last < since < following), default=inf) for member in present]
    # With the consumer protocol, a member keeps its surplus until its next poll.
    shares = [len(member.partitions(span.earliest)) for member in present]
    # With that protocol, a member that keeps its partitions logs nothing, and confirms a newcomer's epoch with its next heartbeat.
    has_newcomer = any(member.assignments and span.earliest - HEARTBEAT_SECONDS <= member.assignments[0][0] for member in present)
    if group.scene.protocol == "consumer" and has_newcomer:
        return True
    return any(time >= span.earliest for time in settled) or bool(shares) and max(shares) - min(shares) > 1


@statement("unassigned", r"has unread records in {N} partitions? without a member")
def unassigned(group: Group, span: Span, said: re.Match[str]) -> bool:
    return number(said) <= sum(each.uncommitted(span)[-1] > 0 and not is_held(group, index, span) for index, each in enumerate(group.partitions))


@statement("idle_members", r"has {N} members? with no partition \(client {C}\)")
def idle_members(group: Group, span: Span, said: re.Match[str]) -> bool:
    indexes = range(len(group.partitions))
    idle = [member for member in group.members() if member.may_be_in(span) and not any(member.surely_holds(index, span) for index in indexes)]
    return number(said) <= len(idle) and set(clients(said)) <= {member.client_id for member in idle}


@statement("first_commit", r"made its first commit at the end of {TOPIC}, after {N} records?")
def first_commit(group: Group, span: Span, said: re.Match[str]) -> bool:
    firsts = [(partition, *partition.commits[0]) for partition in group.partitions if partition.commits]
    at_end = [offset for partition, when, offset in firsts if when.earliest <= span.latest and offset in partition.ends(when)]
    sums = {sum(chosen) for size in range(len(at_end)) for chosen in combinations(at_end, size + 1)}
    return said["topic"] == group.scene.subscription and number(said) in sums


@statement("empty_topic", r"reads {TOPIC}, which never had a record{SIMILAR}")
def empty_topic(group: Group, span: Span, said: re.Match[str]) -> bool:
    is_empty = all(0 in partition.ends(span) for partition in group.partitions)
    return said["topic"] == group.scene.subscription and is_empty and (group.scene.plot != "misspells" or said["similar"] == group.scene.topic)


@statement("unknown_topic", r"subscribes to {TOPIC}, which does not exist \(client {C}{HOST}\){SIMILAR}")
@statement("unknown_topic", r"{C}{HOST} keeps? asking for {TOPIC}, which does not exist{SIMILAR}")
def unknown_topic(group: Group, span: Span, said: re.Match[str]) -> bool:
    """Java and kafka-python create the topic."""
    present = {member.client_id for member in group.members() if member.may_be_in(span)}
    is_missing = group.scene.plot == "misspells" and group.scene.client == "librdkafka" and said["topic"] == group.scene.subscription
    return is_missing and said["clients"] in present and int(said["others"] or 0) < len(present) and said["similar"] in (None, group.scene.topic)


@statement("incomplete_lag", r"lacks any partitions without a commit, because its assignment is unknown in state (?P<state>\w+)")
def incomplete_lag(group: Group, span: Span, said: re.Match[str]) -> bool:
    return not any(member.is_surely_in(span) for member in group.members()) if said["state"] == "Empty" else rebalancing(group, span, said)


@statement("no_offsets", r"has no offsets, or only in topics that you may not describe")
def no_offsets(group: Group, span: Span, said: re.Match[str]) -> bool:
    return never_committed(group, span, said)


def latest_losses(group: Group, span: Span) -> list[float]:
    """The latest time at which each member can have been lost, the last one first."""
    return sorted((member.departure.latest for member in group.members() if member.may_have_left(span)), reverse=True)


def was_lost_last(group: Group, span: Span, said: re.Match[str]) -> bool:
    """Whether a member of the named client has ended for that reason, and no later member has surely crashed since."""

    def has_reason(member: Member) -> bool:
        if said["stay"]:
            stay, joined = seconds(said["stay"]), member.assignments[0][0] if member.assignments else inf
            return member.ending == "close" and stay.earliest <= member.departure.latest - member.started and member.departure.earliest - joined <= stay.latest
        if said["silence"]:
            # With the consumer protocol, librdkafka sends no leave after the poll interval. It only stops its heartbeats.
            return member.ending == "crash" or (member.ending, group.scene.client, group.scene.protocol) == ("hang", "librdkafka", "consumer")
        if said["hang"]:
            return member.ending == "hang"
        return member.ending == "hang" or member.ending == "close" and member.departure.latest - member.started >= 0.9 * POLL_INTERVAL

    crashed = [member for member in group.members() if member.ending == "crash" and member.departure.latest < span.earliest]
    named = [member for member in group.members(said["clients"]) if member.may_have_left(span) and has_reason(member)]
    return any(all(other.started <= member.departure.latest for other in crashed) for member in named)


def is_held(group: Group, partition: int, span: Span) -> bool:
    return any(member.surely_holds(partition, span) for member in group.members())


def partition_sets(group: Group, said: re.Match[str]) -> Iterator[list[int]]:
    """The named partitions, with each choice of those that are only counted."""
    named = [partition_index(group, name) for name in said["partitions"].split(", ")]
    for others in combinations(set(range(len(group.partitions))) - set(named), int(said["others"] or 0)):
        yield [*named, *others]


def partition_index(group: Group, name: str) -> int:
    return [f"{group.scene.subscription}-{index}" for index in range(len(group.partitions))].index(name)


def clients(said: re.Match[str]) -> list[str]:
    return said["clients"].split(", ") if said["clients"] else []


def number(said: re.Match[str]) -> int:
    return int(said["number"].replace(",", ""))


def seconds(text: str) -> Span:
    """The times that Klamm writes like this. It rounds a time with a decimal, and truncates the others."""
    figure, unit = text.split()
    value, length = float(figure), {"ms": 0.001, "s": 1, "min": 60}[unit]
    return Span((value - 0.05) * length, (value + 0.05) * length) if "." in figure else Span(value * length, (value + 1) * length)
