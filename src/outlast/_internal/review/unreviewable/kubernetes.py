"""Finds Helm charts and Kubernetes manifests that deploy a cluster, and suggests a command to review or test each."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from outlast._internal.deployment.discovery.unreviewable import (
    SINGLE_SERVER,
    IsWorkable,
    NextStep,
    Unreviewable,
)
from outlast._internal.deployment.operators.cloudnative import CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.kinds import cluster_type_in, may_be_template
from outlast._internal.review.unreviewable.repository import (
    PATRONI,
    RepositoryFile,
    RepositoryFiles,
    manager_of,
)
from outlast._internal.review.unreviewable.steps import (
    REVIEW_INPUT,
    TRIALS_MAX,
    argument,
    attach_step,
    collect_step,
    print_command,
    translation_step,
)

_CLOUDNATIVE_CHART: Final = r"""^[ \t-]+chart:[ \t]*["']?cluster["']?[ \t]*$"""
_WORKLOAD: Final = re.compile(r"""^kind:[ \t]*["']?(StatefulSet|Deployment|Pod)\b""", re.MULTILINE)
_NAME: Final = r"""[ \t]*(?:&\S+[ \t]+)?["']?([a-z0-9][a-z0-9.-]*)["']?[ \t]*(?:#.*)?$"""
_SCOPE: Final = re.compile(rf"name:[ \t]*(?:PATRONI_)?SCOPE\s+value:{_NAME}", re.MULTILINE)
_LABEL: Final = re.compile(rf"^[ \t]+cluster-name:{_NAME}", re.MULTILINE)


def find_kubernetes(repository: RepositoryFiles, is_workable: IsWorkable | None) -> Iterator[Unreviewable]:
    """Yield the first few charts, files of values and manifests that deploy a PostgreSQL cluster."""
    in_charts: set[RepositoryFile] = set()
    charts: dict[RepositoryFile, list[RepositoryFile]] = {}
    for chart in repository.of("chart"):
        if chart not in in_charts:
            charts[chart] = [file for file in repository.below(chart.path.parent) if file.role != "document"]
            in_charts.update(charts[chart])
    ranked = sorted(charts, key=lambda chart: _rank_of_chart(charts[chart]))
    yield from islice(
        filter(None, (_chart(chart, charts[chart], is_workable) for chart in ranked)), TRIALS_MAX
    )
    outside = [file for file in repository.of("manifest", "values", "template") if file not in in_charts]
    outside = [file for file in outside if file.role != "template" or _operator_of(file)]
    relevant = [file for file in outside if file.mentions or re.search("(?i)postgres|cloudnative", file.text)]
    relevant.sort(key=lambda file: (not _operator_of(file), file.rank))
    for file in [file for file in relevant if _operator_of(file) or _has_values(file)][:TRIALS_MAX]:
        if found := _release(file, is_workable):
            yield found
    startup = repository.of("script", "dockerfile")
    for file in [file for file in relevant if file.mentions and _WORKLOAD.search(file.text)][:TRIALS_MAX]:
        yield from _workloads(file, [*relevant, *startup])


def _rank_of_chart(files: Sequence[RepositoryFile]) -> tuple[bool, int]:
    return not any(map(_operator_of, files)), -sum(file.replicates for file in files)


def _single_server(file: RepositoryFile) -> Unreviewable:
    summary, step = "a Helm chart with a single PostgreSQL server", collect_step("from a running cluster")
    return Unreviewable(SINGLE_SERVER, file.path, summary, step, holds_settings=False)


def _chart(
    chart: RepositoryFile, files: Sequence[RepositoryFile], is_workable: IsWorkable | None
) -> Unreviewable | None:
    directory = chart.path.parent
    if operator := next(filter(None, map(_operator_of, files)), None):
        command = f"helm template {argument(directory)} | {REVIEW_INPUT}"
        if chart.has(r"^dependencies:") and not (directory / "charts").is_dir():
            # Build the dependencies separately: helm template --dependency-update would print its progress
            # into the manifest.
            command = f"helm dependency build {argument(directory)} && {command}"
        rendering = NextStep("to review its output", command)
        return Unreviewable("helm", chart.path, f"a Helm chart for {operator.OPERATOR}", rendering)
    manager = manager_of(files)
    values = next((file for file in files if file.path == directory / "values.yaml"), None)
    if values and values.has("^postgresql:") and not any(file.replicates for file in files):
        return _single_server(chart)
    step = (
        translation_step(values.path, is_workable) if values and "postgres" in values.text.lower() else None
    )
    if not step and not manager:
        return None
    if not step and manager != PATRONI:
        command = print_command(manager, values.text if values else "", (file.text for file in files))
        purpose = (
            f"to review {manager}'s file once the chart is installed, with one of its pods in place of POD"
        )
        step = NextStep(purpose, f"kubectl exec POD -- {command} | {REVIEW_INPUT}")
    summary = f"a Helm chart for {manager or 'PostgreSQL'}"
    return Unreviewable("helm", chart.path, summary, step or _attach_step("", ""))


def _release(file: RepositoryFile, is_workable: IsWorkable | None) -> Unreviewable | None:
    """Describe an operator's resource, or a chart's values. Return None for the values of an unrelated chart."""
    if operator := _operator_of(file):
        summary = f"a cluster of {operator.OPERATOR}"
        if file.role == "template" or may_be_template(file.text):
            return Unreviewable("operator", file.path, f"a template of {summary}", live_step(operator))
        review = NextStep("to review it", f"outlast assess {argument(file.path)} --review-only")
        return Unreviewable(
            "operator", file.path, summary, translation_step(file.path, is_workable) or review
        )
    if file.has(_CLOUDNATIVE_CHART) and file.has("cloudnative-pg|cnpg"):
        summary = "a release of CloudNativePG's chart for a cluster"
        return Unreviewable("helm", file.path, summary, live_step(CloudNativeCluster))
    if file.has(r"^ *architecture: *standalone") and not file.replicates:
        return _single_server(file)
    step = translation_step(file.path, is_workable)
    manager = manager_of([file])
    if not step and not manager:
        return None
    summary = f"the values of a Helm chart for {manager or 'PostgreSQL'}"
    return Unreviewable(
        "helm", file.path, summary, step or _attach_step("", ""), holds_settings=bool(manager)
    )


def _workloads(file: RepositoryFile, others: Sequence[RepositoryFile]) -> Iterator[Unreviewable]:
    """Describe the first StatefulSet, Deployment or Pod in a file that runs a cluster manager, if there is one."""
    for document in _documents(file):
        kind, manager = (
            _WORKLOAD.search(document),
            manager_of([RepositoryFile(file.path.parent / "-", document)]),
        )
        if not kind or not manager or re.search(r"image:.*(etcd|haproxy|consul|operator)", document):
            continue
        name, namespace = _metadata(document, "name"), _metadata(document, "namespace")
        # Suggest ``outlast attach``, which connects to the running cluster, because a file would be incomplete.
        # Patroni's pods usually get many settings from environment variables, and keep others in the DCS.
        if manager == PATRONI:
            scope = _LABEL.search(document) or _SCOPE.search(document)
            step = _attach_step(namespace or "default", scope[1] if scope else name)
        else:
            command = print_command(manager, document, [document, *(other.text for other in others)])
            pod = shlex.join(
                [*(["-n", namespace] if namespace else []), f"{kind[1].lower()}/{name or 'NAME'}"]
            )
            purpose = f"to review {manager}'s file once the pods are running"
            step = NextStep(purpose, f"kubectl exec {pod} -- {command} | {REVIEW_INPUT}")
        yield Unreviewable("kubernetes", file.path, f"a Kubernetes {kind[1]} that runs {manager}", step)
        return


def live_step(operator: type[OperatedCluster]) -> NextStep:
    """Return the command to suggest to the user for reviewing an operator's running clusters."""
    command = f"kubectl get {operator.LIVE_RESOURCES} -A -o yaml | {REVIEW_INPUT}"
    return NextStep("to review the resources once they are applied", command)


def _attach_step(namespace: str, name: str) -> NextStep:
    purpose = "to test a copy of its settings once it is running"
    if missing := [word for word, known in (("NAMESPACE", namespace), ("CLUSTER", name)) if not known]:
        purpose += f", with your own {' and '.join(missing)}"
    return attach_step(f"k8s://{namespace or 'NAMESPACE'}/{name or 'CLUSTER'}", purpose)


def _has_values(file: RepositoryFile) -> bool:
    return file.role == "values" or file.has(r"^kind:[ \t]*(HelmRelease|Application)\b")


def _documents(file: RepositoryFile) -> list[str]:
    return re.split(r"(?m)^---.*$", file.text)


def _operator_of(file: RepositoryFile) -> type[OperatedCluster] | None:
    if file.role not in ("manifest", "template"):
        return None
    return next(filter(None, map(cluster_type_in, _documents(file))), None)


def _metadata(document: str, key: str) -> str:
    """Return a resource's name or namespace, or "" if the value is missing or is a template expression."""
    block = re.search(r"^metadata:.*\n(?P<indent>[ \t]+).*(?:\n[ \t#].*)*", document, re.MULTILINE)
    match = block and re.search(rf"^{block['indent']}{key}:{_NAME}", block[0], re.MULTILINE)
    return match[1] if match else ""
