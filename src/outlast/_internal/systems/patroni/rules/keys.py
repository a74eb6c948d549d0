"""Rules for keys that Patroni ignores because they are unknown, misspelt or in the wrong section.

The valid keys are listed in keys.yaml. Patroni's own validator is unsuitable: it opens sockets, accepts
unknown keys and lacks many valid keys.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.yaml import read_yaml
from outlast._internal.deployment.formats.yaml_editing import with_key_moved
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.parameter_types import parameter_types
from outlast._internal.deployment.model.patroni_dynamic import (
    SHARED_PARAMETERS,
)
from outlast._internal.review.comparing import closest
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    MISSPELT_KEY,
)
from outlast._internal.systems.patroni.rules.examples import (
    dynamic_example,
)

_RISKY_TO_MOVE: Final = {
    "standby_cluster": "if the whole cluster is to be a read-only copy of another",
    "namespace": "before the cluster's first start, because it changes where the nodes look for their leader",
}
"""When it is safe to move a key that would stop or split a running cluster. These keys get no automatic fix."""
_DYNAMIC: Final = "bootstrap.dcs"
_HAVE_METHODS: Final = ("bootstrap", "postgresql", f"{_DYNAMIC}.postgresql")
"""The sections that may also hold user-defined methods for bootstrapping or cloning a node."""
_STORES: Final = ("consul", "etcd", "etcd3", "raft", "zookeeper")
_UNMISTAKABLE: Final = ("", "bootstrap", "tags")
"""The sections of patroni.yml whose key names clearly point to that section; "" is the top level of the file.

Such a section can be suggested as the right location of a misplaced key even if the file lacks the section.
"""


@dataclass(frozen=True, slots=True)
class _StrayKey:
    """A key that Patroni ignores because it is unknown, misspelt or in the wrong section.

    Attributes:
        at: The stray key and its location.
        targets: The settings that the user may have meant, all equally likely.
        right: The correct spelling if the key is misspelt, and otherwise "".
        is_vital: Whether ignoring the key matters: startup or failover needs the intended setting, and it is not
            set elsewhere.
    """

    at: FileSetting
    targets: Sequence[FileSetting] = ()
    right: str = ""
    is_vital: bool = False


@cache
def _table() -> Mapping[str, Any]:
    path = Path(__file__).with_name("keys.yaml")
    return read_yaml(Source(path.name, path.read_text(encoding="utf-8")), "keys").data


@cache
def sections() -> dict[str, set[str]]:
    """Return the keys that Patroni reads in each section."""
    known = {name: set(keys.split()) for name, keys in _table()["sections"].items()}
    known["postgresql"] |= known[f"{_DYNAMIC}.postgresql"] - {"use_slots"}
    parameters = set(parameter_types()) - known["postgresql.recovery_conf"]
    known[f"{_DYNAMIC}.postgresql.parameters"] = parameters
    known["postgresql.parameters"] = parameters - set(SHARED_PARAMETERS)
    return known


def _stray_keys(deployment: Deployment) -> Iterator[_StrayKey]:
    cluster = deployment.patroni
    has_hba_file = any(node.files.hba for node in cluster.nodes) or bool(deployment.configured("pg_hba"))
    for local in cluster.configs:
        for stray in _strays_in(local.stated, "", has_hba_file=has_hba_file):
            is_replaced = cluster.live and any(target.key.startswith(_DYNAMIC) for target in stray.targets)
            yield replace(stray, is_vital=False) if is_replaced else stray
    if cluster.live:
        yield from _strays_in(cluster.live.stated, f"{_DYNAMIC}.", has_hba_file=has_hba_file)


def _strays_in(settings: FileSettings, prefix: str, *, has_hba_file: bool) -> Iterator[_StrayKey]:
    """Yield the keys in one file that Patroni ignores.

    Args:
        prefix: The section of patroni.yml to which the whole file corresponds, with a trailing dot. It is ""
            for patroni.yml itself.
    """
    methods = " ".join(
        at.text for name, at in settings.entries.items() if name.endswith(("method", "methods"))
    )
    for name, at in settings.entries.items():
        section, _, key = (prefix + name).rpartition(".")
        known = sections().get(section)
        if known is None or key in known or not at or not re.fullmatch(r"[A-Za-z][\w-]*", key):
            continue
        if section in _HAVE_METHODS and (settings[f"{name}.command"] or key in methods):
            continue
        homes, right = _meant(settings, section, key, prefix)
        if homes:
            names = [f"{home}.{right}".lstrip(".").removeprefix(prefix) for home in homes]
            targets = [settings[target] for target in names]
            is_required = set(names) <= set(_table()["required"].split())
            is_needed = is_required or _is_vital(settings, name, right, has_hba_file=has_hba_file)
            is_missing = all(not target and target.is_certain for target in targets)
            yield _StrayKey(at, targets, right if homes == [section] else "", is_needed and is_missing)
        elif section != "tags":  # an unknown tag is a valid user-defined tag
            yield _StrayKey(at)


def _meant(settings: FileSettings, section: str, key: str, prefix: str) -> tuple[list[str], str]:
    """Guess what an unknown key means. Return the likeliest sections, if any, and the correct key name."""
    homes = [name for name, keys in sections().items() if key in keys and f"{name}.".startswith(prefix)]
    right = closest(key, sections()[section])
    is_own_tag = section == "tags" and key.startswith(f"{right}_")
    if right and not is_own_tag and (not homes or key in ("host", "user")):
        return [section], right
    if section == "tags" and "_" not in key:
        return [], key
    homes = [home for home in homes if _top(home) in _UNMISTAKABLE or _top(home) in settings.entries]
    if section and any(key in sections()[store] for store in _STORES):
        # A key such as port or password means something else in each top-level section.
        homes = [home for home in homes if _top(home) == _top(section)]
    nearest = min((_distance(section, home) for home in homes), default=None)
    return [home for home in homes if _distance(section, home) == nearest], key


def _top(section: str) -> str:
    return section.partition(".")[0]


def _distance(section: str, home: str) -> tuple[int, int]:
    """Return how many levels a key must move out of its section, and then how many into another."""
    start, end = (name.split(".") if name else [] for name in (section, home))
    while start and end and start[0] == end[0]:
        start, end = start[1:], end[1:]
    return len(start), len(end)


def _is_vital(settings: FileSettings, name: str, right: str, *, has_hba_file: bool) -> bool:
    stated = {"pg_hba"} if has_hba_file else set()
    for section, _, key in (other.rpartition(".") for other in settings.entries):
        if key in sections().get(section, ()):
            stated.add(key)
    inside = {inner.rpartition(".")[2]: at for inner, at in settings.below(name).entries.items()}
    patterns = _table()["vital"]
    return any(
        re.fullmatch(patterns[key], at.word)
        for key, at in ({right: settings[name]} | inside).items()
        if key in patterns and key not in stated
    )


@ReviewRule(
    name="patroni-unknown-key",
    title="Patroni does not know a key",
    severity="warning",
    summary="{key} is not a known setting",
    consequence="Patroni ignores settings that neither it nor PostgreSQL knows.",
    correction="Correct or remove it.",
    rollout="",
    source="Patroni's validator.py and config.py; postgresql/validator.py, transform_postgresql_parameter_value",
    example=dynamic_example("    leader_lease: 30", "    ttl: 30"),
)
def check_unknown_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report an unknown key for which no intended setting can be guessed."""
    return (Problem(stray.at) for stray in _stray_keys(deployment) if not stray.targets)


@MISSPELT_KEY
def check_misspelt_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report an unknown key that resembles a valid key of the same section."""
    for stray in _stray_keys(deployment):
        if stray.right:
            yield Problem(stray.at, {"right": stray.right}, stray.at.renamed(stray.right), stray.is_vital)


@ReviewRule(
    name="patroni-misplaced-key",
    title="A key is in the wrong section",
    severity="error",
    summary="{wrong} is in the wrong section or wrongly indented",
    consequence="Patroni ignores it there.",
    correction="Move it to {place}.",
    source="Patroni's config.py, _safe_copy_dynamic_configuration and _build_effective_configuration",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad='    postgresql:\n      parameters:\n        fsync: "on"\n    use_pg_rewind: true',
        good='    postgresql:\n      parameters:\n        fsync: "on"\n      use_pg_rewind: true',
    ),
)
def check_misplaced_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report a key that belongs in another section, unless Patroni already uses the same value for that setting."""
    defaults = {**SHARED_PARAMETERS, **_table()["defaults"]}
    for stray in _stray_keys(deployment):
        if not stray.targets or stray.right or any(target.kind == "environment" for target in stray.targets):
            continue
        at, target = stray.at, stray.targets[0]
        if len(stray.targets) > 1:
            words = {"wrong": at.key, "place": "the section that it is meant for"}
            yield Problem(at, words, is_certain=stray.is_vital)
        elif (condition := _RISKY_TO_MOVE.get(str(target.path[-1]))) and not target.value:
            place = f"{target.key} {condition}. Otherwise, delete it"
            yield Problem(at, {"wrong": at.key, "place": place}, is_certain=stray.is_vital)
        elif at.word != (target.word or str(defaults.get(str(target.path[-1])))):
            fix = partial(
                with_key_moved, line=at.line or 1, key=str(at.path[-1]), path=target.path, value=at.value
            )
            # Report the problem under the path where the key belongs, because the steps for applying the fix to a
            # running cluster are chosen by path.
            yield Problem(
                replace(at, path=target.path), {"wrong": at.key, "place": target.key}, fix, stray.is_vital
            )
