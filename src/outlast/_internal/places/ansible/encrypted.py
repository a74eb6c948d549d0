"""Reports where the lab has to guess that two encrypted values are equal.

Ansible encrypts each value with its own salt, so equal secrets look different. The lab makes them equal where the
cluster needs that, and says so.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import combinations
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.base.wording import joined
from outlast._internal.places.ansible.hosts import RenderedHosts
from outlast._internal.places.ansible.sealed_run import PlaybookRun

SECRET: Final = r"x[0-9a-f]{15}"
"""Matches a made-up secret."""
_LOGINS: Final = (
    (r".*pgpass", rf"(?m)^(?:[^:\n]*:){{3}}(?P<role>[\w-]+):(?P<secret>{SECRET})"),
    (r".*(userlist.*|pool_passwd)", rf'(?m)^"?(?P<role>[\w-]+)"?[ :]+"?(?:TEXT)?(?P<secret>{SECRET})'),
    (r".*", rf"\buser=(?P<role>[\w-]+)\b.*\bpassword='*(?P<secret>{SECRET})"),
    (
        r".*/pgpool\.conf",
        rf"(?s)\b(\w+)_user *= *'(?P<role>[\w-]+)'.*?\b\1_password *= *'(?P<secret>{SECRET})",
    ),
    (
        r".*\.ya?ml",
        rf"""\b(?:superuser|replication|rewind):[\s{{]*username: *['"]?(?P<role>[\w-]+)['"]?[\s,]*"""
        rf"""password: *['"]?(?P<secret>{SECRET})""",
    ),
)
"""The files that hold the password of a role of PostgreSQL, each with a pattern for both."""


def assume_equal_secrets(
    run: PlaybookRun, hosts: RenderedHosts, read: Collection[tuple[str, str]]
) -> Iterator[LabDifference]:
    """Give one value to the encrypted secrets that must match, and yield a decisive difference for each such guess.

    Args:
        read: The files that the services read, each with its host's name in the inventory.
    """
    texts = {(name, path): hosts.by_inventory_name[name].text(path) for name, path in sorted(read)}
    names = {event.text: event.names[0] for event in run.of_kind("decrypted")}
    used = {secret for text in texts.values() for secret in re.findall(SECRET, text)}
    for name in _encrypted_by_host(run, used):
        yield LabDifference(
            file=hosts.stack.origin,
            yours=f"the hosts get different encrypted values of {name}",
            lab="the lab assumes that they are equal; define it once for all hosts",
        )
    groups = {frozenset(secrets & names.keys()) for secrets in _secrets_by_use(texts).values()}
    for first, *others in sorted(sorted(group) for group in groups if len(group) > 1):
        for host in hosts.stack.hosts:
            for path, file in host.files.items():
                content = re.sub("|".join(others).encode(), first.encode(), file.content)
                host.files[path] = replace(file, content=content)
        yield LabDifference(
            file=hosts.stack.origin,
            yours=f"{joined(sorted(names[secret] for secret in (first, *others)))} must be equal, but are encrypted",
            lab="the lab assumes that they are equal; use one variable",
        )


def _encrypted_by_host(run: PlaybookRun, used: Collection[str]) -> list[str]:
    """Return the variables for which two hosts each use an encrypted value that the other does not."""
    digests: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    for event in run.of_kind("decrypted"):
        if event.text in used:
            digests[event.names[0]][event.host].add(event.path)
    return [
        name
        for name, by_host in sorted(digests.items())
        if any(first - second and second - first for first, second in combinations(by_host.values(), 2))
    ]


def _secrets_by_use(texts: dict[tuple[str, str], str]) -> dict[object, set[str]]:
    """Group the made-up secrets by their role, and by their place in a file that several hosts have."""
    uses: dict[object, set[str]] = defaultdict(set)
    for (_, path), text in texts.items():
        for files, pattern in _LOGINS:
            for login in re.finditer(pattern, text) if re.fullmatch(files, path) else ():
                uses[login["role"]].add(login["secret"])
        found = re.findall(rf"([^\s{{,]*[\s'\"]*)({SECRET})", text)
        keys = tuple(key for key, _ in found)
        for position, (_, secret) in enumerate(found):
            uses[path, keys, position].add(secret)
    return uses
