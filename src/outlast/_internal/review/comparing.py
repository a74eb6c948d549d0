"""Comparisons that the rules of several programs share."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches

from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.review.rule import Problem


def differing(
    settings: Sequence[FileSetting], default: str = "", *, adopts: bool = False, is_certain: bool = True
) -> Iterator[Problem]:
    """Yield a problem for each setting that differs from the most common value.

    In the rule's message, the placeholder ``{other}`` becomes the name of a file that has the most common value.

    Args:
        adopts: Whether to offer a fix that sets the most common value, if a majority has it.
    """
    settings = list(filter(is_known, settings))
    values = [setting.text.strip("/") or default for setting in settings]
    if not values:
        return
    usual, count = Counter(values).most_common(1)[0]
    model = settings[values.index(usual)]
    may_adopt = adopts and model and count > len(values) / 2
    for setting, value in zip(settings, values, strict=True):
        if value != usual:
            fix = setting.set_to(model.value) if may_adopt else None
            yield Problem(setting, {"other": model.file}, fix, is_certain and model.is_certain)


def repeated(settings: Iterable[FileSetting]) -> Iterator[Problem]:
    """Yield a problem for each setting that has the same literal value as an earlier one.

    In the rule's message, the placeholder ``{other}`` becomes the earlier setting's file and line.
    """
    seen: dict[str, FileSetting] = {}
    for setting in filter(is_known, settings):
        is_literal = re.fullmatch(r"[\w.:-]+", setting.text)
        if is_literal and (first := seen.setdefault(setting.text, setting)) is not setting:
            yield Problem(setting, {"other": f"{first.file}:{first.line}"})


def closest(word: str, known: Iterable[str]) -> str:
    """Return the name in ``known`` that was probably meant by the misspelt ``word``, or ""."""
    return "".join(get_close_matches(word.lower().replace("-", "_"), list(known), n=1, cutoff=0.82))


def misspelt(settings: FileSettings, known: Sequence[str], *, is_certain: bool = True) -> Iterator[Problem]:
    """Yield a problem for each unknown key that looks like a misspelling of a known key, unless that key is set too.

    The two keys may differ by at most two letters. In the rule's message, the placeholder ``{right}`` becomes the
    known key.
    """
    names = {name.lower().replace("-", "_"): name for name in known}
    for key, setting in settings.entries.items():
        right = names.get(closest(key, names)) if key not in known else ""
        if not right or settings[right] or abs(len(key) - len(right)) > 1 or key[-1].isdigit():
            continue
        letters, wanted = Counter(key.lower()), Counter(right.lower())
        if (letters - wanted).total() + (wanted - letters).total() <= 2:
            yield Problem(setting, {"right": right}, setting.renamed(right), is_certain)
