"""Writes src/protocol/wire/definitions/ and src/protocol/wire/messages/mod.rs from the message definitions in Apache Kafka's client library.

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
from pathlib import Path
from typing import Any, Dict, Iterator, List, Optional, Set, Tuple

ROOT = Path(__file__).parent.parent
ALWAYS = 32767

# Messages that the kafka-protocol crate does not have in every version. Remove those that a later release of the crate has.
MISSING = [
    "AddRaftVoterRequest", "AddRaftVoterResponse",
    "ApiVersionsRequest", "DeleteGroupsRequest", "DeleteGroupsResponse", "DescribeLogDirsRequest", "DescribeLogDirsResponse",
    "DescribeShareGroupOffsetsRequest", "DescribeShareGroupOffsetsResponse", "OffsetCommitRequest", "OffsetFetchRequest",
    "ReadShareGroupStateSummaryRequest", "ReadShareGroupStateSummaryResponse", "ShareAcknowledgeRequest", "ShareAcknowledgeResponse",
    "ShareFetchRequest", "ShareFetchResponse", "StreamsGroupDescribeRequest", "StreamsGroupDescribeResponse",
    "StreamsGroupHeartbeatRequest", "StreamsGroupHeartbeatResponse", "StreamsGroupTopologyDescriptionUpdateRequest",
    "StreamsGroupTopologyDescriptionUpdateResponse", "TxnOffsetCommitRequest", "TxnOffsetCommitResponse", "UnregisterControllerRequest",
    "UnregisterControllerResponse", "WriteShareGroupStateRequest",
    "WriteShareGroupStateResponse", "WriteTxnMarkersRequest",
]
# Codes that Apache Kafka does not count as errors of a response.
UNCOUNTED = {("CreateTopicsResponse", "TopicConfigErrorCode"), ("DeleteAclsResponse", "MatchingAcls")}

WORDS = {
    "bool": "BOOL", "bytes": "BYTES", "float64": "INT64", "int16": "INT16", "int32": "INT32", "int64": "INT64", "int8": "INT8",
    "records": "BYTES", "string": "STRING", "uint16": "INT16", "uuid": "UUID",
}
TYPES = {
    "bool": "bool", "bytes": "Bytes", "int16": "i16", "int32": "i32", "int64": "i64", "int8": "i8", "records": "Bytes",
    "string": "StrBytes", "uint16": "u16", "uuid": "Uuid",
}
# Types of the kafka-protocol crate for fields that hold such a thing. Its types for offsets and the like are plain numbers.
ENTITIES = {"brokerId": "BrokerId", "groupId": "GroupId", "producerId": "ProducerId", "topicName": "TopicName", "transactionalId": "TransactionalId"}

ABOUT_MESSAGES = """\
Requests and responses: those of the `kafka-protocol` crate. What it lacks, in some versions or altogether, has types of the same form here."""

MESSAGES = """\
#![allow(missing_docs, reason = "the fields have the names of Apache Kafka's protocol guide")]

mod field;
#[macro_use]
mod table;
#[cfg(test)]
mod tests;

pub use kafka_protocol::messages::*;

mod prelude {
    pub(super) use bytes::Bytes;
    pub(super) use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
    pub(super) use kafka_protocol::protocol::StrBytes;
    pub(super) use uuid::Uuid;
}
"""

REQUESTS = """\
use crate::wire::shape::{BOOL, BYTES, INT8, INT16, INT32, INT64, Kind, STRING, UUID, array, structure, structures};
use super::Definition;

pub(super) const REQUESTS: &[Definition] = &[ROWS];

/// The sizes of the structures in a request, in the order of its fields.
#[cfg(test)]
pub(in crate::wire) fn struct_sizes(key: i16) -> Vec<usize> {
    macro_rules! sizes {
        ($module:ident: $($name:ident),*) => { vec![$(size_of::<crate::wire::messages::$module::$name>()),*] };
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

Field = Dict[str, Any]
Range = Tuple[int, int]


def versions(text: Optional[str]) -> Optional[Range]:
    """The first and the last version of a range such as 0-3, 4+ or 5."""
    if text is None or text == "none":
        return None
    first, _, last = text.partition("-")
    if text.endswith("+"):
        return int(text[:-1]), ALWAYS
    return int(first), int(last or first)


def overlap(one: Optional[Range], other: Optional[Range]) -> Optional[Range]:
    if one is None or other is None:
        return None
    both = max(one[0], other[0]), min(one[1], other[1])
    return both if both[0] <= both[1] else None


def snake(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", name).lower()


class Message:
    """A request or a response."""

    def __init__(self, definition: Dict[str, Any]) -> None:
        self.name: str = definition["name"]
        self.key: int = definition["apiKey"]
        self.listeners: List[str] = definition.get("listeners", [])
        self.versions = versions(definition["validVersions"])
        self.is_unstable: bool = definition.get("latestVersionUnstable", False)
        self.flexible_from = (versions(definition.get("flexibleVersions")) or (ALWAYS, ALWAYS))[0]
        self.fields: List[Field] = definition["fields"]
        self.structures: Dict[str, List[Field]] = {one["name"]: one["fields"] for one in definition.get("commonStructs", [])}

    def present(self, fields: List[Field]) -> Iterator[Field]:
        """The fields that a supported version has."""
        return (field for field in fields if overlap(self.versions, versions(field["versions"])))

    def inner(self, field: Field) -> Optional[List[Field]]:
        """The fields of a structure or of those in an array."""
        name = field["type"].replace("[]", "")
        return field.get("fields") or self.structures.get(name)

    def range_of(self, field: Field) -> str:
        """From and up to which version there is a field, where that is not all of them."""
        assert self.versions
        first, last = versions(field["versions"]) or (0, 0)
        since = f".since({first})" if first > self.versions[0] else ""
        return since + (f".until({last})" if last < self.versions[1] else "")

    def shape(self, fields: List[Field]) -> str:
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

    def structure_names(self, fields: List[Field]) -> List[str]:
        """The types of all structures in the order of the fields, as often as they occur."""
        names = []
        for field in self.present(fields):
            inner = self.inner(field)
            if inner is not None:
                names += [field["type"].replace("[]", "")] + self.structure_names(inner)
        return names

    def codes(self, fields: List[Field]) -> str:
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

    def type_of(self, field: Field) -> str:
        plain = field["type"].replace("[]", "")
        name = plain if self.inner(field) is not None else ENTITIES.get(field.get("entityType", ""), TYPES[plain])
        name = f"Vec<{name}>" if field["type"].startswith("[]") else name
        return f"Option<{name}>" if overlap(self.versions, versions(field.get("nullableVersions"))) else name

    def default(self, field: Field) -> str:
        value = field.get("default")
        if self.type_of(field).startswith("Option"):
            return "" if value == "null" else " = Some(Default::default())"
        return f" = {str(value).lower()}" if value not in (None, "", "0", "false", 0, False) else ""

    def structure(self, name: str, fields: List[Field]) -> str:
        lines = []
        for field in self.present(fields):
            field_name = snake(field["name"])
            when = self.range_of(field).replace(".since(", ", since ").replace(".until(", ", until ").replace(")", "")
            lines.append(f"            {field_name}, with_{field_name}: {self.type_of(field)}{when}{self.default(field)};\n")
        return f"    structure! {{\n        {name} {{\n{''.join(lines)}        }}\n    }}\n"

    def structures_in(self, fields: List[Field], seen: Set[str]) -> str:
        text = ""
        for field in self.present(fields):
            name, inner = field["type"].replace("[]", ""), self.inner(field)
            if inner is not None and name not in seen:
                seen.add(name)
                text += "\n" + self.structure(name, inner) + self.structures_in(inner, seen)
        return text

    def module(self) -> str:
        """A module with the message and its structures."""
        assert self.versions
        is_request = self.name.endswith("Request")
        asks = f", asks {self.key} for super::{self.name[:-7]}Response" if is_request else ""
        versions = f"{self.versions[0]}..={self.versions[1]}, flexible from {self.flexible_from}, headers from {int(is_request)}"
        nested = self.structures_in(self.fields, set())
        own = f"{self.structure(self.name, self.fields)}\n    message!({self.name}: {versions}{asks});\n"
        needed = re.search(r"\b(Bytes|Uuid|StrBytes|BrokerId|GroupId|ProducerId|TopicName|TransactionalId)\b", own + nested)
        prelude = "    use super::prelude::*;\n\n" if needed else ""
        return f"\npub mod {snake(self.name)} {{\n{prelude}{own}{nested}}}\npub use {snake(self.name)}::{self.name};\n"


def read(archive: str) -> Dict[str, Message]:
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


def supported_requests() -> Set[str]:
    """The requests in the table of APIs."""
    return set(re.findall(r"^ +\w+ = \d+, (\w+Request):", (ROOT / "src/protocol/wire/api.rs").read_text(), flags=re.M))


def write(name: str, about: str, release: str, text: str) -> None:
    path = ROOT / "src/protocol/wire" / name
    by = f"Written by `tests/message_definitions.py` from the definitions of Apache Kafka {release}. Do not edit."
    path.write_text(f"//! {about}\n//!\n//! {by}\n\n{text}")
    subprocess.run(["rustfmt", "--edition", "2024", "--config-path", str(ROOT), str(path)], check=True)


def requests_table(requests: List[Message]) -> str:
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


def responses_table(responses: List[Message]) -> str:
    lines = []
    for one in responses:
        is_throttled = any(field["name"] == "ThrottleTimeMs" for field in one.fields)
        lines.append(f"    {one.name}{' throttled' * is_throttled} {{ {one.codes(one.fields)} }}\n")
    return f"use crate::wire::messages;\n\nresponses! {{\n{''.join(lines)}}}\n"


def response_shapes(responses: List[Message]) -> str:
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
    missing = [messages[name] for name in MISSING if messages[name] in requests + responses]
    write("messages/mod.rs", ABOUT_MESSAGES, release, MESSAGES + "".join(one.module() for one in missing))


if __name__ == "__main__":
    main()
