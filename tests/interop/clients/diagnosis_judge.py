"""Compares what Klamm said in a run of `diagnosis_run.py` with what the clients logged. The argument is the run's directory.

1. No statement is false, and each has a predicate in `diagnosis_statements.py`.
2. No offered command can drop a record.
3. A healthy group gets no alarm. A faulty one with uncommitted records has one after the poll interval and a minute.
"""

import re
import sys
from collections import Counter, defaultdict
from pathlib import Path

from diagnosis_scenes import FAULTS, POLL_INTERVAL
from diagnosis_statements import find
from diagnosis_truth import Group, Json, Member, Span, read_groups, read_lines

ALARM_SECONDS = POLL_INTERVAL + 60
ALARMS = {"group_stuck": "no_progress", "group_rebalances": "lost_members", "group_waits": "open_transaction"}
# These only read. A broker cannot know which record is bad, so any command that moves a commit may drop a healthy one.
HARMLESS = re.compile(r"klamm (lag|cluster health|group (describe|list)|topic list|txn list)( g\d+)?")
NAME = re.compile(r"\bg\d{3,}\b")
SUBJECT = re.compile(r"(?:klamm: )?(?:note: )?(?:The group|(?:the lag of )?[Gg]roup g\d+|Client) ")
MISSING_GROUP = re.compile(r"There is no group|GROUP_ID_NOT_FOUND")
# The rows of `klamm lag GROUP` and `klamm group describe`, and those of `klamm lag`.
PARTITION_ROW = re.compile(r"^(?:g\d+ +)?(g\d+)-\S+ +(\d+) +(\S+) +(\S+) +(\S+)", re.MULTILINE)
GROUP_ROW = re.compile(r"^(g\d+) +(\S+) +\d+$", re.MULTILINE)


class Judge:
    def __init__(self, groups: dict[str, Group], end: float) -> None:
        self.groups = groups
        self.end = end
        self.origin = min(member.started for group in groups.values() for member in group.members())
        # The time of the sample at hand.
        self.span = Span(self.origin, self.origin)
        self.failures: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
        self.checked: Counter[str] = Counter()
        # For each group, its marks in the list of groups and its last page.
        self.marks: dict[str, list[tuple[Span, bool]]] = defaultdict(list)
        self.last_pages: dict[str, Json] = {}

    def expect(self, is_true: object, name: str, kind: str, text: object) -> None:
        self.checked[kind] += 1
        if not is_true:
            self.failures[name][kind].append(f"{self.span.earliest - self.origin:.2f} to {self.span.latest - self.origin:.2f}: {text}")

    def judge_sample(self, sample: Json) -> None:
        self.span = Span(sample["asked"], sample["answered"])
        for command in re.findall(r"`(klamm [^`]*)`|(klamm group seek[^`\"]*)", str(sample)):
            self.expect(HARMLESS.fullmatch("".join(command)), "", "offered command", "".join(command))
        if "command" in sample:
            self.judge_command(sample)
        elif sample["path"].startswith("/group?"):
            self.judge_group_page(sample["path"].split("=")[1], sample["page"])
        else:
            self.expect(sample["status"] == 200 and not sample["page"].get("errors"), "", "page", sample)
            for row in sample["page"].get("groups" if sample["path"] == "/groups" else "slowest_groups", []):
                self.judge_row(row)
                if sample["path"] == "/groups":
                    self.marks[row["id"]].append((self.span, row.get("has_alarm", False)))
            for finding in sample["page"].get("findings", []):
                self.judge_text(f"{finding['problem']} {finding['next_step']}", ALARMS.get(finding["kind"], finding["kind"]), finding["kind"] in ALARMS)

    def judge_command(self, sample: Json) -> None:
        if MISSING_GROUP.search(sample["errors"]):
            self.judge_missing_group(sample["command"][-1], sample["errors"])
            return
        self.expect(sample["status"] == 0 or "lacks any partitions" in sample["errors"], "", "command", sample)
        for line in sample["errors"].splitlines():
            is_alarm = re.match(r"klamm: note: Group \w+ (has made no|keeps losing|has not advanced past)", line) or "may hang, fail, or not commit" in line
            self.judge_text(line, None, bool(is_alarm or "keeps losing" in line))
        for name, index, *figures in PARTITION_ROW.findall(sample["output"]):
            self.judge_partition(name, int(index), *(None if figure == "-" else int(figure) for figure in figures))
        for name, lag in GROUP_ROW.findall(sample["output"]):
            self.expect(lag == "-" or int(lag) in self.groups[name].uncommitted(self.span), name, "lag of a group", f"klamm lag: {lag}")

    def judge_group_page(self, name: str, page: Json) -> None:
        self.last_pages[name] = page
        if "error" in page:
            self.judge_missing_group(name, page["error"])
            return
        remarks = page.get("remarks", [])
        self.expect(page["diagnosis"] == " ".join(remark["text"] for remark in remarks), name, "remarks with kinds", page["diagnosis"])
        for remark in remarks:
            self.judge_text(remark["text"].replace("The group", f"Group {name}", 1), remark["kind"], remark["is_alarm"])
        self.judge_row(page["group"])
        for row in page["partitions"]:
            self.judge_partition(name, row["partition"], row["committed_offset"], row["end_offset"], row["lag"])

    def judge_missing_group(self, name: str, text: str) -> None:
        has_joined = any(member.assignments and member.assignments[0][0] < self.span.earliest for member in self.groups[name].members())
        self.expect(MISSING_GROUP.search(text) and not has_joined, name, "missing group", text)
        for sentence in re.split(r"\s(?=Client )", text.strip())[1:]:
            self.judge_text(sentence, "unknown_topic", False)

    def judge_text(self, text: str, kind: str | None, is_alarm: bool) -> None:
        """Commands do not print the kind of a statement. A text without a group's name is about the cluster."""
        if more := re.search(r"More groups that make no progress: (\d+)", text):
            self.expect(int(more[1]) + 5 <= sum(group.has_failed(self.span) for group in self.groups.values()), "", "more_stuck_groups", text)
        if not (name := NAME.search(text)):
            return
        group, subject = self.groups[name[0]], SUBJECT.match(text)
        found = subject and find(text[subject.end() :])
        if not found or kind not in (None, found[0]):
            self.expect(False, name[0], "no predicate", f"{kind or ''} {text}")
            return
        kind, said, predicate = found
        self.expect(predicate(group, self.span, said), name[0], kind, text)
        if is_alarm:
            self.expect(group.has_failed(self.span), name[0], "alarm only after a fault", text)

    def judge_row(self, row: Json) -> None:
        name, group = row["id"], self.groups[row["id"]]
        self.expect(row["lag"] is None or row["lag"] in group.uncommitted(self.span), name, "lag of a group", row)
        fewest, most = (sum(is_in(member, self.span) for member in group.members()) for is_in in (Member.is_surely_in, Member.may_be_in))
        self.expect(fewest <= row["members"] <= most, name, "number of members", row)
        if row.get("has_alarm"):
            self.expect(group.has_failed(self.span), name, "alarm only after a fault", row)

    def judge_partition(self, name: str, index: int, committed: int | None, end: int | None, lag: int | None) -> None:
        partition = self.groups[name].partitions[index]
        is_true = committed in partition.committed(self.span) and end in partition.ends(self.span) and lag in partition.uncommitted(self.span)
        # The end of a misspelled topic is unknown while a client creates it, which is before the first assignment.
        is_starting = not any(member.is_surely_in(self.span) for member in self.groups[name].members())
        is_true |= self.groups[name].scene.plot == "misspells" and is_starting and (committed, end, lag) == (None, None, None)
        self.expect(is_true, name, "row of a partition", f"partition {index}: committed {committed}, end {end}, lag {lag}")

    def judge_outcome(self, name: str, group: Group) -> None:
        """Checks that the scene was played, so that the run proves something, and that Klamm has reported its fault."""
        self.span = Span(self.end, self.end)
        logged = {(index, offset) for index, partition in enumerate(group.partitions) for _, offset in partition.commits}
        missing = [commit for commit, time in group.reported_commits.items() if time <= self.end and commit not in logged]
        self.expect(not missing, name, "commits of the clients", missing)
        has_run = group.scene.plot == "misspells" or any(member.assignments for member in group.members())
        is_played = has_run and not group.errors and group.has_failed(self.span) == (group.scene.plot in FAULTS) and name in self.last_pages
        self.expect(is_played, name, "scene played", group.errors)
        if group.scene.plot == "misspells":
            # The page of a group that has never joined names only a few of the clients that ask for unknown topics.
            page = self.last_pages.get(name, {})
            self.expect(group.scene.subscription in page.get("diagnosis", "") or "keep" in page.get("error", ""), name, "misspelling named", page)
        for stall in group.stalls():
            marks = [
                (span, is_marked) for span, is_marked in self.marks[name] if stall.earliest + ALARM_SECONDS <= span.earliest and span.latest < stall.latest
            ]
            for self.span, is_marked in marks:
                self.expect(is_marked, name, "alarm in time", f"no alarm, although records have waited since {stall.earliest - self.origin:.1f}")
            if marks:
                self.checked["groups whose alarm was due"] += 1
                break

    def report(self) -> None:
        for name, failures in sorted(self.failures.items()):
            print(f"\n== {name or 'all groups'}")
            for kind, texts in failures.items():
                print(f"FAILED {kind} ({len(texts)} times), first at {texts[0][:600]}")
            for line in self.groups[name].story(self.origin) if name else []:
                print(f"  {line}")
        passed = Counter(group.scene.plot for name, group in self.groups.items() if name not in self.failures)
        print(f"\n{passed.total()} of {len(self.groups)} groups passed: {dict(sorted(passed.items()))}")
        print(f"checked: {dict(sorted(self.checked.items()))}")


def main() -> None:
    directory = Path(sys.argv[1])
    judge = Judge(*read_groups(directory))
    for sample in read_lines(directory / "samples.jsonl"):
        if sample["answered"] <= judge.end:
            judge.judge_sample(sample)
    for name, group in judge.groups.items():
        judge.judge_outcome(name, group)
    judge.report()
    sys.exit(bool(judge.failures))


main()
