"""Applies a check to every HAProxy, and to its alternatives under ``.if`` conditions that cannot be evaluated."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import wraps

from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyConfig
from outlast._internal.review.rule import Problem

HaproxyCheck = Callable[[HaproxyConfig, Deployment], Iterable[Problem]]


def in_each_outcome(check: HaproxyCheck) -> Callable[[Deployment], Iterator[Problem]]:
    """Wrap a check so that it runs on every HAProxy and ``.if`` outcome.

    An outcome is the configuration that results from one choice of branches for the ``.if`` conditions that Outlast
    cannot evaluate. A problem is marked as certain only if it is certain in every outcome.
    """

    @wraps(check)
    def find(deployment: Deployment) -> Iterator[Problem]:
        for haproxy in deployment.haproxy:
            outcomes = [
                {_identity(problem): problem for problem in check(outcome, deployment)}
                for outcome in (haproxy, *haproxy.alternatives)
            ]
            for identity, problem in {
                key: found for outcome in outcomes for key, found in outcome.items()
            }.items():
                is_in_all = all(identity in outcome and outcome[identity].is_certain for outcome in outcomes)
                yield replace(problem, is_certain=is_in_all and haproxy.has_all_alternatives)

    return find


def for_each_haproxy(check: HaproxyCheck) -> Callable[[Deployment], Iterator[Problem]]:
    """Like ``in_each_outcome``, but skip a configuration that has a syntax error.

    Further findings about such a configuration would mislead.
    """

    @wraps(check)
    def if_readable(haproxy: HaproxyConfig, deployment: Deployment) -> Iterable[Problem]:
        return () if haproxy.reading.rejected else check(haproxy, deployment)

    return in_each_outcome(if_readable)


def _identity(problem: Problem) -> tuple[object, ...]:
    return problem.at.file, problem.at.line, problem.at.key, *problem.words.items()
