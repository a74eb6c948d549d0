"""Runs a check on each node, server or instance by itself, so that an unknown value hides nothing about the others."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypeVar

from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem

_Subject = TypeVar("_Subject")
_Check = Callable[[_Subject], Iterable[Problem]]


def for_each(
    subjects: Callable[[Deployment], Iterable[_Subject]],
) -> Callable[[_Check[_Subject]], _Check[Deployment]]:
    """Return a decorator that turns a check of one subject into a check of a deployment."""

    def decorate(check: _Check[_Subject]) -> _Check[Deployment]:
        def check_all(deployment: Deployment) -> Iterator[Problem]:
            for subject in subjects(deployment):
                with skipping_unknown:
                    yield from check(subject)

        return check_all

    return decorate


def known_to(test: Callable[[_Subject], object], subjects: Iterable[_Subject]) -> list[_Subject]:
    """Return the subjects that pass a test, without those for which it needs an unknown value."""
    passed = []
    for subject in subjects:
        with skipping_unknown:
            if test(subject):
                passed.append(subject)
    return passed


each_server: Final = for_each(lambda deployment: deployment.parameter_sets)
each_server_and_monitor: Final = for_each(lambda deployment: deployment.all_parameter_sets)
each_node: Final = for_each(lambda deployment: deployment.nodes)
each_patroni: Final = for_each(lambda deployment: deployment.patroni.nodes)
each_dynamic: Final = for_each(lambda deployment: deployment.patroni.reviewed_dynamics)
each_repmgr: Final = for_each(lambda deployment: deployment.repmgr_nodes)
each_pgpool: Final = for_each(lambda deployment: deployment.pgpools)
