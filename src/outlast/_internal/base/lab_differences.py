"""Records how a lab differs from the user's imported files, and describes these differences for reports."""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePath
from typing import TYPE_CHECKING, Final, Literal

from outlast._internal.base.documents import Documented, document_of
from outlast._internal.base.wording import plural

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

ACCEPT_OPTION: Final = "--accept-differences"
ACCEPT_ON: Final = "accept_differences=on"
ACCEPTED_KEY: Final = "accepted_differences"
"""The cluster's setting that holds the names of the accepted differences."""
NAME_PREFIX: Final = "lab-"
"""The start of each difference's name. No failure or duty has such a name."""
ENTIRE_FILE: Final = "this configuration"
"""The value of ``LabDifference.yours`` when a difference does not concern a particular setting."""
MISSING: Final = " is missing"
"""The end of ``LabDifference.yours`` after the name of a program or a file that the lab lacks."""
NOT_GIVEN: Final = " is not among the given files"
"""The same for a file that a container mounts or copies. ``LabDifference.lab`` may have its path in the container."""
STOOD_IN: Final = "the start needs it, so the lab's stand-in only logs its calls and succeeds"
"""The value of ``LabDifference.lab`` for a missing program that a start has asked for. Later labs supply it at once."""
NO_FIREWALL: Final = "the lab has no firewall; check the rules' ports, sources, zones and order"
EMPTY_DATA: Final = "the lab starts with an empty data directory"
OWN_CERTIFICATE: Final = "the lab supplies a certificate, without which PostgreSQL does not start"
STAND_IN_REPOSITORY: Final = "the lab uses a shared directory, so it tests no credentials and no access"
"""The value of ``LabDifference.lab`` for a repository of pgBackRest that is outside the lab."""
OWN_SSH: Final = "the lab's ssh server admits every login, without a key"
"""The value of ``LabDifference.lab`` if WAL is stored or fetched with ssh."""
SSH_ASSUMPTION: Final = (
    "your ssh keys and the ssh server's settings admit the logins of archiving and backups"
)
LENIENT: Final = (NO_FIREWALL, EMPTY_DATA, OWN_CERTIFICATE)
"""The values of ``LabDifference.lab`` that can hide a failed start, but cannot cause one."""
NO_HOST: Final = "no host is "
"""The start of ``LabDifference.yours`` before the name or address of an absent host."""
IF_NEEDED: Final = ", and a run that needs it cannot pass"
"""Part of ``LabDifference.lab`` for a gap that is harmless until a run meets it."""
IF_USED: Final = ", and a run that uses it cannot pass"
"""The same for a directory that the lab supplies."""
LAB_GAP: Final = "lab_gap"
"""A key in a run's notes. The value names something that the user's files need and the lab lacked, such as a script.

If the gaps that the run met lie only on some paths, the value maps each such ``FailurePath`` to its gap.
"""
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

The assumption counts as a decisive ``LabDifference``: the assessment cannot pass unless the user accepts it.
"""
OPERATOR_NAME: Final = f"{NAME_PREFIX}simulated-operator"
"""The name by which the user accepts ``SIMULATED_OPERATOR``."""
COPY_NETWORK: Final = "the network"
"""The value of ``LabDifference.yours`` for how a scratch copy is isolated, which is known once the copy has started."""
SKIPPED_JOB: Final = "this file starts something"
"""The value of ``LabDifference.yours`` for a crontab, a timer or a similar file."""
NO_FIRST_BOOT: Final = "there is no first-boot.sh"
SHARED_USER_ID: Final = "all users of a host share one id"
_SHOWN_AS: Final = {
    SKIPPED_JOB: "this file starts a job",
    NO_FIRST_BOOT: "your files have no script for the first set-up (etc/first-boot.sh)",
    SHARED_USER_ID: "all accounts of a lab's host share one UID",
}
"""Plainer words for some values of ``LabDifference.yours``, which cannot change because ``--accept`` goes by them."""
_NAME_LENGTH_MAX: Final = 48
_IN_ROLE: Final = re.compile(r"(?:^|/)roles/((?:(?!roles/)[^/]+/)+[^/]+\.ya?ml)$")
_NAMES_MAX: Final = 4
_PLACES_MAX: Final = 3

ReplacedPart = Literal["routing", "failover", "replication"]
"""A part of a cluster that a lab can replace with a stand-in.

``routing`` is how clients reach the primary, ``failover`` is how a standby is promoted, and ``replication`` is
what a commit waits for.
"""

FailurePath = Literal["routing", "failover", "fencing", "rejoin"]
"""Where a cluster can fail: between the clients and a primary, in promoting a standby, in stopping the old primary,
or in bringing a node back.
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
            If the difference is not decisive, the run can pass, and its results name the assumption.
        duty: The duty that the difference decides by itself, or "". It is untested until the user accepts the
            difference.
        about: The file or the program that it concerns, if ``yours`` could be said of unrelated ones too. It is the
            same for all hosts' copies, and does not depend on the working directory.
    """

    file: str
    line: int | None = None
    yours: str
    lab: str
    decisive: bool = True
    replaces: ReplacedPart | None = None
    is_guess: bool = False
    duty: str = ""
    about: str = ""

    def to_document(self) -> dict[str, JSON]:
        """Return the JSON document of a report."""
        return {"name": self.name, **self.to_setting()}

    def to_setting(self) -> dict[str, JSON]:
        """Return the entry of a cluster file, which has the last four fields only if they are set."""
        optional = ("replaces", "is_guess", "duty", "about")
        return {key: value for key, value in document_of(self).items() if value or key not in optional}

    @property
    def name(self) -> str:
        """The name that ``--accept`` takes. It says what differs and not where, so all hosts' copies share it."""
        about = self.about or self._role_file
        if not about:
            return self.group_name
        # The checksum tells apart the paths that have the same words, such as a/b.conf and a-b.conf.
        return _with_checksum(f"{about} {self._predicate or self.yours}")

    @property
    def group_name(self) -> str:
        """The name without ``about``. Release 0.9.0 printed it, so it accepts every difference that has it."""
        if self._predicate:
            return name_of(f"{PurePath(self.file).name} {self._predicate}")
        return name_of(self.lab if self.yours == ENTIRE_FILE else self.yours)

    def is_among(self, accepted: Collection[str]) -> bool:
        """Return whether one of the names accepts this difference."""
        return self.name in accepted or self.group_name in accepted

    @property
    def _predicate(self) -> str:
        """What follows "this file", "this line" or "this task" in ``yours``, or ""."""
        is_of_file = self.yours.startswith("this ") and self.yours != ENTIRE_FILE
        return self.yours.split(" ", 2)[-1] if is_of_file else ""

    @property
    def _role_file(self) -> str:
        """The file's path from its Ansible role on, if the name has the file's. Each role has a main.yml."""
        in_role = _IN_ROLE.search(self.file)
        return in_role[1] if in_role and self._predicate else ""

    @property
    def place(self) -> str:
        """``file:line``, or the file alone."""
        return self.file if self.line is None else f"{self.file}:{self.line}"


def name_of(subject: str) -> str:
    """Return the name of a difference about a subject, such as a setting or a file's path."""
    words = _hyphenated(subject)
    if len(words) > _NAME_LENGTH_MAX or not subject.isascii():
        words = f"{words[:_NAME_LENGTH_MAX].rpartition('-')[0]}-{zlib.crc32(subject.encode()):08x}"
    return NAME_PREFIX + words


def _with_checksum(subject: str) -> str:
    words = f"{_hyphenated(subject)}-"[:_NAME_LENGTH_MAX].rpartition("-")[0]
    return f"{NAME_PREFIX}{words}-{zlib.crc32(subject.encode(errors='surrogateescape')):08x}"


def _hyphenated(subject: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", subject.lower()).strip("-")


def note_group_names(accepted: Collection[str], differences: Iterable[LabDifference]) -> Iterator[str]:
    """Yield a note for each accepted name of a group. It lists the files that the name covers, and their own names."""
    groups: dict[str, list[LabDifference]] = {}
    for difference in differences:
        is_covered = difference.group_name in accepted and difference.name not in accepted
        if is_covered and (difference.decisive or difference.duty):
            groups.setdefault(difference.group_name, []).append(difference)
    for name, covered in groups.items():
        files = ", ".join(dict.fromkeys(difference.file for difference in covered))
        own_names = ",".join(dict.fromkeys(difference.name for difference in covered))
        yield (
            f"--accept {name} covers {files}, and any such file that is added later. "
            f"To accept no more than that, replace it with {own_names}"
        )


def differences_in(cluster: Mapping[str, object]) -> tuple[LabDifference, ...]:
    """Return the differences in a stored cluster document."""
    stored = cluster.get("differences")
    return tuple(map(LabDifference.from_document, stored)) if isinstance(stored, list) else ()


def with_stand_ins(
    differences: Iterable[LabDifference], seen: Iterable[LabDifference]
) -> tuple[LabDifference, ...]:
    """Add the stand-ins among `seen`. Each replaces the difference which says that its program fails."""
    stand_ins = [difference for difference in seen if difference.lab == STOOD_IN]
    subjects = {difference.yours for difference in stand_ins}
    kept = [own for own in differences if own.yours not in subjects or own.lab == STOOD_IN]
    return tuple(dict.fromkeys((*stand_ins, *kept)))


def is_difference_name(name: str) -> bool:
    return name.startswith(NAME_PREFIX)


def unaccepted(differences: Iterable[LabDifference], accepted: Collection[str]) -> list[LabDifference]:
    """Return the decisive differences whose names are not among `accepted`."""
    return [
        difference for difference in differences if difference.decisive and not difference.is_among(accepted)
    ]


def open_differences(cluster: Mapping[str, object]) -> list[LabDifference]:
    """Return the decisive differences in a stored cluster document that the user has not accepted."""
    if cluster.get("accept_differences") is True:
        return []
    accepted = cluster.get(ACCEPTED_KEY)
    return unaccepted(differences_in(cluster), accepted if isinstance(accepted, list) else ())


def how_to_accept(differences: Iterable[LabDifference], option: str = "--accept ") -> str:
    """Return the option that accepts some differences. Too many are left to the list, which has their names."""
    names = list(dict.fromkeys(difference.name for difference in differences))
    return option + (",".join(names) if len(names) <= _NAMES_MAX else "NAME,...")


def how_to_accept_in_run(differences: Iterable[LabDifference]) -> str:
    """Return ``how_to_accept`` for the commands other than ``assess``."""
    return how_to_accept(differences, f"--set {ACCEPTED_KEY}=")


def described(differences: Iterable[LabDifference], *, decisive: bool = True) -> list[str]:
    """Describe the differences that can change a run's result or, if ``decisive`` is false, the harmless ones.

    A difference that occurs at several locations gets one line, which lists the first few. So do decisive settings
    that the lab treats alike. The line ends with their names if they can prevent a pass.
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
    names = dict.fromkeys(_SHOWN_AS.get(difference.yours, difference.yours) for difference in alike)
    if len(names) > 1:  # Name a variable once, however many containers have it.
        names = dict.fromkeys(name.rpartition(".environment.")[2] for name in names)
    line = f"{at}: {alike[0].lab}" if ENTIRE_FILE in names else f"{at}: {', '.join(names)}: {alike[0].lab}"
    line = line.removeprefix(".: ")  # the working directory says nothing about the place
    if not (alike[0].decisive or alike[0].duty):
        return line
    return f"{line} [{','.join(dict.fromkeys(difference.name for difference in alike))}]"


def assumptions_in(differences: Iterable[LabDifference]) -> list[str]:
    """Return a clause for each guess that does not prevent a pass. Those that the lab treats alike share one."""
    alike: dict[str, list[str]] = {}
    for difference in differences:
        if difference.is_guess and not difference.decisive:
            alike.setdefault(difference.lab, []).append(difference.yours)
    clauses = []
    for lab, subjects in alike.items():
        first, *others = dict.fromkeys(subjects)
        more = f" (and {len(others)} more)" if others else ""
        clauses.append(f"{first}{more}; {lab}")
    return clauses


def archive_assumptions(differences: Iterable[LabDifference]) -> tuple[str, ...]:
    """Return what archiving takes for granted, because the lab replaces the repository or the way to it."""
    clauses = {
        STAND_IN_REPOSITORY: "your hosts can use pgBackRest's real repository, although access to it was not tested",
        OWN_SSH: SSH_ASSUMPTION,
    }
    replaced = {difference.lab for difference in differences}
    return tuple(clause for lab, clause in clauses.items() if lab in replaced)


def decisive_summary(differences: Sequence[LabDifference]) -> str:
    """Return a clause that counts the differences that can change a run's result, or "" if there are none."""
    count = len(described(differences))
    return (
        f"the lab differs from your files in {plural(count, 'way')} that can change the result"
        if count
        else ""
    )
