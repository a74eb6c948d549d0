"""Models the user's deployment as a ``Stack``: a cluster's hosts, each with its addresses and its files."""

from __future__ import annotations

import fnmatch
import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, fields, replace
from ipaddress import IPv4Interface
from typing import Final

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.formats.text import decode_leniently
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.documents import Documented
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.base.text_encoding import detect_encoding
from outlast._internal.deployment.facts.model import ClusterFacts
from outlast._internal.deployment.formats import sysctl
from outlast._internal.deployment.formats.settings import FileSetting

CLIENT: Final = "client"
"""The name, in the ``hosts`` file, of the host that runs the workload."""
FIRST_BOOT: Final = "/etc/first-boot.sh"
"""The script with the steps that an administrator did once by hand. It runs as postgres, on each host in turn."""
DATA_FILES: Final = "/etc/outlast/data-files"
"""Where a lab host keeps the user's files for the data directory until Patroni creates the data directory."""
SHARED: Final = "/etc/outlast/shared"
"""The file that lists the directories which a host shares with the others, as over NFS."""
IGNORED_JOBS: Final = "/etc/outlast/ignored-jobs"
"""The file in which ``outlast collect`` lists the scheduled jobs that a host does not run, as ``PATH: REASON``."""
LEFT_OUT_COMMAND: Final = "# The lab leaves out: "
"""Starts a comment with a command of the user's service, in the idle unit that takes that service's place."""
START_RACE: Final = "a container may start before its peers"
"""The value of ``LabDifference.yours`` for a first start that may fail under Docker, but not in the lab."""
CONTAINER_STARTS: Final = "/etc/outlast/container*.sh"
"""Matches the start script of each container on a host."""
CONTAINER_START: Final = "/etc/outlast/container.sh"
"""The script with the command of the container that a lab host stands in for."""
HEALTH_CHECKS: Final = "/etc/outlast/health-checks"
"""The directory with a script for each container whose health another waits for. It has the name of the unit."""
JOB_WITHOUT_HOST: Final = "no file says which host runs this backup job"
"""The value of ``LabDifference.yours`` for such a job. It is saved with the hosts, so it must not change."""
RECOVERY_PREPARED: Final = "the playbook creates what pcp_recovery_node needs"
RECOVERY_UNPREPARED: Final = "no task creates what pcp_recovery_node needs"
"""The values of ``LabDifference.yours`` for a playbook with an online recovery. They are saved with the hosts too."""
LIVE_SETTINGS: Final = "patroni-live.yml"
"""The name of the file with the output of ``patronictl show-config``.

A lab uses these settings instead of ``bootstrap.dcs``. The file is at the top of the user's deployment directory,
next to the ``hosts`` file.
"""
FORMATION_FILE: Final = "pg_autoctl-settings.json"
"""The name of the file with the output of ``pg_autoctl show settings --json``. It is next to the ``hosts`` file."""
VERSIONS_FILE: Final = "versions.txt"
"""The name of the file that lists the version of each program on each host. It is next to the ``hosts`` file."""
COLLECTED_PRESET: Final = "/etc/systemd/system-preset/50-collected.preset"
_REMARKS: Final = (
    "differences",
    "gaps",
    "routing_gaps",
    "watched_gaps",
    "to_fetch",
    "unreadable",
    "unused",
    "expected",
    "given",
    "given_live_settings",
    "changes",
)
"""The fields of a ``Stack`` or a host that only report on it. No setting depends on them."""


class PlacementLimitError(ConfigError):
    """Raised when Outlast's own limits keep it from using a file in a lab. The file may be correct."""


@dataclass(frozen=True, slots=True)
class HostFile:
    """A file of a host.

    Attributes:
        origin: The file's path on this machine, or "" if the lab supplied it.
        is_read: False if it is a user's file that no service is known to read.
        original: The user's content, if this copy was rewritten for its host. Later edits for a lab do not set it.
        lacks_execute_bit: Whether it counts as executable only because it is a script or a binary.
        unfilled: The user's content, if the lab filled in its placeholders. Parsers read the filled content.
    """

    content: bytes
    origin: str = ""
    is_executable: bool = False
    is_read: bool = True
    original: bytes | None = None
    lacks_execute_bit: bool = False
    unfilled: bytes | None = None

    def __deepcopy__(self, _memo: object) -> HostFile:
        """Return the file itself. It is immutable, and stacks are copied often."""
        return self

    @property
    def has_execute_bit(self) -> bool:
        """Whether it would be executable without the lab's help."""
        return self.is_executable and not self.lacks_execute_bit

    @property
    def written_content(self) -> bytes:
        """``original`` if it is set, or else ``content``."""
        return self.content if self.original is None else self.original

    @property
    def as_written(self) -> Source:
        """``written_content`` as text with Unix line endings, which is the input for the parsers."""
        return Source(self.origin, _decoded(self.written_content))

    @property
    def text(self) -> str:
        """The file's content as text. UTF-16, and lines that end only in carriage returns, are converted."""
        return _text(self.content)


@parsed_once
def _text(content: bytes) -> str:
    if b"\n" not in content or detect_encoding(content) != "utf-8-sig":
        return _decoded(content)
    return content.decode("utf-8-sig", errors="replace")


_decoded: Final = parsed_once(decode_leniently)


@dataclass(slots=True)
class StackHost:
    """One host of the user's deployment, with its addresses and files.

    Attributes:
        addresses: The host's addresses on ``device``. The first is the main address.
        files: The host's files, by absolute path.
        versions: The version of each program on the user's real host, by program.
        empty_directories: The empty directories among the user's files.
        expected: The user's files with the recorded changes. A started lab is compared with these.
        changes: The differences that describe those changes.
        given: The user's files before the lab changed or moved any.
    """

    name: str
    addresses: list[IPv4Interface]
    device: str = "eth0"
    files: dict[str, HostFile] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    empty_directories: list[str] = field(default_factory=list)
    expected: dict[str, HostFile] = field(default_factory=dict, compare=False, repr=False)
    changes: list[LabDifference] = field(default_factory=list, compare=False, repr=False)
    given: dict[str, HostFile] = field(default_factory=dict, compare=False, repr=False)

    @property
    def address(self) -> str:
        """The host's main address."""
        return str(self.addresses[0].ip)

    def text(self, path: str) -> str:
        """Return a file's text, or "" if the host has no such file."""
        return self.files[path].text if path in self.files else ""

    def source(self, path: str) -> Source:
        """Return the text of the host's file at ``path``, with a file name for messages.

        That name is the path of the user's file on this machine, or HOST:PATH if there is no such file.
        """
        origin = self.files[path].origin if path in self.files else ""
        return Source(origin or f"{self.name}:{path}", self.text(path))

    def origin_of(self, path: str) -> str:
        """Return where a file is on this machine, or "" if the host lacks it or the lab supplied it."""
        return self.files[path].origin if path in self.files else ""

    def matching(self, pattern: str) -> list[str]:
        """Return the paths that match a pattern, in which ``*`` also matches a slash."""
        return sorted(fnmatch.filter(self.files, pattern))

    def kernel_settings(self) -> dict[str, FileSetting]:
        """Return the host's sysctl settings by their dotted names, such as ``vm.swappiness``."""
        settings = {}
        for path in sysctl.boot_order(self.files):
            source = self.files[path].as_written
            for line, name, value in sysctl.assignments(source.text):
                settings[name] = FileSetting("sysctl", source.file, line, (name,), value)
        return settings

    def allows_nonlocal_bind(self) -> bool:
        """Return whether programs may listen on an address that the host lacks. The kernel takes only a number."""
        switch = self.kernel_settings().get("net.ipv4.ip_nonlocal_bind")
        return switch is not None and switch.number(0) == 1

    def supply(self, path: str, text: str) -> None:
        """Add a file unless the host has it."""
        self.files.setdefault(path, HostFile(text.encode(), is_executable=text.startswith("#!")))

    def record_files(self) -> None:
        """Note the user's files as they are now. From here on, only ``change`` and ``move`` may alter them."""
        self.expected = {path: file for path, file in self.files.items() if file.origin}
        self.given = dict(self.expected)

    def change(self, path: str, file: HostFile | None, *differences: LabDifference) -> None:
        """Replace a file, or remove it for None. If it is the user's, `differences` must describe that for reports."""
        old = self.files.get(path)
        if file:
            self.files[path] = file
        else:
            del self.files[path]
        expected = self.expected.get(path)
        # A change that is not described, or that follows an unrecorded one, must stay unexpected.
        if not (differences and old and expected) or old.content != expected.content or file == old:
            return
        self.changes += differences
        if file:
            self.expected[path] = replace(expected, content=file.content)
        else:
            del self.expected[path]

    def move(self, path: str, target: str) -> None:
        """Give a file another path, for as long as it would be in the way."""
        self.files[target] = self.files.pop(path)
        if path in self.expected:
            self.expected[target] = self.expected.pop(path)


@dataclass(frozen=True, slots=True)
class WatchedGap(Documented):
    """A program, file or host that one of the user's files needs and the lab lacks. It counts if a run meets it.

    Attributes:
        difference: What a run that meets it records.
        path: Where ``host`` has the file that needs it, or "" for the settings that the manager stores.
        program: The missing program or file, as it is written.
        stand_in: Where the lab puts a stand-in for ``program``. Without one, a run meets the gap by running the file.
        names: The absent host's name and address, as far as they are known.
        is_sought: Whether the file is a script that looks for the program. A run meets the gap by opening the file.
    """

    difference: LabDifference
    host: str
    path: str
    program: str = ""
    stand_in: str = ""
    names: tuple[str, ...] = ()
    is_sought: bool = False


@dataclass(slots=True)
class Stack:
    """A cluster's hosts and their files.

    Attributes:
        origin: The path of the directory that the hosts were read from, or of the first of the user's files. Messages
            refer to it.
        hosts: The hosts. The first host that runs PostgreSQL starts as the primary.
        names: The address of each name that resolves in the lab. The hosts' own names need not be listed.
        stated_names: The address of each name in the user's ``hosts`` file. Only a review fills this in, and only if
            the user's files are not arranged by host.
        is_by_host: Whether the user gave a directory for each host, so that no file's host had to be
            inferred.
        client: The address of the workload's host, or None to use a free address in the first host's network.
        live_settings: The file with the output of ``patronictl show-config``, if the user gave one.
        versions_file: The file that lists each host's program versions, if the user gave one.
        observed: The facts that ``outlast collect`` observed on the running hosts.
        differences: How the lab differs from the user's files: what Outlast added, and what the lab cannot
            run.
        gaps: The differences that may make the cluster fail in the lab although it works in production.
        routing_gaps: Those of the gaps that may keep a client from reaching a server.
        watched_gaps: What the lab lacks besides, which counts only in a run that meets it.
        to_fetch: The programs that the files run, and that must be fetched before a lab starts.
        unreadable: The reason why each unreadable file could not be read, by path.
        unused: The configuration files that are empty or were assigned to no host. Maps each path to the reason.
        formation_file: The file with the output of ``pg_autoctl show settings --json``, if the user gave one.
        placeholders: The word in the user's files, such as ``<node1 ip>``, for each address that the lab filled in.
        given_live_settings: ``live_settings`` before the lab changed it.
        standby_sites: The Patroni standby clusters in the user's files that follow this cluster.
        main_site: The cluster in the user's files that this standby cluster follows. Neither this stack nor those in
            ``standby_sites`` link back.
        other_site_addresses: The addresses of the other site that the same lab may run, virtual ones included.
    """

    origin: str
    hosts: list[StackHost] = field(default_factory=list)
    names: dict[str, str] = field(default_factory=dict)
    stated_names: dict[str, str] = field(default_factory=dict)
    is_by_host: bool = False
    client: IPv4Interface | None = None
    live_settings: HostFile | None = None
    versions_file: HostFile | None = None
    observed: ClusterFacts | None = None
    differences: list[LabDifference] = field(default_factory=list)
    gaps: list[LabDifference] = field(default_factory=list)
    routing_gaps: list[LabDifference] = field(default_factory=list, kw_only=True)
    watched_gaps: list[WatchedGap] = field(default_factory=list, kw_only=True)
    to_fetch: set[str] = field(default_factory=set, kw_only=True)
    unreadable: dict[str, str] = field(default_factory=dict)
    unused: dict[str, str] = field(default_factory=dict)
    formation_file: HostFile | None = None
    placeholders: dict[str, str] = field(default_factory=dict, kw_only=True)
    given_live_settings: HostFile | None = field(default=None, kw_only=True, compare=False, repr=False)
    standby_sites: list[Stack] = field(default_factory=list, kw_only=True)
    main_site: Stack | None = field(default=None, kw_only=True)
    other_site_addresses: list[IPv4Interface] = field(default_factory=list, kw_only=True)

    @property
    def other_sites(self) -> list[Stack]:
        """The main site of this cluster, or its standby sites."""
        return [self.main_site] if self.main_site else self.standby_sites

    @property
    def shared_files(self) -> list[HostFile]:
        """The files with the settings that a manager stores for the whole cluster. They belong to no host."""
        return list(filter(None, [self.live_settings, self.formation_file]))

    def address_of(self, name: str) -> str:
        """Return the address that a host name has in the lab. An unknown name or an address is returned unchanged."""
        return self.names.get(name) or next((host.address for host in self.hosts if host.name == name), name)

    def differ(
        self,
        file: str,
        yours: str,
        lab: str,
        *,
        line: int | None = None,
        decisive: bool = True,
        about: str = "",
    ) -> LabDifference:
        """Record a difference between the user's files and the lab, unless it is already recorded, and return it."""
        difference = LabDifference(file=file, line=line, yours=yours, lab=lab, decisive=decisive, about=about)
        if difference not in self.differences:
            self.differences.append(difference)
        return difference

    def doubt_duty(self, difference: LabDifference) -> None:
        """Record a difference that decides a duty, unless another host's copy has it. One keeps the duty untested."""
        if not any((own.name, own.duty) == (difference.name, difference.duty) for own in self.differences):
            self.differences.append(difference)

    def path_of_copies(self, parts: Sequence[str]) -> str:
        """Return a relative path without the numbers in host names, so that the copies of db1 and db2 share it."""
        path = "/".join(parts)
        for host in self.hosts:
            unnumbered = re.sub(r"\d+", "N", host.name)
            path = re.sub(rf"(?<![^/._-]){re.escape(host.name)}(?![^/._-])", unnumbered, path)
        return path

    def leave_out_job(self, file: str, line: int | None = None) -> None:
        """Record a backup job that no host has. It leaves only the restore untested, so it is not decisive."""
        self.differ(file, JOB_WITHOUT_HOST, "the lab leaves it out", line=line, decisive=False)

    def state(self) -> object:
        """Return a value that equals an earlier one only if the hosts, their files and the settings are unchanged."""
        return _field_values(self), [(id(host), _field_values(host)) for host in self.hosts]

    def digest(self) -> str:
        """Return a short hash of the user's files and the observed facts."""
        files = [file for host in self.hosts for _, file in sorted(host.files.items()) if file.origin]
        files += filter(None, [*self.shared_files, self.versions_file])
        contents: list[object] = [*(file.content for file in files), *filter(None, [self.observed])]
        contents += [path for host in self.hosts for path in host.empty_directories]
        contents += [site.digest() for site in self.other_sites]
        return hashlib.sha256(repr(contents).encode()).hexdigest()[:8]


_STATE_FIELDS: Final = {
    kind: [member.name for member in fields(kind) if member.name not in _REMARKS]
    for kind in (Stack, StackHost)
}


def _field_values(part: Stack | StackHost) -> list[object]:
    values = (getattr(part, name) for name in _STATE_FIELDS[type(part)])
    return [value.copy() if isinstance(value, (list, dict, set)) else value for value in values]
