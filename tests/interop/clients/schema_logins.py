"""Uses a schema registry with each kind of Kafka login. Each user may write only to the topic with its name.

    schema_logins.py URL DIRECTORY   the directory has the certificates and the token of a secured broker
"""

import pathlib
import sys
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError


def status(client: SchemaRegistryClient, topic: str) -> int:
    try:
        client.register_schema(f"{topic}-value", Schema('"string"', "AVRO"))
    except SchemaRegistryError as error:
        return int(error.http_status_code)
    return 200


def main(url: str, directory: pathlib.Path) -> None:
    def certificate(name: str) -> dict[str, Any]:
        return {"ssl.certificate.location": str(directory / name)}

    token = {
        "bearer.auth.credentials.source": "STATIC_TOKEN",
        "bearer.auth.token": (directory / "token").read_text(),
        "bearer.auth.logical.cluster": "unused",
        "bearer.auth.identity.pool.id": "unused",
    }
    logins: list[tuple[str, dict[str, Any], tuple[int, int]]] = [
        ("bob", {"basic.auth.user.info": "bob:bob-secret"}, (200, 403)),
        ("carol", {"basic.auth.user.info": "carol:carol-secret"}, (200, 403)),
        ("dora", token, (200, 403)),
        ("DUKE", certificate("client.pem"), (200, 403)),
        ("DUKE", certificate("foreign.pem"), (401, 401)),
        ("DUKE", certificate("expired.pem"), (401, 401)),
        ("bob", {"basic.auth.user.info": "bob:bob-secret", **certificate("foreign.pem")}, (200, 403)),
        ("bob", {}, (401, 401)),
    ]
    for user, login, expected in logins:
        client = SchemaRegistryClient({"url": url, "ssl.ca.location": str(directory / "authority.pem"), **login})
        found = (status(client, user), status(client, "other"))
        assert found == expected, (user, list(login), found)
    stranger = SchemaRegistryClient({"url": url, "ssl.ca.location": str(directory / "authority.pem"), **certificate("foreign.pem")})
    try:
        raise AssertionError(stranger.get_subjects())
    except SchemaRegistryError as error:
        assert "No Kafka listener accepts this certificate" in str(error), error


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]))
