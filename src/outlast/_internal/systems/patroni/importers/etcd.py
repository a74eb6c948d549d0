"""Imports etcd's options from its YAML file, an environment file, a unit file or a container.

Source: etcd documentation, "Configuration options".
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.addresses import WILDCARDS, host_and_port, machine_of
from outlast._internal.deployment.formats.etcd import (
    TYPICAL_OPTIONS,
    is_configuration_file,
    parse_peers,
    read_statements,
)
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.deployment.model.etcd import DEFAULTS
from outlast._internal.systems.etcd.section import OPTIONS
from outlast._internal.systems.patroni.importers.documents import (
    yaml_document,
)
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.harmless import is_volatile
from outlast._internal.translate.other_files import note_unread
from outlast._internal.translate.topology import may_reach, nodes_on

_HARMLESS: Final = re.compile(
    r"name|(data|wal)-dir|.*-urls|initial-cluster(-state|-token)?|log.*|debug|enable-(pprof|v2)|unsupported-arch"
    r"|proxy-.*|discovery-fallback"
)
_DEFAULTS: Final = (("force-new-cluster", "false"), ("proxy", "off"), ("enable-grpc-gateway", "true"))

Options = Mapping[str, tuple[str, At]]


class EtcdImporter:
    """Reads one etcd member's configuration."""

    name = "etcd"
    rank = 90

    def fits(self, source: Source) -> bool:
        """Return whether the file sets an etcd-specific option and is neither a script nor a manifest."""
        if source.text.startswith("#!") or re.search(r"^apiVersion:", source.text, re.MULTILINE):
            return False
        return is_configuration_file(source.text) or any(
            name in TYPICAL_OPTIONS for name, _ in options_in(source)
        )

    def read(self, source: Source, draft: Draft) -> None:
        """Import the timeouts and limits, and compare etcd's members with those that Patroni's files list."""
        if is_configuration_file(source.text):
            document = yaml_document(source, draft, "etcd")
            options = {
                name: (_text(value), At(source.file, document.place((name,)).line, name))
                for name, value in document.data.items()
            }
        else:
            options = dict(options_in(source))
        if re.search(r"^\[Service\]", source.text, re.MULTILINE):
            note_unread(draft, source.file)
        take_etcd_options(draft, options, At(source.file, None, ""))
        _compare_members(draft, options, At(source.file, None, ""))


def _text(value: object) -> str:
    if isinstance(value, dict):  # a TLS section; in etcd's sample configuration, its values are empty
        return "set" if any(value.values()) else ""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def options_in(source: Source) -> Iterator[tuple[str, tuple[str, At]]]:
    """Yield each ETCD_* variable and command-line option in a file as (name, (value, location))."""
    for name, setting in read_statements(source).items():
        yield name, (setting.text, At(source.file, setting.line, setting.key))


def take_etcd_options(draft: Draft, options: Options, member: At) -> None:
    """Import the options that a lab's etcd supports, and record why the other options are left out."""
    _check_identity(draft, options)
    with draft.copy_of("etcd", member):
        for name, (value, at) in options.items():
            if name in OPTIONS and draft.system == "patroni" and re.fullmatch(OPTIONS[name][1][0], value):
                draft.take(at, ("etcd", name), value)
            elif name.endswith("-urls") and not all(url.startswith("http://") for url in words_of(value)):
                draft.leave_out(at, "the lab's etcd uses plain HTTP")
            elif name.endswith(("client-urls", "peer-urls")) and _is_local(value):
                if name.endswith("client-urls") or len(draft.dcs) > 1:
                    draft.differ(
                        at, f"{name} has only local addresses", "all of the lab's hosts can reach its etcd"
                    )
            else:
                harmless = bool(_HARMLESS.fullmatch(name)) or value == "" or (name, value) in _DEFAULTS
                draft.leave_out(at, "the lab's etcd does not use this option", harmless=harmless)
                if name in ("initial-cluster", "initial-cluster-token"):
                    draft.expect_same(at, ("etcd", name), ",".join(sorted(words_of(value))))


def _check_identity(draft: Draft, options: Options) -> None:
    """Look for options that would keep an etcd member from joining the others, or from keeping its data.

    The lab's etcd would not have these problems, so they are recorded as differences from the user's files.
    """
    lab = "the lab's members form one cluster and keep their data"
    values = {name: value for name, (value, _) in options.items()}
    for name in ("name", "advertise-client-urls", "initial-advertise-peer-urls"):
        if values.get(name):
            draft.expect_unique(options[name][1], f"etcd's {name} {shown(values[name])}")
    if is_volatile(values.get("data-dir")):
        draft.differ(options["data-dir"][1], "a reboot may empty this data directory", lab)
    peers = parse_peers(values.get("initial-cluster", ""))
    listening = list(
        map(host_and_port, words_of(values.get("listen-peer-urls", DEFAULTS["listen-peer-urls"])))
    )
    if len(peers) < 2:
        return
    for url in words_of(values.get("initial-advertise-peer-urls", "")):
        at, (host, port) = options["initial-advertise-peer-urls"][1], host_and_port(url)
        if "name" in values and url not in peers.get(values["name"], ()):
            draft.differ(at, "initial-cluster lacks this member's name with this URL", lab)
        elif not may_reach(host, [own for own, number in listening if number == port]):
            draft.differ(at, "etcd does not listen on the peer URL that it advertises", lab)


def _hosts(urls: str) -> list[str]:
    return [host_and_port(url)[0] for url in words_of(urls)]


def _is_local(urls: str) -> bool:
    return all(host not in WILDCARDS and machine_of(host) == "localhost" for host in _hosts(urls))


def _compare_members(draft: Draft, options: Options, at: At) -> None:
    own, _ = options.get("advertise-client-urls", ("", at))
    peers, at = options.get("initial-cluster", ("", at))
    hosts = [host_and_port(urls[0])[0] for urls in parse_peers(peers).values()]
    hosts = hosts or _hosts(own)[:1] or ["localhost"]
    if not draft.dcs:
        draft.dcs = {f"{host}:{2379 + hosts[:index].count(host)}": at for index, host in enumerate(hosts)}
        return
    listed = [member.rpartition(":")[0] for member in draft.dcs]
    lab = f"the lab follows Patroni's list of {plural(len(listed), 'member')}, on separate hosts"
    is_hidden = any(nodes_on(draft, host) for host in hosts) and not any(
        nodes_on(draft, host) for host in listed
    )
    if is_hidden or len(hosts) != len(listed) or not all(may_reach(host, listed) for host in hosts):
        draft.differ(at, f"etcd's members are on {shown(', '.join(hosts))}", lab)
    for name in ("listen-client-urls", "advertise-client-urls"):
        urls, own_at = options.get(name, ("localhost:2379", At(at.file, None, "")))
        if not any(
            str(port) == member.rpartition(":")[2] and may_reach(member.rpartition(":")[0], [host])
            for host, port in map(host_and_port, words_of(urls))
            for member in draft.dcs
        ):
            draft.differ(own_at, f"{name} has no address that Patroni connects to", lab)
