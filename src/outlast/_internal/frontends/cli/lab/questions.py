"""``outlast up -i``: asks for a cluster's settings, shows the resulting cluster file, and offers to save it.

A changed setting is validated at once, together with the earlier ones. If the cluster would be invalid or could
not run on this machine, the reason is shown and the question is repeated. Settings that were given as options
are not asked for. Questions go to stderr.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.config import ClusterSpec, load_cluster, preset_names
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.loader import load_clusters
from outlast._internal.base.config.overrides import parse_override
from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.config.writing import written
from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.output import write_file
from outlast._internal.lab.clusters.lifecycle import free_name
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.interfaces.base import HasServers, Role
from outlast._internal.lab.interfaces.registry import system, system_names
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.routes.registry import ROUTES, with_route
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.postgres.backups.backup import with_archive
from outlast._internal.results.report.literal import literal_text

SUFFIXES: Final = (".yaml", ".yml")


@dataclass(frozen=True, slots=True)
class Answers:
    """The user's choices: the cluster, the ``name`` of its lab, and whether to start it now (``up``)."""

    spec: ClusterSpec
    name: str
    up: bool


def ask(what: str, overrides: Sequence[str], name: str | None, extras: Sequence[str]) -> Answers:
    """Ask for a cluster's settings, starting from a preset or a file and the given overrides.

    Raises:
        ConfigError: stdin is not a terminal, or the file describes several clusters.
        click.Abort: The user cancelled.
    """
    if not sys.stdin.isatty():
        raise ConfigError(
            "interactive mode requires a terminal", key="-i", hint="use options or a cluster file instead"
        )
    if len(load_clusters(what, overrides)) > 1:
        raise ConfigError(
            f"{what} describes several clusters", key="-i", hint="remove -i to start all of them"
        )
    asked = _AnswersSoFar(what, list(overrides))
    asked.system()
    asked.members()
    for key, question in (
        ("sync", "Synchronous replication (off, on, strict or quorum)"),
        ("profile", "Timeouts (default for the cluster manager's defaults, fast for its minimums)"),
    ):
        asked.setting(key, question)
    if _has_servers(asked.spec()):
        asked.setting("dataset", "Sample dataset (null, healthcare, shop or ha-test)")
        asked.setting("backup", "Backups and WAL archiving with pgBackRest (off or on)")
        asked.route()
    asked.monitoring(wanted="monitoring" in extras)
    asked.ports()
    spec = asked.spec()
    lab = name or _valid("Name of the lab", free_name(spec.name), _check_name)
    text = written(spec)
    ERR.print(literal_text(f"\n{text}"))
    file = _valid("Save as a .yaml file (leave empty to skip)", "", _check_file)
    if file:
        write_file(file, text)
    return Answers(spec, lab, click.confirm("Start the cluster now?", default=True, err=True))


class _AnswersSoFar:
    """The cluster so far: a preset or file, and the overrides from answers and options.

    Later answers override earlier ones, and options override all answers.
    """

    def __init__(self, source: str, given: list[str]) -> None:
        self._source = source
        self._given = given
        self._answers: list[str] = []
        self._route: str | None = None
        self._monitored = False
        self._keys = {parse_override(text).path[0] for text in given}

    def spec(self, *more: str, route: str | None = None) -> ClusterSpec:
        """Return the cluster with further overrides. Raises ConfigError or UnavailableError if it is not usable."""
        spec = load_cluster(self._source, [*self._answers, *more, *self._given])
        spec = with_route(spec, route or self._route)
        spec = with_monitoring(spec, "grafana") if self._monitored else spec
        kind = system(spec.system)
        kind.check(spec)
        if reason := kind.unavailable_reason(with_archive(spec, lab_folder("asked"))):
            raise ConfigError(f"{spec.system} cannot run here: {reason}")
        return spec

    def system(self) -> None:
        """Ask for the system, unless an option or a file sets it. Choosing another system switches to its preset."""
        own = load_cluster(self._source, self._given).system
        if "system" in self._keys or self._source not in preset_names():
            return

        def check(answer: str) -> None:
            if answer not in system_names():
                raise ConfigError(f"unknown system {answer}", hint=did_you_mean(answer, system_names()))
            source = self._source
            self._source = source if answer == own else answer
            try:
                self.spec()
            except OutlastError:
                self._source = source
                raise

        _valid(f"System ({', '.join(system_names())})", own, check)

    def members(self) -> None:
        """Ask for the number of nodes, of read-only nodes and of DCS members."""
        spec = self.spec()
        count = len(spec.nodes)
        readers = sum(node.role == "read-only" for node in spec.nodes)
        if "nodes" not in self._keys:
            wanted = int(
                _valid(
                    "Nodes", str(count), lambda text: self._check(f"nodes={_number(text)}"), accept=str(count)
                )
            )
            if wanted != count:
                self._answers.append(f"nodes={wanted}")
                self._drop_ports()
                count, readers = wanted, 0
            if _has_servers(spec) and count > 1:
                self._readers(count, readers)
        if spec.dcs:
            self.setting("dcs", "Number of etcd members (1, 3 or 5)", now=str(len(self.spec().dcs)))

    def _readers(self, count: int, now: int) -> None:
        def nodes(text: str) -> str:
            many = int(_number(text))
            if many >= count:
                raise ConfigError(f"must be at most {count - 1}, because one node is the primary")
            roles = ["primary", *["standby"] * (count - 1 - many), *["read-only"] * many]
            return f"nodes=[{', '.join(f'{{role: {role}}}' for role in roles)}]"

        question = "Number of those nodes that are read-only"
        answer = _valid(question, str(now), lambda text: self._check(nodes(text)), accept=str(now))
        if answer != str(now):
            self._answers.append(nodes(answer))
            self._drop_ports()

    def _drop_ports(self) -> None:
        """Discard the fixed ports of the preset or file. They are keyed by member names, which may have changed."""
        self._answers.append("ports={}")

    def setting(self, key: str, question: str, now: str | None = None) -> None:
        """Ask for one setting, unless a command-line option already sets it."""
        if key in self._keys:
            return
        value = now if now is not None else _answer_text(to_document(self.spec())[key])
        answer = _valid(question, value, lambda text: self._check(f"{key}={text}"), accept=value)
        if answer != value:
            self._answers.append(f"{key}={answer}")
            if key == "dcs":
                self._drop_ports()

    def route(self) -> None:
        """Ask which proxy clients connect through, unless the cluster has one already."""
        proxies = [name for name, route in ROUTES.items() if route.services]
        there = [service.kind for service in self.spec().services]
        if "services" in self._keys or any(
            kind in proxies or (kind in SERVICES and SERVICES[kind].role is Role.BALANCER) for kind in there
        ):
            return
        choices = f"{', '.join(['none', *proxies[:-1]])} or {proxies[-1]}"

        def check(answer: str) -> None:
            if answer not in ("none", *proxies):
                raise ConfigError(f"expected {choices}, got {answer}")
            self.spec(route=None if answer == "none" else answer)

        answer = _valid(f"Proxy in front of the nodes ({choices})", "none", check)
        self._route = None if answer == "none" else answer

    def monitoring(self, *, wanted: bool) -> None:
        """Ask whether to add the monitoring services, unless they are requested or Prometheus is present."""
        there = any(service.kind == "prometheus" for service in self.spec().services)
        self._monitored = wanted or (
            not there
            and click.confirm(
                "Add monitoring (Prometheus, Alertmanager, Grafana and an exporter)?", default=False, err=True
            )
        )

    def ports(self) -> None:
        """Ask where the nodes are published on 127.0.0.1."""
        if "ports" in self._keys:
            return

        def pinned(text: str) -> str:
            if text == "free":
                return "ports={}"
            names = [node.name for node in self.spec().nodes]
            first = int(_number(text))
            return f"ports={{{', '.join(f'{name}: {first + place}' for place, name in enumerate(names))}}}"

        now = "as configured" if self.spec().ports else "free"
        question = "Port of the first node on 127.0.0.1 (a number, or free)"
        answer = _valid(question, now, lambda text: self._check(pinned(text)), accept=now)
        if answer != now:
            self._answers.append(pinned(answer))

    def _check(self, override: str) -> None:
        self.spec(override)


def _has_servers(spec: ClusterSpec) -> bool:
    return issubclass(system(spec.system).cluster_type, HasServers)


def _valid(question: str, default: str, check: Callable[[str], None], accept: str | None = None) -> str:
    """Repeat a question until ``check`` accepts the answer, and show the error for each rejected one.

    Args:
        accept: An answer that is accepted without a check.
    """
    while True:
        answer = str(click.prompt(question, default=default, show_default=bool(default), err=True)).strip()
        if answer == accept:
            return answer
        try:
            check(answer)
        except OutlastError as error:
            ERR.print(literal_text(f"  {error.message}" + (f"; {error.hint}" if error.hint else "")))
        else:
            return answer


def _check_name(name: str) -> None:
    if lab_folder(name).exists():
        raise ConfigError(f"lab {name} already exists")


def _check_file(name: str) -> None:
    if not name:
        return
    path = Path(name)
    if path.suffix not in SUFFIXES:
        raise ConfigError(f"the file name must end with {' or '.join(SUFFIXES)}")
    if path.exists():
        raise ConfigError(f"{name} already exists")
    if not path.absolute().parent.is_dir():
        raise ConfigError(f"directory {path.absolute().parent} does not exist")


def _number(text: str) -> str:
    if not text.isdecimal():
        raise ConfigError(f"{text!r} is not a whole number")
    return text


def _answer_text(value: object) -> str:
    if value is None:
        return "null"
    return {True: "on", False: "off"}[value] if isinstance(value, bool) else str(value)
