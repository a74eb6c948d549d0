"""Builds the grid of settings for a campaign, which repeats a drill with different settings and compares them.

Each combination of values is a cell of the grid. A campaign runs every cell, or a sample of the cells.
"""

from __future__ import annotations

import itertools
import math
import random
import re
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config import split_overrides
from outlast._internal.base.errors import ConfigError

CELLS_MAX: Final = 100
_VALUE: Final = re.compile(r"(?:\[[^\]]*\]|\{[^}]*\}|\"[^\"]*\"|'[^']*'|[^,])+")
_RANGE: Final = re.compile(r"(\d{1,9})\.\.(\d{1,9})")

Settings = tuple[str, ...]
"""A set of settings, each as a ``key=value`` string."""


def grid(
    sets: Sequence[str], axes: Mapping[str, Sequence[str]] | None = None, draw: int | None = None
) -> tuple[Settings, tuple[Settings, ...]]:
    """Return the settings that all runs share, and each combination (grid cell) of the settings that vary.

    Args:
        sets: Settings of the form ``key=value``, ``key=a,b`` or ``key=20..60``. Commas inside brackets or
            quotes are part of a value.
        axes: Further dimensions of the grid, each with its values.
        draw: The number of cells to sample. The same arguments give the same sample, so that a campaign can
            be resumed.

    Raises:
        ConfigError: A key is unknown, a range is empty, or there are too many cells.
    """
    split_overrides(sets)
    fixed = []
    varied: dict[str, Sequence[object]] = {
        key: names for key, names in (axes or {}).items() if len(names) > 1
    }
    for text in sets:
        key, _equals, value = text.partition("=")
        if ends := _RANGE.fullmatch(value):
            varied[key] = range(int(ends[1]), int(ends[2]) + 1)
            if not varied[key]:
                raise ConfigError(f"{text} is an empty range", key="--set", hint="put the lower bound first")
        elif len(values := _VALUE.findall(value)) > 1:
            varied[key] = list(dict.fromkeys(map(str.strip, values)))
        else:
            fixed.append(text)
    sizes = [len(values) for values in varied.values()]
    if draw is not None and draw < math.prod(sizes):
        points = _sample(sizes, draw)
    elif (count := math.prod(sizes)) > CELLS_MAX:
        hint = "specify fewer values, or sample them with 'outlast campaign --draw N'"
        raise ConfigError(
            f"too many combinations: {count} (the maximum is {CELLS_MAX})", key="--set", hint=hint
        )
    else:
        points = list(itertools.product(*map(range, sizes)))
    return tuple(fixed), tuple(
        tuple(f"{key}={varied[key][index]}" for key, index in zip(varied, point, strict=True))
        for point in points
    )


def _sample(sizes: Sequence[int], count: int) -> list[tuple[int, ...]]:
    """Return ``count`` distinct points of a larger grid, sorted, and spread evenly along every axis.

    Source: McKay, Beckman and Conover, Technometrics 21 (1979), Latin hypercube sampling.
    """
    rng = random.Random(0)
    columns = [
        [(2 * stratum + 1) * size // (2 * count) for stratum in rng.sample(range(count), count)]
        for size in sizes
    ]
    points = set(zip(*columns, strict=True))
    while len(points) < count:  # axes with few values can give the same point twice
        points.add(tuple(map(rng.randrange, sizes)))
    return sorted(points)
