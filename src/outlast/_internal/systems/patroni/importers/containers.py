"""Imports Patroni, Spilo and timescaledb-ha containers: their configuration, variables and DCS.

Source: Patroni documentation, "Environment Configuration Settings"; Spilo's ENVIRONMENT.rst.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path
from textwrap import dedent
from typing import Final

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.formats.templates import ANY_PLACEHOLDER
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.base.config.importers.importer import ReadsNodes
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.purpose import is_stock_spilo
from outlast._internal.deployment.compose.roles import MANAGED, ContainerRole
from outlast._internal.deployment.compose.shell import embedded, runs
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.deployment.formats.addresses import host_and_port, is_address
from outlast._internal.deployment.formats.etcd import option_name
from outlast._internal.deployment.formats.hba import REPLICATION
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.systems.patroni.importers.documents import (
    yaml_document,
)
from outlast._internal.systems.patroni.importers.etcd import options_in, take_etcd_options
from outlast._internal.systems.patroni.importers.patroni import old_rewind, read_patroni
from outlast._internal.translate.compose.readers import ContainerCluster
from outlast._internal.translate.draft import Draft, DraftNode, cluster_name
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.other_files import format_of
from outlast._internal.translate.postgres import note_unfilled_version
from outlast._internal.translate.records import NeededLogin
from outlast._internal.translate.walk import Walk

_PROGRAM: Final = r"patroni(?:\.py)?|launch\.sh"
_NODE_VARIABLE: Final = re.compile(
    r"PATRONI_(NAME|SCOPE|CONFIG|ENABLED|POSTGRESQL_|RESTAPI_(LISTEN|CONNECT)|ETCD|CONSUL|ZOOKEEPER|RAFT)|^SPILO_"
)
_SECTION: Final = re.compile(r"^(bootstrap|restapi|scope):", re.MULTILINE)
_STORE_VARIABLE: Final = re.compile(
    r"(?:PATRONI_)?(ETCD3?|CONSUL|ZOOKEEPER|EXHIBITOR|RAFT)_(?:HOSTS?|URL|PARTNER_ADDRS)"
)
_CREDENTIAL_VARIABLE: Final = re.compile(r"PATRONI_\w+_(USERNAME|PASSWORD)|PG(USER|PASSWORD)_\w+")
_DYNAMIC_VARIABLE: Final = re.compile(
    r"\w*(SYNCHRONOUS\w*|SYNC_MODE|_TTL|LOOP_WAIT|RETRY_TIMEOUT|MAXIMUM_LAG\w*|FAILSAFE\w*)|PATRONI_(BOOTSTRAP|POSTGRESQL_PARAMETERS)\w*"
)
_TAGS: Final = (
    "nofailover",
    "noloadbalance",
    "clonefrom",
    "nosync",
    "replicatefrom",
    "failover_priority",
    "sync_priority",
)
_DECISIVE: Final = re.compile(
    r"synchronous|ttl|loop_wait|retry_timeout|nofailover|nosync|failsafe|maximum_lag|^\s*$"
    r"|^\s+mode:|use_pg_rewind|use_slots|replicatefrom|_priority|_(start|stop)_timeout|check_timeline"
)
_PLAIN_IMAGE: Final = re.compile(r"postgres|python|debian|ubuntu|alpine|(rocky|alma)linux")
"""Matches the images that have no entrypoint which could render a template."""
_UNPARSABLE: Final = re.compile(r"^[ \t]*[\w.]+:[ \t]+(&\w+[ \t]+)?\{\{", re.MULTILINE)
_SPILO_LAG_BYTES: Final = 33_554_432


class PatroniContainers:
    """Recognises the containers that run Patroni in a Compose project, and imports their configuration."""

    starts = _PROGRAM

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Return the container's role as a Patroni node, or None if it does not appear to run Patroni."""
        source = _configuration(container)
        found = container.find(runs(_PROGRAM))
        variables = [value for key, value in container.env.items() if _NODE_VARIABLE.search(key)]
        installs = container.stage is not None and any("patroni" in run.text for run in container.stage.runs)
        is_named = bool(re.search("patroni|spilo", container.labels)) or bool(
            not container.stage
            and re.search(r"patroni[-_]?(node|pg|db|\d|$)", container.name)
            and container.repositories[-1:] != ["postgres"]
        )
        is_named = is_named or any(re.fullmatch(r"patroni.*\.ya?ml", name) for name in container.missing)
        runs_postgres = not found and any(
            runs("postgres").search(part.text) for part in container.own_command
        )
        is_stock = container.repositories == ["postgres"] and not container.command and not container.build
        if (
            runs_postgres
            or is_stock
            or not (
                found or variables or is_named or source or (installs and not container.find("pg_basebackup"))
            )
        ):
            return None
        at = found.at if found else variables[0].at if variables else container.image.at
        group = next(
            (value for key, value in container.env.items() if key.endswith("CITUS_GROUP")), None
        ) or _value(source, r"\s+group")
        if group and group != "0":
            return ContainerRole(
                MANAGED,
                at,
                excluded="a Citus worker is a separate cluster; only the coordinator's cluster is imported",
            )
        if _is_outside_raft(container, project):
            return ContainerRole(MANAGED, at, excluded="it has no Raft partners, so it is a separate cluster")
        name = str(container.variable("PATRONI_NAME") or "")
        if not name and (stated := _value(source, "name")):
            is_shared = sum(_value(_configuration(other), "name") == stated for other in project) > 1
            name = "" if is_shared else stated
        return ContainerRole(
            MANAGED,
            at,
            cluster=str(_scope(container) or _value(source, "scope")),
            name=name,
        )

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Import each node's configuration, then the variables that override it, then the DCS members."""
        is_given = draft.claims["patroni"][0] > MANAGED  # another file, such as a patroni.yml, shows Patroni
        # Set Spilo's defaults before Patroni's, because the first default for a key wins.
        if "spilo" in cluster.primary.labels:
            draft.default(("patroni", "maximum_lag_on_failover"), _SPILO_LAG_BYTES, "Spilo's default")
            draft.default(("patroni", "postgresql", "use_pg_rewind"), value=True, reason="Spilo's default")
        unseen = []
        for container, nodes in cluster.nodes.items():
            source = _configuration(container) or (None if is_given else _file_beside(draft, container))
            if not all([_take_configuration(draft, container, node, source) for node in nodes]):  # noqa: C419 - reads every node
                unseen.append(container)
            for node in nodes:
                _take_variables(draft, container, node)
        if unseen and not is_given:
            _report_unseen(draft, unseen[0])
        _compare_variables(draft, cluster)
        _take_store(draft, cluster)
        # If other hosts can reach the DCS, the project may be one of several, each on its own host.
        stores = cluster.others.get("etcd", [])
        if len(stores) == len(draft.dcs) == 1 and not stores[0].service.keys() & {"ports", "network_mode"}:
            draft.server_list = cluster.primary.at
        for container in (*cluster.nodes, *cluster.others.get("job", ()), *cluster.others.get("other", ())):
            if found := container.find(
                r"patronictl\b.*edit-config|PATCH\b.*/config|\bsed\b.*(synchronous|ttl|nofailover)|>>.*patroni\w*\.ya?ml"
            ):
                draft.warn(
                    found.at,
                    "a script changes Patroni's configuration; also import the output of patronictl show-config",
                )


def _is_outside_raft(container: Container, project: Sequence[Container]) -> bool:
    """Return whether a container uses Patroni's Raft DCS on its own, apart from the project's Raft cluster.

    That is the case if other containers list Raft partners, but this container lists none and is not in their
    lists.
    """
    partners = " ".join(other.variable("PATRONI_RAFT_PARTNER_ADDRS") or "" for other in project).strip()
    own = container.variable("PATRONI_RAFT_SELF_ADDR")
    return bool(
        own and partners and own not in partners and not container.variable("PATRONI_RAFT_PARTNER_ADDRS")
    )


def _scope(container: Container) -> Text | None:
    return container.variable("PATRONI_SCOPE") or (
        container.variable("SCOPE") if "spilo" in container.labels else None
    )


def _configuration(container: Container) -> Source | None:
    if text := container.variable("SPILO_CONFIGURATION", "PATRONI_CONFIGURATION"):
        return replace(embedded(text), text=dedent(embedded(text).text))
    return None if is_stock_spilo(container) else _given_file(container)


def _given_file(container: Container) -> Source | None:
    return container.configuration(lambda source: _SECTION.search(source.text) is not None)


def _check_rendered(draft: Draft, container: Container, source: Source) -> None:
    """Record an error if Patroni is started directly on a template that is not valid YAML."""
    template = _UNPARSABLE.search(source.text)
    command = " ".join(part.text.strip() for part in container.command)
    started = re.fullmatch(r"(?:\S*python3? )?(?:\S*/)?patroni (\S+)", command)
    if not (
        template and started and container.stage and any(map(_PLAIN_IMAGE.fullmatch, container.repositories))
    ):
        return
    is_given = any(file.target == started[1] and file.source for file in container.files)
    if is_given and not any(Path(started[1]).name in run.text for run in container.stage.runs):
        at = At(source.file, source.text.count("\n", 0, template.end()) + 1, "")
        text = "Patroni cannot start, because nothing in the project renders this template"
        draft.warn(at, text)
        draft.start_error = at.error(
            text, hint="replace each {{ … }} with its value, or use the rendered file"
        )


def _with_address_variables(document: Document, container: Container) -> Document:
    """Return the document with each of its addresses replaced by the variable that overrides it, if there is one."""
    for path in product(("postgresql", "restapi"), ("listen", "connect_address")):
        section = document.data.get(path[0])
        value = container.variable(f"PATRONI_{'_'.join(path).upper()}")
        if value and isinstance(section, dict) and path[1] in section:
            document = document.with_value(path, str(value), document.place(path))
    return document


def _value(source: Source | None, key: str) -> str:
    """Return a YAML key's value by text search, or "" unless it is a single word without a template placeholder."""
    match = re.search(
        rf"""(?m)^{key}:[ \t]*["']?([\w.-]+)["']?[ \t\r]*(#.*)?$""", source.text if source else ""
    )
    return match[1] if match and not ANY_PLACEHOLDER.search(match[1]) else ""


def _file_beside(draft: Draft, container: Container) -> Source | None:
    """Return the only Patroni file next to the Compose file, if an image that was built elsewhere may contain it."""
    if container.stage or container.missing or "spilo" in container.labels:
        return None
    files = [
        str(path) for path in Path(container.at.file).parent.glob("patroni*.y*ml") if not path.is_symlink()
    ]
    if len(files) != 1 or format_of(files[0]) != "patroni":
        return None
    draft.warn(At(files[0], None, ""), f"the image {shown(container.image)} is assumed to contain this file")
    return Source.read(files[0])


def _take_configuration(draft: Draft, container: Container, node: DraftNode, source: Source | None) -> bool:
    """Import a container's patroni.yml. Return False if the file is missing or is an unparsable template.

    Spilo needs no file, because it has its own template.
    """
    is_spilo = "spilo" in container.labels
    if is_stock_spilo(container) and (unread := _given_file(container)):
        text = (
            "Spilo does not read this file, and neither does the lab; put its settings in SPILO_CONFIGURATION"
        )
        draft.leave_out(At(unread.file, None, ""), text, harmless=True)
        draft.warn(At(unread.file, None, ""), text, harmless=True)
    if source is None and (not is_spilo or container.missing):
        return False
    source = source or Source(container.at.file, "\n" * ((container.at.line or 1) - 1))
    _check_rendered(draft, container, source)
    lines = source.text.splitlines()
    if is_spilo and not re.search(r"(?m)^(bootstrap:|\{)", source.text):
        lines.append("bootstrap: {dcs: {}}")  # Spilo's own template supplies this section
    is_template = False
    for number, line in enumerate(lines):
        if unfilled := ANY_PLACEHOLDER.search(line.partition("#")[0]):
            is_template = True
            _drop_unfilled(
                draft, lines, At(source.file, number + 1, line.partition(":")[0].strip()), unfilled
            )
        elif re.match(r"(name|scope):", line) and (line[0] == "n" or _scope(container)):
            # Drop ``name``, because the node already has its name. Drop ``scope`` if a variable overrides it.
            lines[number] = ""
    edited = replace(source, text="\n".join(lines))
    try:
        document = _with_address_variables(yaml_document(edited, draft), container)
    except ConfigError:
        if is_template:
            return False
        raise
    importer = IMPORTERS["patroni"]  # a plugin may have replaced the built-in importer
    read = importer.read_node if isinstance(importer, ReadsNodes) else read_patroni
    read(document, source.file, draft, node)
    walk = Walk(document, draft, source.file)
    if not container.variable("PATRONI_SUPERUSER_USERNAME", "PATRONI_REPLICATION_USERNAME") and not is_spilo:
        old_rewind(walk)
    for section in ("postgresql", "restapi"):
        address = walk.text(section, "connect_address")
        if address and not container.variable(f"PATRONI_{section.upper()}_CONNECT_ADDRESS"):
            _check_own(draft, container, address, walk.at(section, "connect_address"))
    return True


def _check_own(draft: Draft, container: Container, address: str, at: At) -> None:
    if not container.is_named_in(address) and container.text("network_mode") != "host":
        yours = f"{shown(address)} is not an address of the container {container.name}"
        draft.differ(at, yours, "in the lab, all nodes can reach each other")


def _drop_unfilled(draft: Draft, lines: list[str], at: At, unfilled: re.Match[str]) -> None:
    """Blank a line of patroni.yml whose template placeholder is filled in only when the container starts.

    Warn if the lost setting could affect a failover.
    """
    number, line = (at.line or 1) - 1, unfilled.string
    before, lines[number] = line[: unfilled.start()], ""
    # The placeholder is the key of a YAML mapping, such as a user name, so blank the lines nested under it too.
    if not before.strip() and line[unfilled.end() :].strip() == ":":
        for below in range(number + 1, len(lines)):
            if lines[below][: len(before) + 1].strip():
                break
            lines[below] = ""
    elif at.key == "bin_dir":
        note_unfilled_version(draft, line, at)
    elif _DECISIVE.search(before):
        draft.warn(
            at,
            f"{at.key[:40]} is ignored because {unfilled[0][:40]} is substituted at run time; specify the value with "
            "--set",
            about_sync="sync" in (at.key + unfilled[0]).lower(),
        )
        if "synchronous" in line or not before.strip():
            draft.unknown(Fact.SYNC, "filled in at run time", at)
        elif re.search("ttl|loop_wait|retry_timeout", line):
            draft.unknown(Fact.TIMING, "filled in at run time", at)
    else:
        is_identity = at.key in (
            "name",
            "scope",
            "listen",
            "connect_address",
            "data_dir",
            "username",
            "password",
        )
        key = at.key if at.key.isidentifier() else "this line"
        draft.leave_out(
            replace(at, key=key), "the value is a placeholder, so it is not imported", harmless=is_identity
        )


def _take_variables(draft: Draft, container: Container, node: DraftNode) -> None:
    if scope := _scope(container):
        draft.take(scope.at, ("name",), cluster_name(scope), precedence=Precedence.OVERRIDE)
    if address := container.variable("PATRONI_POSTGRESQL_CONNECT_ADDRESS"):
        host = host_and_port(address, 5432)[0]
        _check_own(draft, container, address, address.at)
        node.hosts |= set() if host in ("", "localhost", "127.0.0.1", "0.0.0.0") else {host}
        draft.accept(address.at, f"the node {node.name}", key=("nodes", node.name))
    used = " ".join(source.text for file in container.files if (source := file.source))
    for key, value in container.env.items():
        if _DYNAMIC_VARIABLE.fullmatch(key) and value and not re.search(rf"\${{?{key}\b", used):
            draft.leave_out(value.at, "Patroni does not read this variable")
            draft.warn(
                value.at,
                f"{key} is ignored because Patroni does not read it; if your image uses it, specify the setting with "
                "--set",
                about_sync="sync" in key.lower(),
            )
        elif (tag := re.sub("^PATRONI_TAGS?_", "", key).lower()) in _TAGS and value and tag not in node.tags:
            draft.warn(
                value.at,
                f"the {tag} tag of {node.name} is ignored, because Outlast cannot confirm that the image reads this "
                "variable",
            )


def _compare_variables(draft: Draft, cluster: ContainerCluster) -> None:
    """Record the environment variables that must be equal on all nodes, for a later comparison.

    Also record the replication login, so that the user's pg_hba rules are later checked against it.
    """
    for container in cluster.nodes:
        with draft.copy_of("Patroni's variables", container.at):
            for key, value in container.env.items():
                if _CREDENTIAL_VARIABLE.fullmatch(key):
                    draft.expect_same(value.at, ("environment", key), str(value))
                elif _STORE_VARIABLE.fullmatch(key) and "RAFT" not in key:
                    draft.expect_same(value.at, ("dcs", key), str(sorted(words_of(value.strip("[]")))))
                    if container is not cluster.primary:
                        draft.accept(value.at, "the members of the DCS")
    user = cluster.primary.variable("PATRONI_REPLICATION_USERNAME")
    # Spilo generates its own pg_hba rules.
    if "spilo" not in cluster.primary.labels and (user or not draft.logins):
        draft.logins.append(NeededLogin("replication", REPLICATION, str(user) if user else None))


def _report_unseen(draft: Draft, container: Container) -> None:
    missing = [text for text in container.missing if re.search(r"\.ya?ml|Dockerfile", text)]
    where = f"in {missing[0]}, which is missing" if missing else "inside the image"
    at = missing[0].at if missing else container.image.at
    for fact in (Fact.SYNC, Fact.TIMING):
        draft.unknown(fact, f"set {where}", at)
    draft.warn(
        at,
        f"Patroni's configuration is {where}; also import your patroni.yml or the output of patronictl show-config",
    )


def _take_store(draft: Draft, cluster: ContainerCluster) -> None:
    """Import the DCS members from the project's containers, or else from the hosts that the nodes list."""
    stated = [
        (match[1].lower(), value)
        for key, value in cluster.primary.env.items()
        if value and (match := _STORE_VARIABLE.fullmatch(key))
    ]
    for store, value in stated:
        if store == "etcd":
            draft.change(value.at, "in the lab, Patroni uses the etcd v3 API (etcd3)")
        elif store != "etcd3":
            draft.warn(value.at, f"the lab uses etcd instead of {store}, so {store} is not tested")
        hosts = [host_and_port(host, 2379) for host in words_of(value.strip("[]"))]
        if store == "raft" and (own := cluster.primary.variable("PATRONI_RAFT_SELF_ADDR")):
            hosts.append(host_and_port(own))
        # An unset variable leaves the host name empty, but the entry still counts as a member.
        draft.dcs = {f"{host or f'unset{n}'}:{port}": value.at for n, (host, port) in enumerate(hosts)}
        draft.accept(value.at, f"dcs: {len(draft.dcs)} (etcd members)", key=("dcs",))
    kind = next((kind for kind in ("etcd", "consul", "zookeeper") if kind in cluster.others), None)
    members = cluster.others.get(kind or "", [])
    named = [member for member in members if member.is_named_in(" ".join(draft.dcs))]
    for address, at in draft.dcs.items() if members else ():
        if not any(member.is_named_in(address) for member in members):
            draft.differ(
                at, f"no DCS container has the address {shown(address)}", "the lab's nodes reach all members"
            )
    if named:
        peers = " ".join([*named[0].env.values(), *(script.text for script in named[0].startup)])
        joined = [member for member in members if member in named or member.is_named_in(peers)]
        members = joined if kind == "etcd" and (len(joined) > 1 or "2380" in peers) else members
    if members and (
        len(named) >= len(draft.dcs) or sum(member.copies for member in members) >= len(draft.dcs)
    ):
        if 0 < len(draft.dcs) < len(members):
            yours = f"Patroni lists only {len(draft.dcs)} of the {len(members)} DCS members"
            draft.differ(next(iter(draft.dcs.values())), yours, "the lab's nodes list all of them")
        draft.dcs = {}
        for member in members:
            host = next(filter(is_address, sorted(member.hosts)), member.name)
            draft.dcs |= {
                f"{host}{f'-{copy}' if copy else ''}:2379": member.at for copy in range(member.copies)
            }
            draft.accept(member.at, "an etcd member")
    for member in members if kind == "etcd" else ():
        options = {
            option_name(key): (str(value), value.at)
            for key, value in member.env.items()
            if key[:5] == "ETCD_"
        }
        options |= {name: stated for part in member.command for name, stated in options_in(part)}
        take_etcd_options(draft, options, member.at)
        peers = options.get("initial-cluster", ("",))[0]
        if members[1:] and not all(other.is_named_in(peers) for other in members):
            draft.differ(
                member.at, "no initial-cluster lists all etcd members", "the lab's members form one cluster"
            )
    if not members and len(draft.dcs) <= 1:
        _take_colocated_store(draft, cluster)
    if kind not in (None, "etcd") and not stated:
        draft.warn(members[0].at, f"the lab uses etcd instead of {kind}, so {kind} is not tested")


def _take_colocated_store(draft: Draft, cluster: ContainerCluster) -> None:
    """Add an etcd member for each database node whose container also runs etcd."""
    started = {
        f"{node.name}-etcd:2379": found.at
        for container, nodes in cluster.nodes.items()
        if (found := container.find(runs("etcd")))
        for node in nodes
    }
    if started:
        draft.dcs = started
        draft.warn(
            next(iter(started.values())),
            "your database containers also run etcd; the lab runs etcd on separate hosts, so its members survive a "
            "node failure",
        )
