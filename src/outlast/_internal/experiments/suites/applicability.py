"""Decides, without starting a lab, which cluster a suite tests and which of the suite's tests can run on it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.definition import Suite, SuiteCheck
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.interfaces.base import CAPABILITIES, Cluster
from outlast._internal.lab.interfaces.consensus import HasSeparateDcs
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.results.report.suite_report import MemberReport, SkippedReport

NEEDS_OWN_CLUSTER: Final = "this test needs its own cluster settings, so it cannot run in an existing lab"
NOTHING_TO_RUN: Final = "has no test that can run"
_NAMES_SHOWN: Final = 3
_CAPABILITY_NAMES: Final = {"has-keys": "a key-value store such as etcd", "has-servers": "PostgreSQL servers"}


def subject(suite: Suite, cluster: Cluster) -> Cluster:
    """Return what the suite tests: the cluster, or its DCS. Raises UnavailableError for a DCS that is too small."""
    if suite.targets_dcs and isinstance(cluster, HasSeparateDcs):
        return cluster.dcs_cluster()
    return cluster


def planned_subject(suite: Suite, spec: ClusterSpec, request: RunRequest) -> Cluster:
    """Return the cluster or DCS that the suite would test, for checking its capabilities. No lab is started.

    Raises:
        UnavailableError: The cluster cannot be run, or its DCS is too small.
    """
    if request.lab is not None:
        return subject(suite, lookup.attach(request.lab, "load"))
    lifecycle.check_spec(spec)
    return subject(suite, unstarted(spec, CLIENT_HOST))


def require_runnable(check: SuiteCheck, suite: Suite, spec: ClusterSpec, request: RunRequest) -> None:
    """Raise UnavailableError, with the reason, if ``check`` cannot run on this cluster and must be skipped."""
    if check.settings and request.lab is not None:
        raise UnavailableError(NEEDS_OWN_CLUSTER)
    cluster = planned_subject(suite, spec, request)
    for need in check.needs:
        if not isinstance(cluster, CAPABILITIES[need]):
            what = _CAPABILITY_NAMES.get(need, need)
            raise UnavailableError(f"this test requires {what}, which {cluster.spec.system} does not support")
    if isinstance(cluster, ConfinesLoad) and not check.confined:
        raise UnavailableError("this test is not available on attached clusters")
    if check.require is not None:
        check.require(cluster.spec)


def nothing_to_run(suite: Suite, reports: Sequence[MemberReport], request: RunRequest) -> UnavailableError:
    """Return the error for a suite whose tests were all skipped. It lists each reason once."""
    tests_by_reason: dict[str, list[str]] = {}
    for report in reports:
        if isinstance(report, SkippedReport):
            tests_by_reason.setdefault(report.reason, []).append(report.drill)

    cluster = request.lab or request.system
    lines = [f"the suite {suite.name} {NOTHING_TO_RUN} " + (f"on {cluster}:" if cluster else "here:")]
    for reason, tests in tests_by_reason.items():
        names = ", ".join(tests[:_NAMES_SHOWN])
        if len(tests) > _NAMES_SHOWN:
            names += f" and {len(tests) - _NAMES_SHOWN} more"
        lines.append(f"  {names}: {reason}")

    if cluster:
        hint = f"omit {'--lab' if request.lab else '--system'} to run the suite on its own cluster"
    else:
        hint = "run `outlast doctor` to see what this machine lacks"
    return UnavailableError("\n".join(lines), hint=hint)
