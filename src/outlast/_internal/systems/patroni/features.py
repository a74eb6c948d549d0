"""Features that only some versions of Patroni have. Other versions silently ignore their settings.

Source: Patroni's release notes and source code.
"""

from __future__ import annotations

import functools
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.builds import own_program
from outlast._internal.lab.interfaces.programs import ANSWER_TIMEOUT_S, self_description
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.settings import member_tags


@dataclass(frozen=True, slots=True)
class PatroniFeature:
    """A Patroni feature and the first release that has it.

    Attributes:
        marker: A string that occurs in Patroni's source code only if the build has the feature. It reveals a build
            of the main branch from before that release, which has the previous release's number.
    """

    what: str
    since: str
    marker: str = ""


UNIQUE_NAMES: Final = PatroniFeature("detection of duplicate node names", "3.0.4")
FAILOVER_PRIORITY: Final = PatroniFeature("failover priorities", "3.2")
PHYSICAL_SLOT_COPIES: Final = PatroniFeature("copying physical slots to standbys", "3.2")
NOSTREAM: Final = PatroniFeature("the nostream tag", "3.3")
PRIMARY_ROLE: Final = PatroniFeature('the role name "primary" in callbacks', "4.0")
QUORUM: Final = PatroniFeature("quorum commit", "4.0")
CITUS_SECONDARIES: Final = PatroniFeature("registering standbys with Citus", "4.0")
SYNC_PRIORITY: Final = PatroniFeature("the sync_priority tag", "4.1")
FAILOVER_SLOTS: Final = PatroniFeature("failover slots", "4.1")
RACE_BACKOFF: Final = PatroniFeature("primary_race_backoff", "5.0", "primary_race_backoff")
STRICT_KEEPS_NAMES: Final = PatroniFeature(
    "retaining the last synchronous standby's name in strict mode",
    "5.0",
    "__patroni_strict_sync_replica_placeholder__",
)
STALE_SLOTS_DROPPED: Final = PatroniFeature(
    "dropping a former primary's failover slots", "5.0", "failover=true and synced=false"
)
QUORUM_CATCHES_UP: Final = PatroniFeature("waiting for a standby before the quorum shrinks to it", "5.0")


def require(spec: ClusterSpec, *features: PatroniFeature) -> None:
    """Raise UnavailableError unless the cluster's Patroni has these features.

    If the user supplied a Patroni executable, it is run once with ``--version``.
    """
    for feature in features:
        program = own_program(spec, "patroni")
        release = _release(program)
        if _numbers(release) >= _numbers(feature.since):
            continue
        if not feature.marker or not any(feature.marker in text for text in _sources(program)):
            raise UnavailableError(
                f"Patroni {release} does not support {feature.what}, which requires version {feature.since} or later"
            )


def features_used(spec: ClusterSpec) -> list[PatroniFeature]:
    """Return the features that a cluster's settings require."""
    used = {
        FAILOVER_PRIORITY: any("failover_priority" in member_tags(node) for node in spec.nodes),
        NOSTREAM: any(node.tags.get("nostream") for node in spec.nodes),
        QUORUM: spec.sync == "quorum",
        SYNC_PRIORITY: any("sync_priority" in node.tags for node in spec.nodes),
        RACE_BACKOFF: bool(PATRONI.of(spec).get("primary_race_backoff")),
    }
    return [feature for feature, is_used in used.items() if is_used]


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)]


@functools.cache
def _release(program: Path | None) -> str:
    """Return the version of a Patroni program. None selects the Patroni that is installed with Outlast."""
    if program is None:
        return version("patroni")
    printed = self_description(str(program), "--version")
    if (number := re.search(r"^patroni (\d+(\.\d+)+)", printed, re.MULTILINE)) is None:
        raise UnavailableError(f"{program} --version did not print a Patroni version")
    return number[1]


@functools.cache
def package_folder(program: Path | None) -> Path | None:
    """Return the package directory of a Patroni program. None selects the Patroni that is installed with Outlast.

    Returns None if the python3 next to the program is missing or cannot import Patroni.
    """
    if program is None:
        module = find_spec("patroni")
        origin = module.origin if module else None
    else:
        argv = [str(program.resolve().with_name("python3")), "-Ic", "import patroni; print(patroni.__file__)"]
        try:
            origin = subprocess.check_output(argv, text=True, timeout=scaled(ANSWER_TIMEOUT_S)).strip()
        except OSError, subprocess.SubprocessError:
            return None
    return Path(origin).parent if origin else None


def _sources(program: Path | None) -> Iterator[str]:
    """Yield the source text of each Python module in a Patroni program's package."""
    folder = package_folder(program)
    if not folder:
        return
    for path in folder.rglob("*.py"):
        yield path.read_text(errors="replace")
