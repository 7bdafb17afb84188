"""Renders the Helm chart. The first argument of a program is an empty directory, and `helm` is in the PATH."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

Object = dict[str, Any]
# By kind and name, such as "Service/klamm".
Objects = dict[str, Object]

REPOSITORY = Path(__file__).resolve().parents[3]
CHART = REPOSITORY / "config/helm/klamm"
DATA = REPOSITORY / "tests/data/kubernetes"
ALL_FEATURES = yaml.safe_load((DATA / "all-features.yaml").read_text())
SCRATCH = Path(sys.argv[1])
NAMESPACE = "sales"


class CommandError(Exception):
    """A program has failed. The message is its output."""


def run(*command: str | Path, text: str = "") -> str:
    # Without the user's variables and home directory, Helm cannot find a real cluster.
    environment = {"PATH": os.environ["PATH"], "HOME": str(SCRATCH)}
    result = subprocess.run(command, input=text, env=environment, capture_output=True, text=True)
    if result.returncode != 0:
        raise CommandError(result.stdout + result.stderr)
    return result.stdout


def parse(text: str) -> Objects:
    return {f"{found['kind']}/{found['metadata']['name']}": found for found in yaml.safe_load_all(text) if found}


def render(values: Object, *options: str, release: str = "klamm", chart: Path = CHART) -> Objects:
    return parse(run("helm", "template", release, chart, "--namespace", NAMESPACE, "--values=-", *options, text=json.dumps(values)))


def plain_manifests() -> Objects:
    files = (REPOSITORY / "config/kubernetes").glob("*.yaml")
    return parse("---\n".join(file.read_text() for file in files if file.name != "kustomization.yaml"))


def of_kind(objects: Objects, kind: str) -> list[Object]:
    return [found for found in objects.values() if found["kind"] == kind]


def selects(selector: Object, labels: Object) -> bool:
    return selector.items() <= labels.items()
