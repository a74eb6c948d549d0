"""Reads a directory that holds a ``hosts`` file and one directory for each host."""

from __future__ import annotations

import os
import re
from dataclasses import replace
from ipaddress import IPv4Interface
from pathlib import Path
from typing import Final

from outlast._internal.base.config.document import BYTES_MAX as CONFIGURATION_BYTES_MAX
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.config.snapshot import ACTIVE_SNAPSHOT
from outlast._internal.base.config.user_files import OUTSIDE, read_bounded, unreadable_reason
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.file_names import is_spare_name, kind_by_name
from outlast._internal.deployment.discovery.files import content_problem, recognise_files
from outlast._internal.deployment.discovery.walk import ListedFile
from outlast._internal.deployment.facts.model import FACTS_FILE, load_facts
from outlast._internal.deployment.hosts import (
    CLIENT,
    FORMATION_FILE,
    LIVE_SETTINGS,
    VERSIONS_FILE,
    HostFile,
    Stack,
    StackHost,
)
from outlast._internal.deployment.services import STORES, configured_services, running, with_units
from outlast._internal.deployment.stack.patches import created_files
from outlast._internal.deployment.stack.version_listing import note_unlisted_patroni, read_versions

HOSTS_MAX: Final = 100
"""The most hosts that have a directory of their own."""
FILES_MAX: Final = 5000
BYTES_MAX: Final = 256 << 20
"""The largest total size of one host's files, in bytes. `FILES_MAX` limits their number."""
_REVIEWED_BYTES_MAX: Final = 4 << 20
_PREFIX_MAX: Final = 29
"""The longest network prefix that a lab keeps.

A longer prefix, such as Google Cloud's /32, leaves too few addresses for the lab's own use.
"""
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,252}")


def read_directory(path: str, *, for_review: bool = False) -> Stack:
    """Read a directory that holds a ``hosts`` file and one subdirectory for each host. Raises ConfigError.

    If `for_review` is set, only the start of a very large file is read.
    """
    root, stack = Path(path), Stack(path, is_by_host=True)
    if not _is_inside(root / "hosts", root):
        raise ConfigError(OUTSIDE, file=str(root / "hosts"))
    listing = Source.read(str(root / "hosts"))
    _require_few_hosts(root, listing)
    for number, line in enumerate(listing.text.splitlines(), start=1):
        _read_line(stack, At(listing.file, number, ""), line, for_review=for_review)
    listed = {*stack.names, *(host.name for host in stack.hosts)}
    for etc in sorted(root.glob("*/etc")):
        if etc.parent.name not in listed:
            raise ConfigError(
                f"no line names the host {etc.parent.name}",
                file=listing.file,
                hint="add its address, or move its directory away",
            )
    stack.live_settings = _read_shared_file(stack, root / LIVE_SETTINGS)
    stack.formation_file = _read_shared_file(stack, root / FORMATION_FILE)
    if (root / VERSIONS_FILE).exists() and (versions := read_file(stack, root / VERSIONS_FILE, root)):
        read_versions(stack, versions)
        if any("patroni" in host.versions for host in stack.hosts):
            nodes = [service.host for service in running(with_units(stack), "patroni")]
            note_unlisted_patroni(stack, versions, nodes)
    if (root / FACTS_FILE).exists() and (facts := read_file(stack, root / FACTS_FILE, root)):
        stack.observed = load_facts(facts.text, facts.origin)
        names = {host.name for host in stack.hosts}
        for name in sorted({host.name for host in stack.observed.hosts} - names):
            if name in stack.names:
                raise ConfigError(
                    f"the host {name} was collected, but its directory is missing",
                    file=facts.origin,
                    hint="restore the directory, or collect again",
                )
            lab = "neither the lab nor the review uses its facts"
            stack.differ(facts.origin, f"{name} is not one of the hosts", lab, decisive=False)
        stack.observed.hosts = [host for host in stack.observed.hosts if host.name in names]
    _note_strays(stack)
    return stack


def _require_few_hosts(root: Path, listing: Source) -> None:
    """Raise ConfigError if too many lines name a directory, before any host's files are read."""
    entries = (line.partition("#")[0].split() for line in listing.text.splitlines())
    directories = {path.name for path in root.iterdir() if path.is_dir()}
    count = sum(not directories.isdisjoint(entry[1:]) for entry in entries)
    if count > HOSTS_MAX:
        raise ConfigError(
            f"a directory can have at most {HOSTS_MAX} hosts, and this one has {count}",
            file=listing.file,
            hint="give each cluster a directory of its own, with only its servers, DCS and proxies",
        )


def _read_shared_file(stack: Stack, path: Path) -> HostFile | None:
    if not os.path.lexists(path):
        return None
    file = read_file(stack, path, path.parent, for_review=True)
    if reason := content_problem(file.content) if file else unreadable_reason(path, path.parent):
        stack.unreadable[str(path)] = reason
        return None
    return file


def _note_strays(stack: Stack) -> None:
    """Record as unused each configuration file that lies next to ``hosts`` instead of in a host's directory.

    A file counts as used if a host's directory has a symlink to it.
    """
    root = Path(stack.origin)
    files = [*stack.shared_files, *(file for host in stack.hosts for file in host.files.values())]
    linked = {os.path.realpath(file.origin) for file in files if Path(file.origin).is_symlink()}
    listed = [
        ListedFile(str(path), (path.name,), stack.origin, is_regular=False)
        for path in sorted(root.iterdir())
        if path.name not in ("hosts", LIVE_SETTINGS, FORMATION_FILE, FACTS_FILE, VERSIONS_FILE)
        and not path.name.startswith(".")
    ]
    for stray in recognise_files(listed):
        if (
            stray.kind not in ("", "setup", "compose")
            and not stray.is_template
            and stray.real_path not in linked
        ):
            lab = f"the lab leaves it out; Patroni's live settings belong in {LIVE_SETTINGS}"
            stack.differ(stray.path, "this file is in no host's directory", lab, about=stray.listed.name)
            stack.unused[stray.path] = "in no host's directory"


def _read_line(stack: Stack, at: At, line: str, *, for_review: bool) -> None:
    entry, _, comment = line.partition("#")
    if not entry.strip() or entry.split()[0].startswith(("127.", "::1", "ff0", "fe00")):
        return
    (written, *names), options = entry.split(), dict(re.findall(r"\b(dev|host|prefix)=(\S+)", comment))
    try:
        address = IPv4Interface(f"{written}/{options.get('prefix', 24)}")
    except ValueError:
        raise at.error(
            "expected an IPv4 address and a name", hint="for example: 192.0.2.11 db1  # dev=ens192 prefix=24"
        ) from None
    if address.network.prefixlen > _PREFIX_MAX:
        yours, lab = f"prefix={address.network.prefixlen}", "the lab uses 24, to have addresses of its own"
        stack.differ(at.file, yours, lab, line=at.line, decisive=False)
        address = IPv4Interface(f"{written}/24")
    device = options.get("dev", "eth0")
    if not names or not all(map(_NAME.fullmatch, (*names, device))) or len(device) > 15:
        raise at.error("the name of the host or its interface is missing or invalid")
    if repeated := [name for name in names if name in stack.names]:
        raise at.error(f"the name {repeated[0]} is used twice")
    is_repeated = written in stack.names.values()
    stack.names |= dict.fromkeys(names, written)
    root = Path(stack.origin)
    directory = next((name for name in names if (root / name).is_dir()), None)
    owners = [
        host.name
        for host in stack.hosts
        if is_repeated and any(own.ip == address.ip for own in host.addresses)
    ]
    if owners and (directory or CLIENT in names or "host" in options):
        raise at.error(f"{written} already belongs to {owners[0]}")
    if "host" in options:
        owner = next(
            (host for host in stack.hosts if host.address == stack.address_of(options["host"])), None
        )
        if owner is None:
            raise at.error(f"no earlier line names the host {options['host']}")
        owner.addresses.append(address)
        if options.get("dev", owner.device) != owner.device:
            stack.differ(
                at.file,
                f"{owner.name} has a second interface",
                f"the lab puts its address on {owner.device}",
                line=at.line,
            )
    elif directory is not None:
        stack.hosts.append(StackHost(_host_name(stack, directory), [address], device))
        _read_host(stack, stack.hosts[-1], root / directory, for_review=for_review)
    elif CLIENT in names:
        stack.client = address


def _host_name(stack: Stack, directory: str) -> str:
    """Return the name for the host in `directory`: ``db1`` for the directory ``db1.example.com``.

    If another host already has that short name, return the full name with dashes: ``db1-example-com``.
    """
    label = directory.partition(".")[0]
    is_taken = any(host.name == label for host in stack.hosts)
    return directory.replace(".", "-") if is_taken else label


def _read_host(stack: Stack, host: StackHost, top: Path, *, for_review: bool) -> None:
    root, waiting, size = Path(stack.origin), [top], 0
    skipped: dict[str, str] = {}
    for path in waiting:  # the loop appends the entries of each directory to `waiting`
        name = f"/{path.relative_to(top)}"
        is_below_top = path != top and not path.is_symlink()  # its parent was found to be inside the root
        if path.is_symlink() and (path.parent.suffix == ".wants" or str(path.readlink()) == os.devnull):
            host.files[name] = HostFile(b"", str(path))  # such a symlink enables or masks a systemd unit
        elif _leads_back(path, root):
            stack.differ(
                str(path), "this link points to a directory above it", "the lab leaves it out", decisive=False
            )
        elif path.is_dir() and (is_below_top or _is_inside(path, root)):
            try:
                entries = sorted(path.iterdir())
            except OSError as error:
                raise ConfigError(f"cannot read the directory: {error.strerror}", file=str(path)) from None
            waiting += entries
            if not entries and path != top:
                host.empty_directories.append(name)
        elif reason := unreadable_reason(path, root if path.is_symlink() else ""):
            stack.differ(str(path), reason, "the lab leaves it out", about=name)
            skipped[name] = reason
        elif (size := size + (0 if for_review else path.stat().st_size)) <= BYTES_MAX:
            try:
                host.files[name] = _content_of(path, for_review=for_review)
            except ConfigError as error:
                stack.unreadable[str(path)] = error.reason
        if len(waiting) > FILES_MAX or size > BYTES_MAX:
            raise ConfigError(
                f"a host can have at most {FILES_MAX:,} files and {BYTES_MAX >> 20} MiB",
                file=str(top),
                hint="leave out data and logs",
            )
    for created, content in created_files(ACTIVE_SNAPSHOT.get()).items():
        if Path(created).is_relative_to(top.resolve()):
            relative = Path(created).relative_to(top.resolve())
            host.files[f"/{relative}"] = HostFile(content, str(top / relative))
    _note_unreadable(stack, host, top, skipped)
    for name, file in host.files.items():
        if not file.content.strip() and kind_by_name(name) in ("keepalived", "vip-manager", *STORES):
            stack.unused[file.origin] = "empty"


def _note_unreadable(stack: Stack, host: StackHost, top: Path, skipped: dict[str, str]) -> None:
    """Record a host's configuration files that cannot be read, and remove them from the host.

    `skipped` maps the path of each file that was not opened to the reason.
    """
    problems = {path: content_problem(file.content) for path, file in host.files.items()} | skipped
    if not any(problems.values()):
        return
    readable = {path: file for path, file in host.files.items() if not problems[path]}
    (complete,) = with_units(Stack("", [replace(host, files=readable)])).hosts
    services = [service for service in configured_services(complete) if service.program]
    arguments = {word.rpartition("=")[2] for service in services for word in service.argv[1:]}
    for path, reason in problems.items():
        kind = kind_by_name(path) if path.startswith("/etc/") and not is_spare_name(path) else ""
        is_packaged_unit = kind == "unit" and reason == OUTSIDE
        if reason and not is_packaged_unit and (kind or (path in arguments and not _is_program(host, path))):
            stack.unreadable[str(top / path.lstrip("/"))] = reason
            host.files.pop(path, None)


def _is_program(host: StackHost, path: str) -> bool:
    return path.endswith(".jar") or (
        path in host.files and host.files[path].content.startswith((b"#!", b"\x7fELF"))
    )


def _leads_back(path: Path, root: Path) -> bool:
    """Return whether `path` is a link to a directory that it was reached through, or to a parent of one."""
    if not path.is_symlink() or not _is_inside(path, root):
        return False
    return any(_is_inside(root / parent, path) for parent in path.relative_to(root).parents)


def _is_inside(path: Path, root: Path) -> bool:
    return Path(os.path.realpath(path)).is_relative_to(os.path.realpath(root))


def read_file(stack: Stack, path: Path, root: Path, *, for_review: bool = False) -> HostFile | None:
    """Return a file below `root`, or record why it is left out and return None.

    With `for_review`, only the start of a very large file is read, because it is probably a program or data. Raises
    ConfigError if the file cannot be read.
    """
    if reason := unreadable_reason(path, root):
        stack.differ(str(path), reason, "the lab leaves it out", about=path.name)
        return None
    try:
        return _content_of(path, for_review=for_review)
    except ConfigError as error:
        raise ConfigError(f"cannot read the file: {error.reason}", file=str(path)) from None


def _content_of(path: Path, *, for_review: bool) -> HostFile:
    is_cut = for_review and path.stat().st_size > _REVIEWED_BYTES_MAX
    content = read_bounded(path, CONFIGURATION_BYTES_MAX if is_cut else BYTES_MAX)
    if snapshot := ACTIVE_SNAPSHOT.get():
        content = snapshot.content(str(path)) or content
    # Copied files often lose their mode bits, so every script and binary counts as executable.
    is_program = content.startswith((b"#!", b"\x7fELF"))
    has_execute_bit = bool(path.stat().st_mode & 0o111)
    return HostFile(
        content,
        str(path),
        is_program or has_execute_bit,
        lacks_execute_bit=is_program and not has_execute_bit,
    )
