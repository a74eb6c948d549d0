"""Helpers for the review rules on Kubernetes manifests: a decorator for checks, and a builder of examples."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.deployment.formats.unknown import UnknownValueError, skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.operators.cloudnative import CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.resource import WrongTypeError
from outlast._internal.review.catalog import all_checks
from outlast._internal.review.rule import Problem, RuleExample

USUAL_WORDS: Final = CloudNativeCluster.ADVICE
"""The default values for the placeholders in a rule's correction, such as ``{spread}``.

The manual shows the corrections with these values, which are the advice for CloudNativePG.
"""
MORE_INSTANCES: Final = {"more": "Run three instances"}


@dataclass(frozen=True, slots=True)
class ManifestCheck:
    """A decorator that turns a function of an ``OperatedCluster`` into a review check.

    The check stops at the first manifest value that is unknown or has the wrong type.
    """

    find: Callable[[OperatedCluster], Iterable[Problem]]

    def __call__(self, deployment: Deployment) -> Iterator[Problem]:
        """Yield the check's problems. The operator's advice supplies default values for their message placeholders."""
        if cluster := deployment.operated:
            with skipping_unknown, suppress(WrongTypeError):  # the rules in reading.py report these
                for problem in self.find(cluster):
                    words = {**cluster.ADVICE, **problem.words}
                    is_certain = problem.is_certain and not cluster.values.is_fragment
                    yield replace(problem, words=words, is_certain=is_certain)


def more_instances(cluster: OperatedCluster) -> dict[str, str]:
    """Return the text for the ``{more}`` placeholder in a rule's correction: how to get to three instances."""
    if limit := cluster.low_instance_limit:
        return {"more": f"Raise the operator's {limit.path[-1]}, so that it can run three instances"}
    return MORE_INSTANCES


def obstacles(cluster: OperatedCluster) -> Iterator[UnknownValueError | WrongTypeError]:
    """Yield the error of each manifest check that stops early at an unknown or wrongly typed value."""
    for check in all_checks():
        if isinstance(check.find, ManifestCheck):
            try:
                list(check.find.find(cluster))
            except (UnknownValueError, WrongTypeError) as obstacle:
                yield obstacle


def manifest_example(bad: str, good: str, *, cluster: str = "cloudnative", replaces: str = "") -> RuleExample:
    """Return a rule example that is based on a correct manifest. New lines are appended to the manifest's spec."""
    return RuleExample(cluster=cluster, files="cluster.yaml", bad=bad, good=good, replaces=replaces)
