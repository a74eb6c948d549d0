"""What the rules for manifests share: the form of a check, and that of an example."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from outlast.plugins._deployment.model.deployment import Deployment
from outlast.plugins._deployment.operators.cloudnative import CloudNativeCluster
from outlast.plugins._deployment.operators.cluster import OperatedCluster
from outlast.plugins._deployment.operators.resource import UnknownValueError, WrongTypeError
from outlast.plugins._deployment.review.catalog import all_checks
from outlast.plugins._deployment.review.rule import Problem, RuleExample

USUAL_WORDS: Final = CloudNativeCluster.ADVICE
"""The manual words a correction for this operator."""
MORE_INSTANCES: Final = {"more": "Run three instances"}


@dataclass(frozen=True, slots=True)
class ManifestCheck:
    """Makes a function about an operator's cluster a check. It ends at the first value that it cannot know."""

    find: Callable[[OperatedCluster], Iterable[Problem]]

    def __call__(self, deployment: Deployment) -> Iterator[Problem]:
        """Yield the problems, with the operator's advice among their words."""
        if cluster := deployment.operated:
            with suppress(UnknownValueError, WrongTypeError):  # the rules in reading.py report these
                for problem in self.find(cluster):
                    words = {**cluster.ADVICE, **problem.words}
                    is_certain = problem.is_certain and not cluster.values.is_fragment
                    yield replace(problem, words=words, is_certain=is_certain)


def more_instances(cluster: OperatedCluster) -> dict[str, str]:
    """Return the words for how a cluster gets three servers."""
    if limit := cluster.low_instance_limit:
        return {"more": f"Raise the operator's {limit.path[-1]}, so that it can run three instances"}
    return MORE_INSTANCES


def obstacles(cluster: OperatedCluster) -> Iterator[UnknownValueError | WrongTypeError]:
    """Yield the value at which each check ends early, if it does."""
    for check in all_checks():
        if isinstance(check.find, ManifestCheck):
            try:
                list(check.find.find(cluster))
            except (UnknownValueError, WrongTypeError) as obstacle:
                yield obstacle


def manifest_example(bad: str, good: str, *, cluster: str = "cloudnative", replaces: str = "") -> RuleExample:
    """Return an example in the manifest of a sound cluster. New lines go at the end of its spec."""
    return RuleExample(cluster=cluster, files="cluster.yaml", bad=bad, good=good, replaces=replaces)
