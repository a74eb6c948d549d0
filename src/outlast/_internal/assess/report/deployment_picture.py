"""Lays out the picture of a deployment: the clients' path from left to right, with the hop that broke."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.assess.report.lead import describe_problem
from outlast._internal.deployment.stack.facts import MANAGERS
from outlast._internal.deployment.titles import program_title
from outlast._internal.results.checkers.causes.search import HOP_LOG
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.assessment import AssessedFinding, FindingKind
from outlast._internal.results.history.client_path import PathStage, stored_path
from outlast._internal.results.report.html.run_view import RunView
from outlast._internal.results.report.nodes import node_names, stretches

_OF_SERVERS: Final = (*MANAGERS, "postgres", "")
"""The programs whose failure is marked on their host's database server, unless they are a proxy on the path."""
_ROLES: Final = {"primary": "primary", "standby": "standby", "silent": "down"}
_BEFORE_HEALING_S: Final = 0.5


@dataclass(frozen=True, slots=True)
class PictureBox:
    """A program on one host. ``problem`` says what went wrong there, or is ""."""

    name: str
    role: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class PictureColumn:
    """A stage of the path."""

    title: str
    detail: str
    boxes: tuple[PictureBox, ...]


@dataclass(frozen=True, slots=True)
class DeploymentPicture:
    """The columns from the clients to the servers.

    Attributes:
        at_s: The moment whose roles the servers show.
        is_traced: False if the programs between the clients and the servers are not known.
    """

    columns: list[PictureColumn]
    at_s: float
    is_traced: bool


def draw_deployment(view: RunView, finding: AssessedFinding | None) -> DeploymentPicture:
    """Return the picture of a run's cluster at the time of a finding, or else before the first fault."""
    history = view.data.history
    path = stored_path(view.document.notes)
    stages = [stage for stage in (path.stages if path else ()) if stage.program != "postgres"]
    problems = _locate_problems(view, finding, stages) if finding else {}
    for host, program in problems:
        if host and program not in ("postgres", *(stage.program for stage in stages)):
            stages.append(PathStage(program, (host,)))
    at_s = _choose_moment(view, finding)
    clients = PictureBox(
        "your program" if history.programs else "workload", problem=problems.get(("", ""), "")
    )
    columns = [PictureColumn("Clients", "", (clients,))]
    for stage in stages:
        boxes = (PictureBox(host, problem=problems.get((host, stage.program), "")) for host in stage.hosts)
        detail = stage.address or (f"port {stage.port}" if stage.port else "")
        columns.append(PictureColumn(program_title(stage.program), detail, tuple(boxes)))
    servers = (
        PictureBox(node, _role_at(view, node, at_s), problems.get((node, "postgres"), ""))
        for node in node_names(history)
        if node
    )
    columns.append(PictureColumn("PostgreSQL", "", tuple(servers)))
    return DeploymentPicture(columns, at_s, path is not None)


def _locate_problems(
    view: RunView, finding: AssessedFinding, stages: Sequence[PathStage]
) -> dict[tuple[str, str], str]:
    """Return what went wrong, by host and program. The clients have "" for both."""
    data = view.data
    if finding.kind is FindingKind.LOST_WRITES and data.losses:
        return {(loss.node, "postgres"): "its writes were lost" for loss in data.losses if loss.node}
    if finding.kind is FindingKind.TWO_WRITERS and data.writers:
        return {(writer.node, "postgres"): "went on writing" for writer in data.writers if writer.node}
    if data.history.programs and not finding.caused_by_cluster:
        return {("", ""): "failed"}
    if finding.kind is FindingKind.NO_FAILOVER and not finding.stuck_host:
        at_s = _choose_moment(view, finding)
        standbys = [node for node in node_names(data.history) if _role_at(view, node, at_s) == "standby"]
        return {(node, "postgres"): "did not take over" for node in standbys}
    if not finding.stuck_host:
        return {}
    problem = describe_problem(finding)
    is_proxy = any(stage.program == finding.stuck_program and not stage.address for stage in stages)
    if is_proxy or finding.stuck_program not in _OF_SERVERS:
        return {(finding.stuck_host, finding.stuck_program): problem or "failed"}
    if problem and finding.stuck_program != "postgres":
        problem = f"{program_title(finding.stuck_program)} {problem}"
    duties = {FindingKind.NO_REJOIN: "replication failed", FindingKind.NO_FAILOVER: "did not take over"}
    return {(finding.stuck_host, "postgres"): problem or duties.get(finding.kind, "failed")}


def _choose_moment(view: RunView, finding: AssessedFinding | None) -> float:
    history = view.data.history
    if finding is None or not history.faults:
        return 0.0
    if finding.kind is FindingKind.NO_REJOIN:
        return view.data.end_s
    probed_ns = [line.at_ns for line in history.said if line.log == HOP_LOG]
    if probed_ns:
        return seconds_in(history, probed_ns[-1])
    healings_ns = [fault.healing_ns or history.end_ns for fault in history.faults]
    return max(0.0, seconds_in(history, max(healings_ns)) - _BEFORE_HEALING_S)


def _role_at(view: RunView, node: str, at_s: float) -> str:
    known = [
        stretch for stretch in stretches(view.data.history, node, view.data.end_s) if stretch.role in _ROLES
    ]
    begun = [stretch for stretch in known if stretch.start_s <= at_s] or known[:1]
    return _ROLES[begun[-1].role] if begun else ""
