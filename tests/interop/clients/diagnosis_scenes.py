"""The scenes of the generated test of the diagnosis: what a seed chooses for each group. `diagnosis_run.py` plays them."""

import random
import zlib
from dataclasses import dataclass

# The defaults of all three clients and of the broker, in seconds.
POLL_INTERVAL = 300
SESSION_TIMEOUT = 45

# The groups start within this time, so that their clients do not compete for the processor.
START_SECONDS = 30
# By then, a group has read and committed its first backlog.
BURST_SECONDS = 20
# The events are logged for so long after the last sample that is judged, because the log of the commits trails.
AFTERMATH_SECONDS = 10

CLIENTS = [("kafka-python", "classic"), ("librdkafka", "classic"), ("librdkafka", "consumer"), ("java", "classic"), ("java", "consumer")]
# With one of these, a bad record fails each consumer that gets it.
FAULTS = ["hangs", "hangs at once", "crashes", "crashes and closes"]
PLOTS = [*FAULTS, "is busy", "misspells", "starts at the end", "keeps up", "restarts", "is killed once"]


@dataclass
class Scene:
    group: str
    plot: str
    client: str
    protocol: str
    # One for each member. The members of an application often share theirs.
    client_ids: list[str]
    # When the consumer commits: "auto", after each "batch" or after each "record".
    commits: str
    record_seconds: float
    start_seconds: float
    restart_seconds: float
    # The records of each partition at the start, and those that arrive together after `BURST_SECONDS`.
    backlog: list[int]
    burst: list[int]
    # The time between two further records, or 0 if there are none.
    trickle_seconds: int
    # The partition and the offset.
    bad_record: list[int] | None = None
    # When the first member is stopped or killed, after its start.
    stop_seconds: float = 0

    @property
    def topic(self) -> str:
        """The checksum makes this topic more similar to its misspelling than to those of other groups."""
        return f"{self.group}-{zlib.crc32(self.group.encode()):08x}-orders"

    @property
    def subscription(self) -> str:
        return self.topic.replace("orders", "ordres") if self.plot == "misspells" else self.topic


def choose_scenes(seed: int, count: int) -> list[Scene]:
    """Each run of 50 scenes has every plot with every client. A scene does not depend on `count`."""
    pairs = [(plot, *client) for plot in PLOTS for client in CLIENTS]
    random.Random(seed).shuffle(pairs)
    return [choose_scene(random.Random(f"{seed} {number}"), f"g{number:03}", *pairs[number % len(pairs)]) for number in range(count)]


def choose_scene(dice: random.Random, group: str, plot: str, client: str, protocol: str) -> Scene:
    partitions = dice.choice([1, 2, 3, 3, 5])
    members = "abc"[: dice.choice([1, 1, 1, 2, 2, 3])]
    shares_id = dice.random() < 0.3
    commits = dice.choice(["auto", "auto", "batch", "record"])
    records_max = 20 if commits == "record" else 200
    backlog = [dice.choice([0, dice.randint(1, records_max), dice.randint(1, records_max)]) for _ in range(partitions)]
    burst = [dice.randint(0, records_max // 2) for _ in range(partitions)]
    scene = Scene(
        group=group,
        plot=plot,
        client=client,
        protocol=protocol,
        client_ids=[f"{group}-{'app' if shares_id else member}" for member in members],
        commits=commits,
        # Both are read within 20 seconds, so a fault begins early enough for its alarm to be due during the run.
        record_seconds=round(min(0.2, dice.uniform(1, 20) / (1 + sum(backlog) + sum(burst))), 3),
        start_seconds=round(dice.uniform(0, START_SECONDS), 1),
        restart_seconds=dice.choice([2, 10, 30]),
        backlog=backlog,
        burst=burst,
        trickle_seconds=dice.choice([0, 0, 1, 3, 20]),
    )
    add_plot(dice, scene)
    return scene


def add_plot(dice: random.Random, scene: Scene) -> None:
    if scene.plot in FAULTS:
        place_bad_record(dice, scene)
    elif scene.plot == "is busy":
        # Java and kafka-python return 500 records from a poll, which must be finished well within the poll interval.
        scene.record_seconds = round(dice.uniform(0.2, 3 if scene.client == "librdkafka" else 0.45), 2)
        scene.backlog = [dice.randint(400, 1500) for _ in scene.backlog]
        if (scene.client, scene.protocol) == ("java", "consumer"):
            # Java 4.4 does not restart its poll timer for records that it has already fetched, so all of them must fit into one interval.
            scene.backlog = [450 // len(scene.backlog)] * len(scene.backlog)
            scene.burst = [0] * len(scene.burst)
    elif scene.plot == "keeps up":
        scene.trickle_seconds = dice.choice([1, 1, 3])
    elif scene.plot in ("restarts", "is killed once"):
        scene.stop_seconds = round(dice.uniform(5, 330), 1)
    elif scene.plot == "starts at the end":
        scene.backlog = [records + 1 for records in scene.backlog]
        scene.burst = dice.choice([scene.burst, [0] * len(scene.burst)])


def place_bad_record(dice: random.Random, scene: Scene) -> None:
    partition = dice.randrange(len(scene.backlog))
    scene.backlog[partition] += 1
    scene.burst[partition] += 1
    if scene.plot == "hangs at once":
        offset = dice.choice([0, dice.randrange(scene.backlog[partition])])
    elif scene.plot == "hangs" or dice.random() < 0.5:
        offset = scene.backlog[partition] + dice.randrange(scene.burst[partition])
    else:
        offset = dice.randrange(scene.backlog[partition])
    scene.bad_record = [partition, offset]
