"""Compensates for the differences between the lab's PostgreSQL build and a Linux distribution's build."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import SERVERS
from outlast._internal.deployment.stack.facts import host_facts
from outlast._internal.places.as_written.production.settings import script_code, server_settings
from outlast._internal.postgres.builds.fetch import fetch, fetched
from outlast._internal.postgres.builds.fetch_consent import may_fetch
from outlast._internal.postgres.builds.install import BUILD, PostgresInstall

_SOCKET_DIRECTORY: Final = "/run/postgresql"
"""The default socket directory of Debian's and Red Hat's builds. PostgreSQL's own default is /tmp."""
_COMPRESSION: Final = r"""\b((?:wal|default_toast)_compression["']?[ \t]*[:= ][ \t]*["']?)"""
_HBA_METHOD: Final = r"""(?m)^[ \t"'-]*(?:local|host\w*)(?:[ \t]+\S+){2,4}[ \t]+"""


@dataclass(frozen=True, slots=True)
class BuildFeature:
    """An optional feature that PostgreSQL has only if it was compiled in.

    Attributes:
        symbol: A name that occurs in the server binary only if it has the feature.
        used_by: A regular expression for the settings that need the feature.
        substitute: A setting value that the lab can use instead without affecting a failover, such as pglz for lz4,
            or "" if there is none. Each match of `used_by` is replaced by its first group followed by this value.
    """

    name: str
    symbol: str
    used_by: str
    substitute: str = ""


_FEATURES: Final = (
    BuildFeature("compression with LZ4", "LZ4_compress_default", rf"(?i){_COMPRESSION}lz4\b", "pglz"),
    BuildFeature("compression with Zstandard", "ZSTD_compress", rf"(?i){_COMPRESSION}zstd\b", "pglz"),
    BuildFeature("the time zone localtime", "/usr/share/zoneinfo", r"(?i)(timezone\W+)localtime\b", "UTC"),
    BuildFeature("ICU", "ucol_open", r"locale-provider\W+icu\b"),
    BuildFeature("LDAP", "ldap_unbind", rf"{_HBA_METHOD}ldap\b"),
    BuildFeature("GSSAPI", "gss_accept_sec_context", rf"{_HBA_METHOD}gss\b"),
    BuildFeature("PAM", "pam_authenticate", rf"{_HBA_METHOD}pam\b"),
)
FEATURE_NAMES: Final = tuple(feature.name for feature in _FEATURES)


@cache
def _contains(program: Path, text: str) -> bool:
    return text.encode() in program.read_bytes()


def _settings(stack: Stack) -> str:
    """Return the effective settings, the pg_hba rules and the scripts in which a server may use a feature."""
    deployment = Deployment.of(stack)
    lines = [script_code(service.host) for service in deployment.running(*SERVERS)]
    for name in ("wal_compression", "default_toast_compression", "timezone", "log_timezone"):
        lines += [f"{name} = {setting.text}" for setting in server_settings(stack, name)]
    lines += [local.settings["bootstrap.initdb"].text for local in deployment.patroni.members.values()]
    lines += [rule.text for node in deployment.patroni.nodes for rule in node.hba]
    lines += [rule.text for server in deployment.plain_servers.values() for rule in server.hba]
    return "\n".join(lines)


def lacking_features(stack: Stack, postgres: PostgresInstall) -> list[BuildFeature]:
    """Return the optional features that the user's files need but that the given PostgreSQL build lacks."""
    text = _settings(stack)
    server = postgres.bin_dir / "postgres"
    return [
        feature
        for feature in _FEATURES
        if re.search(feature.used_by, text) and server.is_file() and not _contains(server, feature.symbol)
    ]


def _essential_lack(stack: Stack, postgres: PostgresInstall) -> str:
    names = [feature.name for feature in lacking_features(stack, postgres) if not feature.substitute]
    return f"PostgreSQL {postgres.version} was built without {', '.join(names)}" if names else ""


async def provide_features(stack: Stack, postgres: PostgresInstall, progress: Callable[[str], None]) -> None:
    """Fetch another build if this one lacks a feature that has no substitute, and if the user agrees.

    Raises UnavailableError if the download fails.
    """
    lack, major = _essential_lack(stack, postgres), str(postgres.major)
    if lack and not fetched(major) and await may_fetch(f"{lack}. Fetch it from conda-forge (about 40 MB)?"):
        await fetch(major, progress)


def require_features(stack: Stack, postgres: PostgresInstall) -> None:
    """Raise UnavailableError if a build lacks a feature that has no substitute."""
    if lack := _essential_lack(stack, postgres):
        step = f"add --fetch, or run: outlast install postgresql {postgres.major}"
        if postgres.source == BUILD or fetched(str(postgres.major)):
            step = "pass a build that has it with --bin postgres=DIR"
        raise UnavailableError(f"{lack}, which your files use; {step}")


def substitute_features(stack: Stack, postgres: PostgresInstall) -> Iterator[LabDifference]:
    """In the lab's copies of the user's files, replace the values that the PostgreSQL build lacks.

    Yield a description of the change for each feature and file.
    """
    for feature in (feature for feature in lacking_features(stack, postgres) if feature.substitute):
        lab = f"the lab's PostgreSQL {postgres.version} lacks it, and uses {feature.substitute}"
        describe = partial(LabDifference, yours=feature.name, lab=lab, decisive=False)
        for host in stack.hosts:
            for path, file in host.files.items():
                if (changed := _substituted(file, feature)) != file:
                    difference = describe(file=file.origin or stack.origin)
                    host.change(path, changed, difference)
                    yield difference
        if (live := stack.live_settings) and (changed := _substituted(live, feature)) != live:
            stack.live_settings = changed
            yield describe(file=live.origin or stack.origin)


def _substituted(file: HostFile, feature: BuildFeature) -> HostFile:
    text = re.sub(feature.used_by, rf"\g<1>{feature.substitute}", file.content.decode("latin-1"))
    return replace(file, content=text.encode("latin-1"))


def socket_links(stack: Stack, host: StackHost, postgres: PostgresInstall) -> dict[str, str]:
    """Return the socket symlink that makes a build that defaults to /tmp work like a distribution's build."""
    server, port = postgres.bin_dir / "postgres", host_facts(host)["port"]
    if not port or not server.is_file() or _contains(server, _SOCKET_DIRECTORY):
        return {}
    usual, own = (f"{directory}/.s.PGSQL.{port}" for directory in (_SOCKET_DIRECTORY, "/tmp"))
    # If the user's files set the socket directory, this build's clients still look in /tmp, so the link goes
    # there. Otherwise the server listens in /tmp, so the link goes in the usual directory, where other clients look.
    return {own: usual} if server_settings(stack, "unix_socket_directories", host) else {usual: own}
