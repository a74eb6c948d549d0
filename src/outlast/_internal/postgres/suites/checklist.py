"""Suite ``checklist``: bootstrap, failover, rejoin and monitoring, the basics to verify before you trust a cluster."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final
from urllib.parse import quote

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import Stage, SuiteCheck, expect
from outlast._internal.experiments.suites.toolkit import injected, within_limit
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.suites import healthcare_checks, queries
from outlast._internal.postgres.suites.queries import FAILOVER_S_MAX
from outlast._internal.results.checkers.base import Finding

SCRAPE_TIMEOUT_S: Final = 30.0
REJOIN_S_MAX: Final = 60.0


async def _bootstrap(stage: Stage) -> Sequence[Finding]:
    view = await stage.cluster.view()
    ill = [f"{node.name} is {node.state}" for node in view.nodes if not node.healthy]
    findings = [
        expect("nodes", not ill, "; ".join(ill) or f"{len(view.nodes)} nodes are healthy", len(ill), 0)
    ]
    return [*findings, *await healthcare_checks.health(stage)]


async def _failover_and_rejoin(stage: Stage) -> Sequence[Finding]:
    old = await toolkit.primary(stage)
    began = now_ns()
    async with injected(stage, "process_stop", (old,), process="manager"):
        new, took_s = await queries.new_primary(
            stage, old, began, stage.cluster.model.outage_s + FAILOVER_S_MAX
        )
        followed = await _until_primary(stage, new)
    rejoin_s = await toolkit.wait_healthy(stage)
    back = (await stage.cluster.view()).node(old)
    return [
        queries.failover_finding(stage, took_s, f"time until {new} accepted a write after {old} was stopped"),
        expect("monitoring_followed", not followed, followed or f"Prometheus shows {new} as the primary"),
        within_limit(
            "rejoin_s", rejoin_s, REJOIN_S_MAX, f"time until {old} rejoined as {back.role}", unit=" s"
        ),
        expect(
            "rejoined_as_standby",
            back.role is not Role.PRIMARY,
            f"the role of {old} is {back.role}",
            str(back.role),
        ),
        await queries.replicas_equal(stage),
    ]


async def _monitoring(stage: Stage) -> Sequence[Finding]:
    nodes = [node.name for node in stage.cluster.spec.nodes]

    async def unseen() -> str:
        up = await _query(stage, "outlast_node_up == 1")
        return (
            ""
            if set(up) >= set(nodes)
            else f"nodes that Prometheus shows as up: {', '.join(sorted(up)) or 'none'}"
        )

    seconds = await wait_for(unseen, SCRAPE_TIMEOUT_S, "Prometheus to show all nodes as up")
    lags = await _query(stage, "outlast_node_lag_bytes")
    targets = await _query(stage, "up", label="instance")
    down = sorted(name for name, value in targets.items() if value != 1)
    primaries = [name for name, value in (await _query(stage, "outlast_node_primary")).items() if value == 1]
    leads = await toolkit.primary(stage)
    return [
        within_limit(
            "seen_s",
            round(seconds, 3),
            SCRAPE_TIMEOUT_S,
            "time until Prometheus showed all nodes as up",
            unit=" s",
        ),
        expect(
            "targets",
            not down,
            f"{len(targets) - len(down)} of {len(targets)} targets are scraped",
            len(down),
            0,
        ),
        expect(
            "primary",
            primaries == [leads],
            f"Prometheus shows {', '.join(primaries) or 'no node'} as the primary",
        ),
        within_limit(
            "lag_metrics",
            len(lags),
            len(nodes) - 1,
            "nodes that report a replication lag metric",
            at_least=True,
        ),
    ]


async def _until_primary(stage: Stage, name: str) -> str:
    last = ""

    async def unseen() -> str:
        nonlocal last
        primaries = [
            node for node, value in (await _query(stage, "outlast_node_primary")).items() if value == 1
        ]
        last = (
            ""
            if primaries == [name]
            else f"Prometheus shows {', '.join(primaries) or 'no node'} as the primary"
        )
        return last

    try:
        await wait_for(unseen, SCRAPE_TIMEOUT_S, f"Prometheus to show {name} as the primary")
    except ClusterError:
        return last
    return ""


async def _query(stage: Stage, expression: str, label: str = "node") -> dict[str, float]:
    """Run a Prometheus query, and return its values keyed by ``label``.

    Raises UnavailableError if the lab has no Prometheus, and ClusterError if the query fails.
    """
    spec = stage.cluster.spec
    service = next((service for service in spec.services if service.kind == "prometheus"), None)
    if service is None:
        raise UnavailableError("this lab has no Prometheus; start it with `outlast up --with monitoring`")
    if reason := SERVICES["prometheus"].unavailable_reason(spec):
        raise UnavailableError(reason)
    port = SERVICES["prometheus"].ports[""]
    try:
        answer = await http.request(
            stage.cluster.lab, (service.address, port), "GET", f"/api/v1/query?query={quote(expression)}",
            timeout_s=5.0,
        )  # fmt: skip
    except OSError as error:
        raise ClusterError(f"{service.name} is unreachable: {error}") from error
    body = answer.body if isinstance(answer.body, dict) else json.loads(str(answer.body))
    if answer.status != 200 or body.get("status") != "success":
        raise ClusterError(f"{service.name} returned HTTP {answer.status} for the query {expression}")
    return {
        str(series["metric"].get(label, "")): float(series["value"][1]) for series in body["data"]["result"]
    }


CHECKS: Final = tuple(
    SuiteCheck(name, title, run, ("has-servers", "has-primary", "killable"))
    for name, title, run in (
        ("bootstrap", "All nodes are up, there is one primary, and the data is identical on every node", _bootstrap),
        ("monitoring", "Prometheus reports each node's health, role and replication lag", _monitoring),
        ("failover-and-rejoin", "The cluster fails over, the old primary rejoins, and monitoring shows the change",
         _failover_and_rejoin),
    )
)  # fmt: skip
