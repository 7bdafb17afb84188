"""Writes src/protocol/wire/definitions/ from the message definitions in Apache Kafka's client library.

    mvn dependency:copy -Dartifact=org.apache.kafka:kafka-clients:4.4.0 -DoutputDirectory=target
    python3 tests/message_definitions.py target/kafka-clients-4.4.0.jar

Run it for a new release of Apache Kafka, and after adding an API to the table in src/protocol/wire/api.rs: only those APIs are written. It keeps the
names, types and versions of fields, and needs rustfmt.
"""

import json
import re
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parent.parent
ALWAYS = 32767

# Codes that Apache Kafka does not count as errors of a response.
UNCOUNTED = {("CreateTopicsResponse", "TopicConfigErrorCode"), ("DeleteAclsResponse", "MatchingAcls")}

WORDS = {
    "bool": "BOOL", "bytes": "BYTES", "float64": "INT64", "int16": "INT16", "int32": "INT32", "int64": "INT64", "int8": "INT8",
    "records": "BYTES", "string": "STRING", "uint16": "INT16", "uuid": "UUID",
}

REQUESTS = """\
use crate::wire::shape::{BOOL, BYTES, INT8, INT16, INT32, INT64, Kind, STRING, UUID, array, structure, structures};
use super::Definition;

pub(super) const REQUESTS: &[Definition] = &[ROWS];

/// The sizes of the structures in a request, in the order of its fields.
#[cfg(test)]
pub(in crate::wire) fn struct_sizes(key: i16) -> Vec<usize> {
    macro_rules! sizes {
        ($module:ident: $($name:ident),*) => { vec![$(size_of::<kafka_protocol::messages::$module::$name>()),*] };
    }
    match key {
SIZES        _ => panic!("no supported API has this key"),
    }
}
"""

RESPONSE_SHAPES = """\
use crate::wire::shape::{BOOL, BYTES, INT8, INT16, INT32, INT64, Kind, STRING, Shape, UUID, array, structure, structures};

/// The API keys in ascending order, each with its fields.
pub(super) const RESPONSES: &[(i16, Shape)] = &[ROWS];
"""

Field = dict[str, Any]
Range = tuple[int, int]


def versions(text: str | None) -> Range | None:
    """The first and the last version of a range such as 0-3, 4+ or 5."""
    if text is None or text == "none":
        return None
    first, _, last = text.partition("-")
    if text.endswith("+"):
        return int(text[:-1]), ALWAYS
    return int(first), int(last or first)


def overlap(one: Range | None, other: Range | None) -> Range | None:
    if one is None or other is None:
        return None
    both = max(one[0], other[0]), min(one[1], other[1])
    return both if both[0] <= both[1] else None


def snake(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", name).lower()


class Message:
    """A request or a response."""

    def __init__(self, definition: dict[str, Any]) -> None:
        self.name: str = definition["name"]
        self.key: int = definition["apiKey"]
        self.listeners: list[str] = definition.get("listeners", [])
        self.versions = versions(definition["validVersions"])
        self.is_unstable: bool = definition.get("latestVersionUnstable", False)
        self.flexible_from = (versions(definition.get("flexibleVersions")) or (ALWAYS, ALWAYS))[0]
        self.fields: list[Field] = definition["fields"]
        self.structures: dict[str, list[Field]] = {one["name"]: one["fields"] for one in definition.get("commonStructs", [])}

    def present(self, fields: list[Field]) -> Iterator[Field]:
        """The fields that a supported version has."""
        return (field for field in fields if overlap(self.versions, versions(field["versions"])))

    def inner(self, field: Field) -> list[Field] | None:
        """The fields of a structure or of those in an array."""
        name = field["type"].replace("[]", "")
        return field.get("fields") or self.structures.get(name)

    def range_of(self, field: Field) -> str:
        """From and up to which version there is a field, where that is not all of them."""
        assert self.versions
        first, last = versions(field["versions"]) or (0, 0)
        since = f".since({first})" if first > self.versions[0] else ""
        return since + (f".until({last})" if last < self.versions[1] else "")

    def shape(self, fields: list[Field]) -> str:
        lines = []
        for field in self.present(fields):
            plain = field["type"].replace("[]", "")
            inner = self.inner(field)
            if inner is not None:
                word = "structures" if field["type"].startswith("[]") else "structure"
                text = f"{word}(&Kind::Struct(&[{self.shape(inner)}]))"
            elif field["type"].startswith("[]"):
                text = f"array(&{WORDS[plain]})"
            else:
                text = WORDS[plain]
            text += self.range_of(field)
            null = overlap(self.versions, versions(field.get("nullableVersions")))
            text += f".nullable_since({null[0]})" if null else ""
            text += f".tagged({field['tag']})" if "tag" in field else ""
            lines.append(f"{text}, // {field['name']}\n")
        return "\n" + "".join(lines)

    def structure_names(self, fields: list[Field]) -> list[str]:
        """The types of all structures in the order of the fields, as often as they occur."""
        names = []
        for field in self.present(fields):
            inner = self.inner(field)
            if inner is not None:
                names += [field["type"].replace("[]", "")] + self.structure_names(inner)
        return names

    def codes(self, fields: list[Field]) -> str:
        """The error codes in the notation of `responses!`, those of a structure before those of its lists."""
        found, in_lists = [], []
        for field in self.present(fields):
            inner = self.inner(field)
            if (self.name, field["name"]) in UNCOUNTED:
                continue
            if field["type"] == "int16" and field["name"].endswith("ErrorCode"):
                found.append(snake(field["name"]))
            elif inner is not None and field["type"].startswith("[]"):
                codes = self.codes(inner)
                in_lists += [f"{snake(field['name'])}[{codes}]"] if codes else []
        return " ".join(found + in_lists)


def read(archive: str) -> dict[str, Message]:
    found = {}
    with zipfile.ZipFile(archive) as jar:
        for name in jar.namelist():
            if not re.fullmatch(r"common/message/\w+(Request|Response)\.json", name):
                continue
            text = jar.read(name).decode()
            definition = json.loads(re.sub(r'^\s*//.*$|(?<=[,\]}"\d])\s+//[^"\n]*$', "", text, flags=re.M))
            if definition["type"] in ("request", "response") and definition["validVersions"] != "none":
                found[definition["name"]] = Message(definition)
    return found


def supported_requests() -> set[str]:
    """The requests in the table of APIs."""
    return set(re.findall(r"^ +\w+ = \d+, (\w+Request):", (ROOT / "src/protocol/wire/api.rs").read_text(), flags=re.M))


def write(name: str, about: str, release: str, text: str) -> None:
    path = ROOT / "src/protocol/wire" / name
    by = f"Written by `tests/message_definitions.py` from the definitions of Apache Kafka {release}. Do not edit."
    path.write_text(f"//! {about}\n//!\n//! {by}\n\n{text}")
    subprocess.run(["rustfmt", "--edition", "2024", "--config-path", str(ROOT), str(path)], check=True)


def requests_table(requests: list[Message]) -> str:
    rows = []
    for one in requests:
        assert one.versions
        versions = f"({one.versions[0]}, {one.versions[1] - int(one.is_unstable)})"
        is_for_brokers = str("broker" in one.listeners).lower()
        rows.append(
            f"Definition {{ key: {one.key}, versions: {versions}, flexible_from: {one.flexible_from}, "
            f"is_for_brokers: {is_for_brokers}, request: &[{one.shape(one.fields)}] }}, // {one.name[:-7]}\n"
        )
    sizes = "".join(f"        {one.key} => sizes!({snake(one.name)}: {', '.join(one.structure_names(one.fields))}),\n" for one in requests)
    return REQUESTS.replace("ROWS", "".join(rows)).replace("SIZES", sizes)


def responses_table(responses: list[Message]) -> str:
    lines = []
    for one in responses:
        is_throttled = any(field["name"] == "ThrottleTimeMs" for field in one.fields)
        lines.append(f"    {one.name}{' throttled' * is_throttled} {{ {one.codes(one.fields)} }}\n")
    return f"use kafka_protocol::messages;\n\nresponses! {{\n{''.join(lines)}}}\n"


def response_shapes(responses: list[Message]) -> str:
    rows = "".join(f"({one.key}, &[{one.shape(one.fields)}]), // {one.name[:-8]}\n" for one in responses)
    return RESPONSE_SHAPES.replace("ROWS", rows)


def main() -> None:
    release = re.sub(r".*kafka-clients-|\.jar$", "", sys.argv[1])
    messages = read(sys.argv[1])
    requests = sorted((messages[name] for name in supported_requests()), key=lambda one: one.key)
    responses = [messages[one.name.replace("Request", "Response")] for one in requests]
    write("definitions/requests.rs", "The fields of every supported request.", release, requests_table(requests))
    write("definitions/responses.rs", "The error codes and the throttle time of every supported response.", release, responses_table(responses))
    write("definitions/response_shapes.rs", "The fields of every supported response.", release, response_shapes(responses))


if __name__ == "__main__":
    main()
