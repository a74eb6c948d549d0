"""Records how a lab differs from the user's imported files, and describes these differences for reports."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal

from outlast._internal.base.documents import Documented, document_of
from outlast._internal.base.wording import plural

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

ACCEPT_OPTION: Final = "--accept-differences"
ACCEPT_ON: Final = "accept_differences=on"
ENTIRE_FILE: Final = "this configuration"
"""The value of ``LabDifference.yours`` when a difference does not concern a particular setting."""
LAB_GAP: Final = "lab_gap"
"""A key in a run's notes. The value names something that the user's files need and the lab lacked, such as a script."""
FAILING_ARCHIVER: Final = "archive_command keeps failing in the lab"
"""The value of ``LabDifference.yours`` if the user's ``archive_command`` fails in the lab.

This difference does not change the verdict, but every report shows it.
"""
MANAGER_STAYS_DOWN: Final = "the manager's unit does not restart it at once"
"""The value of ``LabDifference.yours`` if the user's service unit does not promptly restart the cluster manager.

If a cluster file lists this difference, an assessment leaves a killed Patroni down until the clients have recovered.
"""
SIMULATED_OPERATOR: Final = (
    "an operator acts within seconds, as Outlast did here. This cluster never fails over by itself"
)
"""The assumption that an assessment records if Outlast had to act as the operator of a cluster without failover.

The assumption counts as a decisive ``LabDifference``: the assessment cannot pass unless the user accepts the
differences.
"""
_PLACES_MAX: Final = 3

ReplacedPart = Literal["routing", "failover", "replication"]
"""A part of a cluster that a lab can replace with a stand-in.

``routing`` is how clients reach the primary, ``failover`` is how a standby is promoted, and ``replication`` is
what a commit waits for.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class LabDifference(Documented):
    """Something in the user's files that the lab replaces, drops, moves or adds.

    Attributes:
        line: The line number in ``file``. It is None if the file lacks a setting, or if the difference concerns
            the entire file.
        yours: The setting's name, or a summary of what the files specify. It never quotes a value that may be
            a secret.
        lab: What the lab does instead.
        decisive: Whether the difference can change which node is promoted, whether commits survive, whether a
            node rejoins, or how clients find the primary.
        replaces: The part of the user's cluster that the lab replaces with a stand-in, or None. A failure that the
            stand-in could have caused becomes ``unknown``, unless the user accepts the differences.
        is_guess: Whether the lab assumed something in the cluster's favour, and a run's result depended on that.
    """

    file: str
    line: int | None = None
    yours: str
    lab: str
    decisive: bool = True
    replaces: ReplacedPart | None = None
    is_guess: bool = False

    def to_document(self) -> dict[str, JSON]:
        """Return the JSON document, which has ``replaces`` and ``is_guess`` only if they are set."""
        document = document_of(self)
        if self.replaces is None:
            del document["replaces"]
        if not self.is_guess:
            del document["is_guess"]
        return document

    @property
    def place(self) -> str:
        """``file:line``, or the file alone."""
        return self.file if self.line is None else f"{self.file}:{self.line}"


def differences_in(cluster: Mapping[str, object]) -> tuple[LabDifference, ...]:
    """Return the differences in a stored cluster document."""
    stored = cluster.get("differences")
    return tuple(map(LabDifference.from_document, stored)) if isinstance(stored, list) else ()


def described(differences: Iterable[LabDifference], *, decisive: bool = True) -> list[str]:
    """Describe the differences that can change a run's result or, if ``decisive`` is false, the harmless ones.

    A difference that occurs at several locations gets one line, which lists the first few. So do decisive settings
    that the lab treats alike.
    """
    alike: dict[tuple[str, str], list[LabDifference]] = {}
    for difference in differences:
        if difference.decisive == decisive:
            is_folded = decisive and " " not in difference.yours  # a setting's name, not a sentence
            alike.setdefault(("" if is_folded else difference.yours, difference.lab), []).append(difference)
    return [_line(group) for group in alike.values()]


def _line(alike: Sequence[LabDifference]) -> str:
    places = list(dict.fromkeys(difference.place for difference in alike))
    at = ", ".join(places[:_PLACES_MAX]) + (", …" if places[_PLACES_MAX:] else "")
    names = dict.fromkeys(difference.yours for difference in alike)
    if len(names) > 1:  # Name a variable once, however many containers have it.
        names = dict.fromkeys(name.rpartition(".environment.")[2] for name in names)
    return f"{at}: {alike[0].lab}" if ENTIRE_FILE in names else f"{at}: {', '.join(names)}: {alike[0].lab}"


def decisive_summary(differences: Sequence[LabDifference]) -> str:
    """Return a clause that counts the differences that can change a run's result, or "" if there are none."""
    count = len(described(differences))
    return (
        f"the lab differs from your files in {plural(count, 'way')} that can change the result"
        if count
        else ""
    )
