"""The steps from which the Patroni checks are built. A step that fails raises an error, which ends the check."""

from __future__ import annotations

import asyncio
import json
import signal
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import Stage, SuiteCheck, expect
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.postgres.suites import queries
from outlast._internal.results.checkers.base import Finding
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.systems.patroni.features import PatroniFeature, require
from outlast._internal.systems.patroni.servers import MEMBER_FILE
from outlast._internal.systems.patroni.settings import merge, timing

A, B, C = NODES = ("pg-node-1", "pg-node-2", "pg-node-3")
"""The node names. ``A`` is the initial primary."""
TABLE: Final = "outlast_suite_patroni"
LOOPS: Final = 5
"""If Patroni has not acted within this many HA cycles, a check assumes that it never will."""
LOOK_EVERY_S: Final = 0.3


class PatroniScript:
    """Runs steps on a cluster and collects the findings. A step raises ClusterError if it does not pass in time."""

    def __init__(self, stage: Stage, cluster: PatroniCluster) -> None:
        self.stage, self.cluster = stage, cluster
        self.findings: list[Finding] = []
        self._rows = 0

    async def sees(self, claim: str, look: Callable[[], Awaitable[object]], wanted: object) -> None:
        """Poll ``look`` until it returns ``wanted``, and then record ``claim`` as a passed finding.

        The timeout is twice Patroni's ``ttl``, or more on a slow machine.
        """

        async def unmet() -> str:
            try:
                seen = await look()
            except (ClusterError, OSError) as error:
                return repr(error)
            return "" if seen == wanted else repr(seen)

        await wait_for(unmet, 2 * timing(self.cluster.spec).ttl, f'"{claim}"')
        self.findings.append(expect(f"step_{len(self.findings) + 1}", True, claim))

    async def sql(self, node: str, query: str) -> list[object]:
        """Run a query on a node as the superuser, and return the first column."""
        return [row[0] for row in await queries.ask_above(self.stage, node, query)]

    async def answers(self, claim: str, node: str, query: str, *values: object) -> None:
        """Wait until a query on ``node`` returns ``values`` in its first column, and record ``claim``."""
        await self.sees(claim, lambda: self.sql(node, query), list(values))

    async def leads(self, node: str | None, *, for_s: float = 0.0) -> None:
        """Wait until ``node`` is the only writable node, then check that it stays so for ``for_s``.

        If ``node`` is None, no node may be writable.
        """
        claim, wanted = f"{node or 'no node'} accepts writes", [node] if node else []
        await self.sees(claim, lambda: queries.writable_nodes(self.stage), wanted)
        deadline = scaled_deadline_ns(for_s)
        while now_ns() < deadline:
            await asyncio.sleep(LOOK_EVERY_S)
            if (seen := await queries.writable_nodes(self.stage)) != wanted:
                raise ClusterError(
                    f"expected that {claim} for {for_s:g} s, but the writable nodes were: {', '.join(seen) or 'none'}"
                )

    async def keeps_leading(self, node: str | None) -> None:
        """Like ``leads``, and check that the state holds for ``LOOPS`` HA cycles."""
        await self.leads(node, for_s=LOOPS * timing(self.cluster.spec).loop_wait)

    async def is_not_promoted(self, node: str) -> None:
        """Wait until the leader key is free and ``node`` is a standby, then check that no node is promoted."""
        await self.sees("no node holds the leader key", self.cluster.leader_record, None)
        await self.answers(f"{node} is a standby", node, IS_STANDBY, True)
        await self.keeps_leading(None)

    async def waits_for(self, primary: str, *standbys: str, kind: str = "sync") -> None:
        """Wait until exactly these standbys are synchronous, both in pg_stat_replication and in etcd."""
        query = f"SELECT application_name FROM pg_stat_replication WHERE sync_state = '{kind}' ORDER BY 1"

        async def both() -> tuple[object, object]:
            return await self.sql(primary, query), await self.cluster.sync_record()

        claim = f"{kind} standbys: {', '.join(standbys) or 'none'}"
        await self.sees(claim, both, (list(standbys), ",".join(standbys)))

    async def replicates(self, primary: str, *standbys: str) -> None:
        """Commit a row on ``primary``, and wait until all these nodes have every row that this method has written."""
        self._rows += 1
        await self.write(primary, f"CREATE TABLE IF NOT EXISTS {TABLE} (id int)")
        await self.write(primary, f"INSERT INTO {TABLE} VALUES ({self._rows})")
        await self.have_all_rows(primary, *standbys)

    async def have_all_rows(self, *nodes: str) -> None:
        """Wait until the nodes have exactly the rows that ``replicates`` has written."""
        for node in nodes:
            ids = range(1, self._rows + 1)
            await self.answers(f"{node} has every row", node, f"SELECT id FROM {TABLE} ORDER BY 1", *ids)

    async def write(self, node: str, statement: str) -> None:
        """Run and commit a statement as the application user."""
        await queries.write(self.stage, node, (statement, ()))

    async def logs(self, node: str, words: str, log: str = "patroni") -> None:
        """Wait until the given text appears in one of a node's logs."""

        async def found() -> bool:
            return words in self.cluster.log_files(node)[log].read_text(errors="replace")

        await self.sees(f"{node} logs: {words}", found, True)

    async def post(self, node: str, path: str, body: object, status: int) -> None:
        """Send a POST request to a node's Patroni, and check the response's status."""
        answer = await self.cluster.rest(node, "POST", path, body, timeout_s=toolkit.WHOLE_TIMEOUT_S)
        if answer.status != status:
            raise ClusterError(
                f"POST {path} on {node}: expected HTTP {status}, got {answer.status}: {answer.body}"
            )

    async def edit_file(self, node: str, change: Mapping[str, object]) -> None:
        """Merge settings into a node's patroni.yml. They apply from the next start of its Patroni."""
        host = self.cluster.lab.hosts[node]
        document = merge(json.loads(await host.get(MEMBER_FILE)), change)
        await host.put(MEMBER_FILE, json.dumps(document).encode())

    async def kill(self, node: str, *processes: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Send a signal to ``patroni`` or ``postgres`` on a node."""
        for process in processes:
            await self.cluster.lab.hosts[node].signal(
                number, pids=await self.cluster.process_ids(node, process)
            )


def tagged(second: str, third: str) -> str:
    """Return the ``nodes`` setting for three nodes, with the given tags on the second and the third."""
    return f"nodes=[{A}, {{name: {B}, tags: {{{second}}}}}, {{name: {C}, tags: {{{third}}}}}]"


B_FIRST: Final = tagged("sync_priority: 2, failover_priority: 2", "sync_priority: 1, failover_priority: 1")
ONLY_B_SYNC: Final = tagged("", "nosync: true")


def check(
    steps: Callable[[PatroniScript], Awaitable[None]], *settings: str, needs: Sequence[PatroniFeature] = ()
) -> SuiteCheck:
    """Build a check that runs ``steps`` on a fresh cluster.

    The check's name and title are the name and the docstring of ``steps``.

    The check is skipped if Patroni lacks a feature in ``needs``, or a feature that ``settings`` require.
    """

    def require_patroni(spec: ClusterSpec) -> None:
        if spec.system != "patroni":
            raise UnavailableError("this check requires a Patroni cluster")
        require(spec, *needs)

    async def run(stage: Stage) -> Sequence[Finding]:
        assert isinstance(stage.cluster, PatroniCluster)
        script = PatroniScript(stage, stage.cluster)
        await steps(script)
        return script.findings

    name = steps.__name__.strip("_").replace("_", "-")
    title = str(steps.__doc__).rstrip(".")
    return SuiteCheck(name, title, run, settings=("nodes=3", *settings), require=require_patroni)
