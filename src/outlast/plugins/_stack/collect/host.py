"""Reads one host: its services, their configuration, and the files that these name."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from outlast.errors import HostError
from outlast.hosts.attached.transport import MachineAccess
from outlast.plugins._stack.collect import remote
from outlast.plugins._stack.directory import BYTES_MAX, FILES_MAX
from outlast.plugins._stack.guest.units import BY_HAND, UNIT_DIRECTORIES
from outlast.plugins._stack.model import HostFile, StackHost
from outlast.plugins._stack.services import HostService, dig, services_of, supply_units

NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,252}"
PRESET: Final = "/etc/systemd/system-preset/50-collected.preset"
DEPTH_MAX: Final = 8
_NEVER: Final = re.compile(
    r"/(dev|proc|sys|run|tmp|var/(run|log|tmp)|usr/share|(etc|usr/lib)/outlast|etc/(ssh|init\.d|sudoers\.d))/.*"
    r"|/etc/(g?shadow-?|passwd|group|sudoers|hosts|hostname|profile|os-release|resolv\.conf|nsswitch\.conf)"
    r"|(/usr)?/(s?bin|lib\w*(?!\w|/systemd/system/)|pgsql-\d+)/.*(?<!\.sh)(?<!\.py)"
    r"|.*/bin/(patroni(ctl)?|python[\d.]*|etcd(ctl)?|consul|vip-manager|sudo|systemctl"
    r"|postgres|psql|initdb|pg_ctl|zk\w+\.sh)"
    r"|.*/\.(ssh|aws|gnupg|git)/.*|.*(~|\.(key|pem|crt|cer|crl|csr|log|pid|bak|backup|old|orig|rpm\w+|dpkg-\w+))"
)
"""State, credentials, backup copies and the distribution's programs."""
_CONFIGURATION: Final = re.compile(
    r"/etc/.*|.*(\.(conf|cfg|ini|ya?ml|hcl|toml|env|properties|service|sh|py|lua|map)|pgpass|pcppass|/myid"
    r"|/pool_passwd|/pgpool_node_id|/userlist\.txt)"
)
_INCLUDE: Final = re.compile(
    r"(?m)(?:^[ \t]*(?:[%!]?include\w*|source|\.|EnvironmentFile|pool_passwd|(?:auth|hba|ident)\w*_file)"
    r"|-config-dir)[ \t=]+['\"-]?([\w./*@-]+)"
)
_DATA: Final = re.compile(r"(?:PGDATA|data_dir(?:ectory)?|dataDir| -D)[ =:]+['\"]?(/[\w./-]+)")
_KEPT_BY_PATRONI: Final = ("postgresql.base.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf")
_IN_DATA: Final = ("postgresql.conf", *_KEPT_BY_PATRONI, "myid")


def uncommented(text: str) -> str:
    """Return a text without its comments."""
    return re.sub(r"(?m)^[ \t]*[#;].*|[ \t]#[ \t].*", "", text)


@dataclass(slots=True)
class CollectedHost:
    """What was read from a host. files: texts by path.

    notes: what the user should check. lacking: what the copy lacks, so that no drill on it should pass.
    """

    access: MachineAccess
    name: str = ""
    facts: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    executables: set[str] = field(default_factory=set)
    versions: dict[str, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    lacking: list[str] = field(default_factory=list)
    _disabled: list[str] = field(default_factory=list)
    _asked: set[str] = field(default_factory=set)
    _in_data: set[str] = field(default_factory=set)

    async def read(self) -> None:
        """Read the host. Raises HostError, or ConfigError for a malformed Patroni file."""
        survey = await remote.ask(self.access, remote.SURVEY)
        self.facts = survey["fact"]
        self.name = self.facts.get("name", "").strip().partition(".")[0]
        if not re.fullmatch(NAME, self.name) or self.name == "hosts":
            raise HostError(f"{self.access.via} has an unusable host name: {self.name[:80]!r}")
        self._check_access(survey["denied"])
        homes = self.facts.get("homes", "").split()
        logins = [f"{home}/{name}" for home in homes for name in (".pgpass", ".pcppass", ".pg_service.conf")]
        await self._copy([*self._enable(survey), *survey["path"], *logins], optional=logins)
        followed: set[str] = set()
        for _ in range(DEPTH_MAX):
            new = self.files.keys() - followed
            followed |= new
            await self._follow(new)
        self.lacking += [f"the files that {path} names" for path in self.files.keys() - followed]
        await self._read_services()
        if "watchdog" in self.facts:
            self.files["/dev/watchdog"] = ""

    def _enable(self, survey: remote.Records) -> list[str]:
        """Write the preset, and return the paths at which its units may be."""
        states = {
            name: text.split() for name, text in survey["unit"].items() if re.fullmatch(r"[\w@.-]+", name)
        }
        units = [name for name, state in states.items() if {"enabled", "active"} & set(state)]
        if not units:
            raise HostError(
                f"{self.name} has no enabled or running service of a PostgreSQL cluster",
                hint="collect finds systemd services; it does not look into containers",
            )
        self.files[PRESET] = "".join(f"enable {name}.service\n" for name in units)
        self._disabled = [name for name in units if "disabled" in states[name]]
        stems = {stem for name in units for stem in (name, re.sub("@.*", "@", name))}
        paths = [
            f"{top}/{stem}.service" for top in (*UNIT_DIRECTORIES, "/lib/systemd/system") for stem in stems
        ]
        paths += [f"{UNIT_DIRECTORIES[0]}/{name}.service" for name in states]  # a script may start these
        return paths + [path for path in survey["drop-in"] if path.rpartition(".d/")[0] in paths]

    def _check_access(self, denied: Iterable[str]) -> None:
        if path := min(denied, default=None):
            raise HostError(
                f"{self.name}: permission denied: {path}", hint=None if self.access.sudo else "add --sudo"
            )

    async def _copy(
        self, paths: Iterable[str], script: str = remote.READ, optional: Iterable[str] = ()
    ) -> None:
        normal = {posixpath.normpath("/" + path.lstrip("/")) for path in paths}
        wanted = {path for path in normal - self._asked if path.isprintable() and not _NEVER.fullmatch(path)}
        self._asked |= wanted
        if len(self._asked) > FILES_MAX or sum(map(len, self.files.values())) > BYTES_MAX:
            raise HostError(
                f"{self.name}: its services name more than {FILES_MAX:,} files or {BYTES_MAX >> 20} MiB"
            )
        if not wanted:
            return
        found = await remote.ask(self.access, script, sorted(wanted))
        self._check_access(found["denied"].keys() - set(optional))
        self.notes += [f"cannot look for {path} without --sudo" for path in found["denied"]]
        self.notes += [f"left out {path}: {reason.strip()}" for path, reason in found["omitted"].items()]
        self.executables.update(found["executable"])
        self._in_data.update(found["data"])
        for path in sorted(wanted & found["file"].keys()):
            text = found["file"][path]
            # Debian's PostgreSQL units depend on a systemd generator, so the lab supplies its own.
            is_generated = re.search(r"/lib/.*/postgresql@?\.service", path) and "PGDATA" not in text
            if not is_generated and not text.startswith("-----BEGIN"):
                self.files[re.sub(r"^/(?=(lib|s?bin)/)", "/usr/", path)] = text

    async def _follow(self, paths: set[str]) -> None:
        """Copy the files that some files name."""
        named: set[str] = set()
        included: set[str] = set()
        commands = {posixpath.basename(path): path for path in self.facts.get("commands", "").split()}
        for path in paths:
            text, folder = uncommented(self.files[path]), posixpath.dirname(path)
            named.update(re.findall(r"(?<![\w/.})])(?:/[\w.@+-]+){2,}", text))
            named.update(commands[word] for word in re.findall(r"[\w.-]+", text) if word in commands)
            named.update(f"{folder}/{name}" for name in re.findall(r"\b[\w-]+\.(?:sh|py|env)\b", text))
            named.update(f"{data}/{name}" for data in _DATA.findall(text) for name in _IN_DATA)
            if path.endswith("/pgpool.conf"):
                beside = ("pcp.conf", "pool_hba.conf", "pool_passwd", "pgpool_node_id")
                named.update(f"{folder}/{name}" for name in beside)
            included.update(
                posixpath.join(folder, re.sub(r"[^/]*\*.*", "", one)) for one in _INCLUDE.findall(text)
            )
        if included := {path for path in included if posixpath.normpath(path).count("/") > 1} - self._asked:
            named.update((await remote.ask(self.access, remote.LIST, included))["path"])
        await self._copy(included | set(filter(_CONFIGURATION.fullmatch, named)))
        await self._copy(named, remote.READ_SCRIPTS)

    async def _read_services(self) -> None:
        host = StackHost(self.name, [], files={p: HostFile(remote.encoded(t)) for p, t in self.files.items()})
        supply_units(host)
        services = [one for one in services_of(host) if one.program not in ("", "zookeeper")]
        self._note_started_by_hand(host)
        programs = {
            one.argv[0] if one.argv and one.argv[0].endswith(f"/{one.program}") else one.program
            for one in services
        }
        text = "\n".join(map(uncommented, self.files.values()))
        programs.update(
            f"{top}/postgres" for top in re.findall(r"/usr/(?:lib/postgresql/|pgsql-)\d+/bin", text)
        )
        self.versions = (await remote.ask(self.access, remote.VERSIONS, sorted(programs)))["version"]
        for service in services:
            if service.program == "patroni":
                await self._read_patroni(service)
        if not any(one.program == "postgres" and one.config in self._in_data for one in services):
            for path in sorted(self._in_data):  # the lab creates this data directory, which must start empty
                text = self.files.pop(path, "")
                if path.endswith(".auto.conf") and re.search(r"(?m)^(?!primary_)\w", text):
                    self.lacking.append(f"the ALTER SYSTEM settings in {path}")

    def _note_started_by_hand(self, host: StackHost) -> None:
        """List the running services that are disabled, and that no enabled one starts."""
        for name in self._disabled:
            self.files[PRESET] = self.files[PRESET].replace(f"enable {name}.service\n", "")
        host.files[PRESET] = HostFile(self.files[PRESET].encode())
        at_boot = {one.unit.name for one in services_of(host)}
        if names := [name for name in self._disabled if name not in at_boot]:
            self.files[BY_HAND] = "".join(f"{name}\n" for name in names)
            self.notes += [
                f"{name} is running but not enabled, so a reboot does not start it" for name in names
            ]

    async def _read_patroni(self, service: HostService) -> None:
        settings = service.yaml().get("postgresql")
        places = [
            str(dig(settings, "data_dir")),
            service.config,
            posixpath.dirname("".join(service.argv[:1])),
        ]
        live = self.facts["live"] = (await remote.ask(self.access, remote.LIVE, places))["fact"].get(
            "live", ""
        )
        if not live.strip():
            self.lacking.append("Patroni's live settings, which may differ from bootstrap.dcs")
        self._in_data -= {posixpath.join(places[0], name) for name in _KEPT_BY_PATRONI}
        usual = [f"{home}/pgpass" for home in self.facts.get("homes", "").split()]
        for path in (str(dig(settings, "pgpass")), *usual):  # Patroni writes it
            self.files.pop(path, None)
