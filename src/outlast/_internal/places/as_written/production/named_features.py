"""Lists what the user's files promise to clients: ports, databases, logins, slots and the archive."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_differences import HostComparison
from outlast._internal.deployment.model.parameters import ServerParameters
from outlast._internal.places.as_written.production.client_logins import ClientLogins
from outlast._internal.places.as_written.production.client_path import PROXIES
from outlast._internal.places.as_written.production.client_ports import client_ports
from outlast._internal.places.as_written.production.named_entry import NamedEntry
from outlast._internal.places.as_written.production.named_slots import NamedSlot, named_slots
from outlast._internal.places.as_written.production.observed import lacks_database, lacks_role
from outlast._internal.results.history.coverage import WHOLE_CLUSTER, HostDuty
from outlast._internal.results.history.duties import ARCHIVES
from outlast._internal.results.history.features import FeatureKind, duty_of, entry_name, feature_name

_FILE: Final = "named-features.json"
_TESTED_MAX: Final = 12
"""How many logins are tested, and how many databases. A pooler keeps a connection to the server open for each."""


@dataclass(frozen=True, slots=True)
class NamedFeatures:
    """The features that the files of any host name.

    Attributes:
        archives: Whether a node that may be promoted archives its WAL.
        roles: The roles that the entries need, other than the workload's.
        databases: The databases that the entries and the slots need, other than the workload's.
    """

    entries: Sequence[NamedEntry] = ()
    slots: Sequence[NamedSlot] = ()
    archives: bool = False
    roles: Sequence[str] = ()
    databases: Sequence[str] = ()

    @classmethod
    def of(cls, spec: ClusterSpec, stack: Stack) -> NamedFeatures:
        """Derive the features from the user's files."""
        logins, slots = ClientLogins(spec, stack), named_slots(stack)
        entries = [*client_ports(stack), *_limited(logins.databases()), *_limited(logins.logins())]
        odd = _odd_host(stack)
        entries = [replace(entry, suspects=entry.suspects or odd) for entry in entries]
        roles, databases = logins.needed_by([entry for entry in entries if not entry.obstacle])
        databases += sorted(
            {slot.database for slot in slots if not slot.obstacle}
            - {"", "postgres", spec.database, *databases}
        )
        roles = [role for role in roles if not lacks_role(stack, role)]
        databases = [database for database in databases if not lacks_database(stack, database)]
        archives = any(
            node.may_lead and ServerParameters.of(node).archives for node in Deployment.of(stack).nodes
        )
        return cls(entries, slots, archives, roles, databases)

    def save(self, folder: Path) -> None:
        """Store the features in a lab's directory, because the user's files may change while the lab runs."""
        (folder / _FILE).write_text(json.dumps(asdict(self)))

    @classmethod
    def load(cls, folder: Path) -> NamedFeatures:
        """Read what ``save`` stored. A lab that an earlier release started has nothing."""
        if not (folder / _FILE).exists():
            return cls()
        stored = json.loads((folder / _FILE).read_text())
        entries = [NamedEntry(FeatureKind(entry.pop("kind")), **entry) for entry in stored.pop("entries")]
        slots = [NamedSlot(**slot) for slot in stored.pop("slots")]
        return cls(entries, slots, **stored)

    @property
    def supplied_slots(self) -> list[NamedSlot]:
        """The slots that the lab creates in place of their consumers."""
        return [slot for slot in self.slots if not slot.is_managed and not slot.obstacle]

    def duties(self) -> list[HostDuty]:
        """Return an untested duty for each feature."""
        obstacles = {duty_of(entry.kind, entry.name): entry.obstacle for entry in self.entries}
        obstacles |= {
            duty_of(slot.kind, feature_name(slot.kind, slot.name)): slot.obstacle for slot in self.slots
        }
        if self.archives:
            obstacles[ARCHIVES] = ""
        names = {
            duty_of(entry.kind, entry.name): entry_name(entry.kind, entry.subject) for entry in self.entries
        }
        return [
            replace(
                HostDuty.untested(WHOLE_CLUSTER, duty, reason),
                is_testable=not reason,
                name=names.get(duty, ""),
            )
            for duty, reason in obstacles.items()
        ]

    def differences(self, origin: str) -> Iterator[LabDifference]:
        """Yield what the lab supplies so that it can test the features."""
        slots = [slot.name for slot in self.supplied_slots]
        for noun, names in (("roles", self.roles), ("databases", self.databases), ("slots", slots)):
            if names:
                lab = f"the lab creates {', '.join(names)}, unless your files do"
                yield LabDifference(
                    file=origin, yours=f"the {noun} that the files name", lab=lab, decisive=False
                )


def _odd_host(stack: Stack) -> list[str]:
    """Return the one host whose proxies differ from those of all others, or [] if no single host stands out."""
    deployment = Deployment.of(stack)
    comparison = HostComparison(deployment)
    redundant = [program for program in PROXIES if len(deployment.running(program)) > 1]
    hosts = {host for program in redundant for host in comparison.odd_hosts(program)}
    return list(hosts) if len(hosts) == 1 else []


def _limited(entries: Sequence[NamedEntry]) -> list[NamedEntry]:
    """Mark the entries beyond ``_TESTED_MAX`` as untestable. Those about which the hosts disagree are tested first."""
    testable = sorted(
        (entry for entry in entries if not entry.obstacle), key=lambda entry: not entry.suspects
    )
    left_out = {entry.name for entry in testable[_TESTED_MAX:]}
    obstacle = f"only {_TESTED_MAX} of this kind are tested, to leave the servers enough connections"
    return [replace(entry, obstacle=obstacle) if entry.name in left_out else entry for entry in entries]
