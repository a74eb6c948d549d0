"""Chooses the timeout settings that ``outlast tune`` measures, from the downtime that each is predicted to give."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.registry import SYSTEMS, system
from outlast._internal.lab.interfaces.tuning import Knob
from outlast._internal.lab.interfaces.tuning import Timing as Timing


def knob_of(spec: ClusterSpec) -> Knob:
    """Return the tunable timeout of a cluster's manager. Raises UnavailableError if there is none."""
    knob = system(spec.system).knob
    if knob is None:
        names = sorted(name for name, other in SYSTEMS.items() if other.knob)
        raise UnavailableError(
            f"{spec.system} has no cluster manager to tune", hint=f"choose from: {', '.join(names)}"
        )
    return knob


def timings_within(
    rto_s: float, cluster: Callable[[Sequence[str]], ClusterSpec], fixed: Sequence[str] = ()
) -> list[Timing]:
    """Return the shortest valid set of timeouts, and the longest set whose predicted downtime fits ``rto_s``.

    Only the shortest set is returned if no longer one fits.

    Args:
        cluster: Returns the cluster's spec with the given timeout settings applied.
        fixed: The user's NAME=VALUE settings, which must not be varied. Each system has one main timeout
            that tuning varies. If the user has fixed that timeout, the result holds only the user's setting.

    Raises:
        UnavailableError: The system has no manager to tune.
    """
    spec, own = cluster(()), {text.partition("=")[0]: text for text in fixed}
    knob = knob_of(spec)
    if (deciding := knob.timing(spec, knob.steps[0])[0].partition("=")[0]) in own:
        return [(own[deciding],)]
    timings = [
        tuple(own.get(text.partition("=")[0], text) for text in knob.timing(spec, step))
        for step in knob.steps
    ]
    legal = bisect_right(timings[:-1], False, key=lambda timing: not knob.illegal(cluster(timing)))
    fitting = bisect_right(timings, rto_s, key=lambda timing: knob.model(cluster(timing)).outage_s)
    return [timings[place] for place in sorted({legal, max(legal, fitting - 1)})]
