"""The checks of ``outlast doctor --lab`` for whether an attached cluster could fail over.

They use the same rules as the review of the facts from ``outlast collect``.
"""

from __future__ import annotations

from collections.abc import Iterator

import psycopg

from outlast._internal.deployment.facts.model import unobserved_line
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.places.attached.candidates import eligibility_reporter
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.eligibility import Eligibility
from outlast._internal.places.attached.emptied_directories import survey_directories
from outlast._internal.places.attached.host_facts import NodeHosts
from outlast._internal.postgres.servers.remote_probe import one_line


async def examine_failover(cluster: AttachedServers, hosts: NodeHosts) -> list[Diagnosis]:
    """Return the obstacles to a failover that the hosts and the manager report, and what was not checked."""
    directories = await survey_directories(cluster)
    problems = list(hosts.problems)
    problems += [problem for problem in directories.problems() if problem not in hosts.problems]
    remarks = [*_coverage(hosts), *directories.gaps()]
    if manager := eligibility_reporter(cluster):
        view = await cluster.view()
        try:
            state = await manager.eligibility(cluster.attached.nodes)
        except (psycopg.Error, OSError) as error:
            remarks.append(Diagnosis("promotion", CheckState.UNSEEN, f"not checked: {one_line(error)}"))
        else:
            known = {(problem.rule, problem.host) for problem in problems}
            reported = _manager_problems(cluster.attached.manager, state, view)
            problems += [problem for problem in reported if (problem.rule, problem.host) not in known]
            remarks += _silent_apis(state, hosts)
    problems.sort(key=lambda problem: not problem.is_error)
    return [*map(_diagnosis, problems), *remarks]


def _diagnosis(problem: FactProblem) -> Diagnosis:
    return Diagnosis(
        problem.rule,
        CheckState.BAD if problem.is_error else CheckState.NOTE,
        f"{problem.text('summary')}. {problem.text('consequence')}",
        problem.text("correction"),
    )


def _manager_problems(manager: str, state: Eligibility, view: ClusterView) -> Iterator[FactProblem]:
    yield from (FactProblem("watchdog-failed", name) for name in sorted(state.watchdog_failed))
    if view.primary is None:
        return
    if view.paused and manager == "patroni":
        yield FactProblem(
            "manager-paused", view.primary, {"manager": manager, "command": "patronictl resume"}
        )
    # If the manager lists nodes that are not attached to Outlast, one of those may be able to take over.
    if state.lists_others:
        return
    standbys = {node.name for node in view.nodes} - {view.primary} - state.absent
    if standbys <= state.barred:
        for name in sorted(standbys):
            yield FactProblem("standby-barred", name, {"reason": state.barred_by.get(name, "its priority 0")})
    elif standbys <= state.barred | state.asynchronous:
        yield FactProblem("no-sync-standby", view.primary)


def _silent_apis(state: Eligibility, hosts: NodeHosts) -> Iterator[Diagnosis]:
    """Yield a note for each node whose manager API did not respond. Such a node's watchdog was not checked.

    This is not an error, because the user may have access to only one node's API.
    """
    for name, error in sorted(state.silent.items()):
        if name not in hosts.hosts or hosts.hosts[name].manager is None:
            yield Diagnosis(
                "promotion",
                CheckState.NOTE,
                f"the watchdog of {name} was not checked, because its own API does not answer: {error}",
                "correct the node's api in the cluster file",
            )


def _coverage(hosts: NodeHosts) -> Iterator[Diagnosis]:
    if hosts.hosts and not hosts.problems:
        yield Diagnosis("hosts", CheckState.OK, f"no problems found on {', '.join(hosts.hosts)}")
    if reasons := unobserved_line({node: [reason] for node, reason in sorted(hosts.unchecked.items())}):
        yield Diagnosis("hosts", CheckState.NOTE, f"not checked: {reasons}")
    if subjects := unobserved_line({node: host.unobserved for node, host in hosts.hosts.items()}):
        yield Diagnosis("hosts", CheckState.NOTE, f"not observed: {subjects}")
