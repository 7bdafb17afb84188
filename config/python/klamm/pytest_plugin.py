"""Fixtures for pytest: `klamm`, a broker for each test, and `klamm_session`, one for all that is reset before each.
`klamm_cluster` has three nodes for each test.

`klamm_options` has the arguments of all three; a project overrides it in its conftest.py, a module for itself.
The report of a failed test includes what its brokers have logged.
"""

from collections.abc import Generator, Iterator
from typing import Any
from weakref import WeakKeyDictionary

import pytest

from . import Broker, Cluster, _observers, _Process

# For the broker of the session, the length of its log when the current test began.
_log_starts: WeakKeyDictionary[_Process, int] = WeakKeyDictionary()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol() -> Generator[None, Any]:
    """Collects the brokers that a test or its fixtures start."""
    _observers.append([])
    yield
    _observers.pop()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any]:
    """Adds the log of each broker that a failed test has started, or has from a fixture."""
    report = (yield).get_result()
    if not report.failed:
        return
    fixtures = getattr(item, "funcargs", None) or {}
    used = [*fixtures.values(), *(broker for started in _observers for broker in started)]
    for broker in dict.fromkeys(value for value in used if isinstance(value, _Process)):
        log = broker.log[_log_starts.get(broker, 0) :]
        report.sections.append((f"Captured log of klamm at {broker.bootstrap}", log or "(empty)"))


@pytest.fixture(scope="session")
def klamm_options() -> dict[str, Any]:
    """The arguments of `klamm.Broker`, to be overridden."""
    return {}


@pytest.fixture
def klamm(klamm_options: dict[str, Any]) -> Iterator[Broker]:
    """A broker of the test's own."""
    with Broker(**klamm_options) as broker:
        yield broker


@pytest.fixture
def klamm_cluster(klamm_options: dict[str, Any]) -> Iterator[Cluster]:
    """A cluster of the test's own."""
    with Cluster(**klamm_options) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def _klamm_of_session(klamm_options: dict[str, Any]) -> Iterator[Broker]:
    with Broker(**klamm_options) as broker:
        yield broker


@pytest.fixture
def klamm_session(_klamm_of_session: Broker) -> Broker:
    """The broker of all tests, empty but for the topics of its start."""
    _log_starts[_klamm_of_session] = len(_klamm_of_session.log)
    for started in _observers:
        started.append(_klamm_of_session)
    _klamm_of_session.reset()
    return _klamm_of_session
