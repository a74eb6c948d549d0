"""Optional members through which a cluster adapts a run. Unlike capabilities, no drill can require them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Protocol, runtime_checkable

from outlast._internal.base.documents import JSON
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.results.history.scripts import TracedCall


@runtime_checkable
class HasRunNotes(Protocol):
    """A cluster that adds entries to each stored run, such as the settings that explain a failure."""

    run_notes: Mapping[str, JSON]


@runtime_checkable
class TracesScripts(Protocol):
    """A cluster that records what the user's scripts do."""

    def script_calls(self, start_ns: int, secrets: Sequence[str]) -> list[TracedCall]:
        """Return the calls in order, timed from ``start_ns``, without ``secrets`` or any other secret."""
        ...


@runtime_checkable
class HasScriptSecrets(Protocol):
    """A cluster that runs the user's scripts, which may print their secrets."""

    def script_secrets(self) -> list[str]:
        """Return the secrets that the scripts and their environment files define."""
        ...


@runtime_checkable
class ChecksWrites(Protocol):
    """A cluster whose primary may be unable to commit."""

    async def write_obstacle(self, node: str) -> str:
        """Return why a client's commit on a node would not succeed now, or "". This writes nothing."""
        ...


@runtime_checkable
class HasSideLogs(Protocol):
    """A cluster whose hosts have logs that do not explain what a database node did, such as a proxy's."""

    side_logs: tuple[str, ...]


@runtime_checkable
class HasStatedDsn(Protocol):
    """A cluster for which the user has stated how clients connect."""

    @property
    def stated_client_dsn(self) -> str:
        """The clients' connection string, or ""."""
        ...


@runtime_checkable
class HasHostNames(Protocol):
    """A cluster whose own files define names, which a user's program must be able to resolve."""

    host_addresses: Mapping[str, str]


@runtime_checkable
class HoldsClients(Protocol):
    """A cluster that can tell whether a fault meets a client's connection. A lab keeps a client waiting for that."""

    def holding_a_client(self, node: str, route: str) -> AbstractAsyncContextManager[bool]:
        """Return a context in which to silence a node. It gives False if that could miss the program's connections."""
        ...


@runtime_checkable
class FailsBack(Protocol):
    """A cluster whose proxy or virtual IP may take ``failback_s`` to move clients to a host that has just started."""

    failback_s: float


@runtime_checkable
class ReroutesSlowly(Protocol):
    """A cluster whose faults with ``heal: after_failover`` stay active for ``rerouting_s`` after the promotion."""

    rerouting_s: float


@runtime_checkable
class RecordsSyncStandbys(Protocol):
    """A cluster whose manager promotes a synchronous standby only after it has recorded that role."""

    async def unrecorded_sync_standbys(self) -> str:
        """Return what the manager has yet to record, or ""."""
        ...


@runtime_checkable
class LimitsSampling(Protocol):
    """A cluster whose servers must not be sampled more often than every ``sample_s_min``."""

    sample_s_min: float


@runtime_checkable
class SeesExitedHosts(Protocol):
    """A cluster whose hosts end with their main program, as containers do."""

    async def exited_hosts(self) -> set[str]:
        """Return the hosts that have ended, and that nothing will start again."""
        ...


@runtime_checkable
class LeavesNodesDown(Protocol):
    """A cluster whose manager does not restart every stopped server."""

    async def awaits_operator(self, node: str) -> bool:
        """Return whether a node stays down until an operator rejoins it."""
        ...


@runtime_checkable
class HasOwnRoots(Protocol):
    """A cluster whose hosts each have their own root directory."""

    def path_on_this_machine(self, node: str, path: Path) -> Path:
        """Translate a path on a node into a path on this machine."""
        ...


@runtime_checkable
class WatchesQueries(Protocol):
    """A cluster that can wait for a query's result to change, so that a fault can be timed to its manager's loop."""

    async def wait_for_change(self, node: str, query: str, timeout_s: float) -> bool:
        """Wait until the result increases on a node, and return whether it did before the timeout."""
        ...


@runtime_checkable
class ExpectsResets(Protocol):
    """A cluster whose hosts may be reset by their own watchdog during a fault."""

    async def expect_reset(self, host: str) -> bool:
        """Arrange the worst case for a host's reset, and return whether that was possible."""
        ...


@runtime_checkable
class HasHostTools(Protocol):
    """A cluster whose own tools, such as patronictl, need settings to work in ``outlast exec``."""

    async def with_tool_settings(self, host: Host, command: Program) -> Program:
        """Return a user's command with the variables, default arguments and user ID that those tools need."""
        ...


@runtime_checkable
class ListsServers(Protocol):
    """A cluster whose clients may try its servers in turn, so that their order can affect the downtime."""

    def swap_listed_servers(self, first: str, other: str) -> None:
        """Exchange two nodes in the routes that this object returns, if the routes list both."""
        ...
