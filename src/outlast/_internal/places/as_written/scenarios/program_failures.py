"""The failures that ``outlast assess DIR -- PROGRAM`` tests, on the user's files as written."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from outlast._internal.deployment.services import SERVER_OWNERS, running
from outlast._internal.lab.interfaces.assessment import ProgramFailure
from outlast._internal.places.as_written.production.client_path import (
    PROXIES,
    PathService,
    entry_addresses,
    services_on_path,
)
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.failures.for_programs import DOWN_S, READ_ONLY, SWITCHOVER, ProgramCatalog
from outlast._internal.postgres.failures.steps import Step, action, step
from outlast._internal.results.history.assessment import UntestedItem


class StackProgramCatalog(ProgramCatalog):
    """Uses only the proxies and the commands that the user's files provide."""

    @cached_property
    def _proxies(self) -> list[PathService]:
        services = services_on_path(self._spec, stack_of(self._spec))
        return [service for service in services if service.program in PROXIES]

    def _crash(self) -> Step:
        """If nothing of the user's restarts the server, Outlast must not do so in the middle of the failover."""
        if self._own["postgres-kill"].needs_failover:
            return step("process_kill", "primary", "after_failover")
        return super()._crash()

    def _end_of_sessions(self) -> Step:
        return _restart(self._proxies[0]) if self._proxies else self._crash()

    def _read_only_primary(self) -> ProgramFailure | UntestedItem:
        if running(stack_of(self._spec), *SERVER_OWNERS):
            return super()._read_only_primary()
        return UntestedItem(READ_ONLY, "your cluster manager does not rejoin an old primary by itself")

    def _switchover(self) -> ProgramFailure | UntestedItem:
        if "switchover" not in self._own:
            reason = "your cluster manager has no command for it"
        elif facts_of(self._spec)["manager"] == "repmgr" and not self._clients_find_primary():
            reason = "repmgr's switchover does not run promote_command, so it may not move your clients"
        else:
            return self._failure("switchover", SWITCHOVER, action("switchover"))
        return UntestedItem(SWITCHOVER, f"{reason}; put your runbook's commands in a drill")

    def _clients_find_primary(self) -> bool:
        """Return whether health checks or a list of servers lead to a new primary, rather than a script."""
        if self._proxies:
            return any(proxy.program == "haproxy" for proxy in self._proxies)
        return len(entry_addresses(self._spec)) > 1

    def _proxy_restarts(self) -> Iterator[ProgramFailure | UntestedItem]:
        """Yield a restart of each proxy that carries the writes. ``proxy-restart`` is the one next to the clients."""
        if not self._proxies:
            yield UntestedItem("A proxy restarts", "in your files, the clients do not connect through one")
        for proxy in self._proxies:
            name = "proxy" if proxy is self._proxies[0] else proxy.program
            yield self._failure(
                f"{name}-restart", f"Your {proxy.title} restarts", _restart(proxy), is_brief=True
            )


def _restart(proxy: PathService) -> Step:
    return step("service_stop", proxy.target, DOWN_S, process=proxy.program)
