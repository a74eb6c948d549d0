"""Implements ``ha_cluster(reuse=True)``: tests share one lab, which is replaced after a failure."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

import pytest
from _pytest.runner import runtestprotocol  # pytest has no public way to run a test again

from outlast._internal.drill.run.kept_lab import KeptLab

NAME: Final = "outlast-reuse"


class LabReuse:
    """A pytest plugin that holds the shared lab.

    Args:
        reuses: Returns whether a test asks for reuse.
    """

    def __init__(self, reuses: Callable[[pytest.Item], bool]) -> None:
        self._reuses = reuses
        self.kept = KeptLab()

    @classmethod
    def of(cls, config: pytest.Config, reuses: Callable[[pytest.Item], bool]) -> LabReuse:
        """Return the session's instance, which is registered when a test first needs it."""
        plugin = config.pluginmanager.get_plugin(NAME)
        if not isinstance(plugin, LabReuse):
            plugin = cls(reuses)
            config.pluginmanager.register(plugin, NAME)
        return plugin

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Retire the lab after a failure, so that no further test uses it."""
        if report.failed:
            self.kept.retire()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
        """Run a test, and repeat it on a fresh lab if it failed on a reused one.

        The test counts as failed even if the repeat passes.
        """
        if not self._reuses(item):
            return None
        item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        self.kept.is_reused = False
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
        try:
            if self.kept.is_reused and any(report.failed for report in reports):
                self.kept.retire()
                _add_repeat(reports, runtestprotocol(item, log=False, nextitem=nextitem))
        finally:  # an interrupted repeat must not hide the first failure
            for report in reports:
                item.ihook.pytest_runtest_logreport(report=report)
        item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
        return True

    def pytest_unconfigure(self) -> None:
        """Remove the lab."""
        asyncio.run(self.kept.drop())


def _add_repeat(first: Sequence[pytest.TestReport], again: Sequence[pytest.TestReport]) -> None:
    """Add the result of the repeat to the report of the failure, and to the test's JUnit properties."""
    last = next((report for report in again if not report.passed), again[-1])
    text = f"failed on a reused lab; on a fresh lab it {'was ' * last.skipped}{last.outcome}\n{last.longreprtext}"
    next(report for report in first if report.failed).sections.append(("outlast repeat", text.strip()))
    first[-1].user_properties.append(("outlast_on_fresh_lab", last.outcome))
