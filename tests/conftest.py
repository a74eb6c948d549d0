"""Setup for all tests: a private state directory, timeouts that scale with the machine, and async test support."""

from __future__ import annotations

import asyncio
import gc
import inspect
import itertools
import os
import signal
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from outlast._internal.base import timeout_scaling
from outlast._internal.base.gc_pause import pause_gc

pytest_plugins = ["bare_server", "record", "virtual_time"]

_NUMBERS = itertools.count()


def pytest_configure(config: pytest.Config) -> None:
    """Measure the timeout factor once, for this run and all its child processes.

    The factor also allows for parallel workers, whose load cannot be measured yet. A shell makes its background
    jobs ignore Ctrl-C, so the handler is restored for the tests that send it.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if timeout_scaling.VARIABLE not in os.environ:
        at_once = getattr(config.option, "numprocesses", None) or 1
        crowd = max(1.0, at_once / (os.cpu_count() or 1))
        os.environ[timeout_scaling.VARIABLE] = (
            f"{min(timeout_scaling.FACTOR_MAX, timeout_scaling.factor() * crowd):g}"
        )
        timeout_scaling.factor.cache_clear()
    os.environ["RAFTLOG_PACE"] = f"{timeout_scaling.factor():g}"
    os.environ["PGBALANCER_CLUSTER_RUNTIME"] = "netns"  # even if another test has started Docker


def pytest_report_header() -> str:
    return timeout_scaling.describe()


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from the modules and test items, which live as long as the session."""
    with pause_gc():
        collected = yield
        gc.freeze()
    gc.set_threshold(20_000)  # the default of 700 objects collects far more often than tests need
    return collected


@pytest.hookimpl(tryfirst=True)  # before xdist's hook, which adds the groups to the tests' names
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Scale each test's timeout, and keep the tests that share a fixture in one process, in their original order.

    Tests with a lab come first. They take longest and mostly wait, so the others can use the CPUs meanwhile.
    """
    items.sort(key=lambda item: item.get_closest_marker("lab") is None)
    given_s = config.getoption("timeout")
    usual_s = float(config.getini("timeout") if given_s is None else given_s)
    for item in items:
        marker = item.get_closest_marker("timeout")
        bound_s = float(marker.args[0]) if marker else usual_s
        item.add_marker(pytest.mark.timeout(timeout_scaling.scaled(bound_s)), append=False)
        if shared := _shared_fixtures(item):
            item.add_marker(pytest.mark.xdist_group(f"{shared[0].baseid}::{shared[0].argname}"))


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """End a session fixture with its xdist group. An idle lab would otherwise slow down all later tests."""
    if not getattr(item.config.option, "loadgroup", False):
        return
    still_needed = _shared_fixtures(nextitem)
    for definition in _shared_fixtures(item):
        if definition.scope == "session" and definition not in still_needed:
            definition.finish(item._request)


def _shared_fixtures(item: pytest.Item | None) -> list[pytest.FixtureDef]:
    """Return the module and session fixtures from tests/ that this test uses.

    Fixtures whose names end in ``_state`` do not count, because each process creates its own state directory.
    """
    if not isinstance(item, pytest.Function):
        return []
    shared = []
    for definitions in item._fixtureinfo.name2fixturedefs.values():
        definition = definitions[-1]
        outlives = definition.scope in ("session", "module") and definition.baseid.startswith("tests/")
        if outlives and not definition.argname.endswith("_state"):
            shared.append(definition)
    return shared


@pytest.fixture
def tmp_path(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Like pytest's own fixture, which lists all earlier directories to number a new one. That outweighs most tests."""
    path = tmp_path_factory.getbasetemp() / f"{request.node.originalname[:27]}_{next(_NUMBERS)}"
    path.mkdir(mode=0o700)
    return path


@pytest.fixture(autouse=True)
def _own_state_folder(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Keep every test away from the user's own labs and runs. The seed cache is shared, because it is only read.

    The directory is ``tmp_path / "state"`` for a test that uses tmp_path. Others get a path that is not created.
    """
    folder: Path = (
        request.getfixturevalue("tmp_path") / "state"
        if "tmp_path" in request.fixturenames
        else tmp_path_factory.getbasetemp() / f"{next(_NUMBERS)}-state"
    )
    monkeypatch.setenv("OUTLAST_STATE", str(folder))


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run each async test in its own event loop."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    wanted = inspect.signature(pyfuncitem.obj).parameters
    arguments: dict[str, Any] = {name: pyfuncitem.funcargs[name] for name in wanted}
    asyncio.run(pyfuncitem.obj(**arguments))
    return True
