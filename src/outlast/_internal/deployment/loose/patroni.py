"""Assigns the user's Patroni files to lab hosts, and supplies any missing nodes, passwords and pg_hba rules."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.deployment.discovery.kinds import PATRONI_FRAGMENT
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.formats.units import load_unit
from outlast._internal.deployment.formats.yaml import read_yaml
from outlast._internal.deployment.formats.yaml_editing import with_values
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.loose.files import LooseFile
from outlast._internal.deployment.loose.proxies import backends
from outlast._internal.deployment.loose.site import OPEN_RULES, LooseSite, extend_unit, remote, swapped
from outlast._internal.deployment.loose.stores import hosts_in, members, place_store, store_of
from outlast._internal.deployment.model.patroni import founding_seed
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.model.servers import SEED_DIRECTORY
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD

_INITDB: Final = "/etc/outlast/initdb.sh"
_DIRECTORY: Final = "/etc/patroni/patroni.d"
_LIVE_SIGNS: Final = {
    "synchronous_standby_names": "synchronous_",
    "synchronous_commit": "synchronous_commit",
    "restore_command": "restore_command",
    "recovery_min_apply_delay": "recovery_min_apply_delay",
}
"""Maps a parameter to the word in Patroni's configuration that would explain it."""
_OWN_VARIABLE: Final = re.compile(r"PATRONI_(NAME|\w+_CONNECT_ADDRESS)")
_OWN_ADDRESS_KEYS: Final = (
    *("postgresql.listen", "postgresql.connect_address", "postgresql.proxy_address"),
    *("restapi.listen", "restapi.connect_address", "raft.self_addr"),
)


def place_patroni(site: LooseSite) -> None:
    """Add a lab host for each Patroni node and DCS member to `site`, the lab layout being built. Raises ConfigError."""
    files = _with_variables(site)
    first = files[0]
    nodes = [(site.add_node(file, own_names(file), file.patroni.name.text or "db1"), file) for file in files]
    listings = backends(site)
    if len(files) == 1:
        listings += [
            site.replicas(),
            remote(endpoint.host for endpoint in store_of(first)[1]),
            *(list(members(file).values()) for file in site.of("etcd")),
        ]
    for host, address in site.add_other_nodes(first, *listings):
        nodes.append((host, _copy(first, host.name, address)))
        if _has_own_role(first.patroni):
            site.note(
                first,
                "this node has tags or partners of its own",
                "the lab's copies have the same",
                decisive=True,
            )
    place_store(site, nodes)
    if live := site.of("patronictl"):
        site.stack.live_settings = live[0].file
        site.placed.add(live[0].file.origin)
    dynamic = _dynamic(site, files)
    for host, file in nodes:
        section = file.patroni.postgresql(dynamic)
        unit = _run_patroni(site, host, file)
        if site.image_version:
            programs = f"/usr/lib/postgresql/{site.image_version}/bin"
            extend_unit(host, unit, f"Environment=PATH=/usr/local/bin:/usr/sbin:/usr/bin:{programs}")
        if file.variables and not file.variables.kind:
            own = load_unit(unit, host.files, host.text, host.name)
            variable_files = own.all("EnvironmentFile") if own else ["/etc/patroni_env.conf"]
            if variable_files:
                site.put(host, variable_files[0].lstrip("-"), file.variables)
        _supply_logins(site, host, file, unit)
        _place_server_files(site, host, file, section)
        if host.matching(f"{SEED_DIRECTORY}/*"):
            initdb = shlex.quote(str(PurePosixPath(section["bin_dir"].text, "initdb")))
            data = shlex.quote(section["data_dir"].text)
            host.supply(_INITDB, f'#!/bin/sh\nset -e\n{initdb} "$@"\ncp -R {SEED_DIRECTORY}/* {data}\n')
            extend_unit(host, unit, f"Environment=PATRONI_POSTGRESQL_BIN_INITDB={_INITDB}")
    seeds = {tuple(host.text(path) for path in host.matching(f"{SEED_DIRECTORY}/*")) for host in site.nodes}
    if len(seeds) > 1:
        site.note(
            first,
            "the nodes' data directories hold different files",
            "the standbys copy the primary's",
            decisive=True,
        )


def _run_patroni(site: LooseSite, host: StackHost, file: LooseFile) -> str:
    """Enable Patroni on a host, and return its unit's name.

    If the configuration is split into several files and the user gave no unit file, the lab starts Patroni with the
    directory of those files as its argument.
    """
    if not file.fragments:
        return site.run(host, "patroni", file, "/etc/patroni/patroni.yml")
    unit = site.run(host, "patroni", file, f"{_DIRECTORY}/{file.path.name}")
    if not host.matching(f"*/{unit}.service"):
        extend_unit(host, unit, "ExecStart=", f"ExecStart=/usr/bin/patroni {_DIRECTORY}")
        site.note(
            file, "no unit says how Patroni loads this file", "the lab merges the files of its directory"
        )
    return unit


def _is_for_one_node(setter: LooseFile) -> bool:
    return any(map(_OWN_VARIABLE.fullmatch, setter.patroni_variables))


def _with_variables(site: LooseSite) -> list[LooseFile]:
    """Return each node's Patroni file, combined with its ``PATRONI_*`` variables if it is clear which apply.

    The nodes may share one patroni.yml, while each node has its own unit or environment file.
    """
    files = site.of("patroni")
    setters = [file for file in site.of("unit", "") if file.patroni_variables]
    if len(setters) == 1 or (setters and len(files) == 1 and all(map(_is_for_one_node, setters))):
        return [replace(file, variables=setter) for file in files for setter in setters]
    return files


def _dynamic(site: LooseSite, files: list[LooseFile]) -> PatroniDynamicConfig:
    if live := site.of("patronictl"):
        return PatroniDynamicConfig.of(live[0].yaml)
    return PatroniDynamicConfig(founding_seed([file.patroni for file in files]))


def _has_own_role(local: PatroniLocalConfig) -> bool:
    """Return whether a file has settings that the other nodes probably do not share."""
    keys = ("tags.failover_priority", "tags.replicatefrom", "raft.partner_addrs")
    is_barred = not local.may_lead or local.barring_tag("sync") is not None
    return is_barred or not local.streams or any(local.settings[key] for key in keys)


def own_names(file: LooseFile) -> list[str]:
    """Return the names and addresses that a Patroni file gives for its own host."""
    values = [
        file.patroni.settings[f"{part}.{key}"].value
        for key in ("connect_address", "listen")
        for part in ("postgresql", "restapi")
    ]
    return remote(name for value in values for name in hosts_in(value))


def _copy(file: LooseFile, name: str, address: str) -> LooseFile:
    """Return a copy of a node's file and its fragments, adapted to another node. Raises ConfigError."""
    names = dict.fromkeys(own_names(file), address)
    first, *fragments = (_with_identity(part, name, names) for part in (file, *file.fragments))
    variables = file.variables
    if variables and _is_for_one_node(variables):
        variables = _variables_for(variables, name, names)
    return replace(first, fragments=tuple(fragments), variables=variables)


def _variables_for(setter: LooseFile, name: str, names: dict[str, str]) -> LooseFile:
    """Return a copy of a node's unit or environment file, with the name and addresses of another node."""
    text = re.sub(r"""(\bPATRONI_NAME=["']?)[^\s"']*""", rf"\g<1>{name}", setter.file.text)
    text = re.sub(r"\bPATRONI_\w+_(LISTEN|ADDRESS|SELF_ADDR)=\S+", lambda own: swapped(own[0], names), text)
    return setter.rewritten(text)


def _with_identity(file: LooseFile, name: str, names: dict[str, str]) -> LooseFile:
    """Return a copy of a file in which the node's name and addresses are replaced by those of another node."""
    stated = read_yaml(file.decoded, "patroni").entries
    addresses = (stated[key] for key in _OWN_ADDRESS_KEYS if stated.get(key))
    values = {setting.path: swapped(setting.text, names) for setting in addresses}
    if "name" in stated:
        values["name",] = name
    try:
        return file.rewritten(with_values(file.file.text, values))
    except NotEditableError:
        raise file.refusal(
            "Outlast cannot adapt this file to another node", "add the file of each node"
        ) from None


def _supply_logins(site: LooseSite, host: StackHost, file: LooseFile, unit: str) -> None:
    """Supply a user name or password for a Patroni login, such as the superuser's, if no node's file sets it.

    A password that only some nodes lack is not supplied, because that is a mistake that the lab should reveal.
    """
    replicator = next(
        (
            rule.user
            for rule in site.rules
            if rule.is_replication and rule.user.isidentifier() and rule.user != "all"
        ),
        "replicator",
    )
    configs = [other.patroni for other in site.of("patroni")]
    if any(config.has_old_logins for config in configs):
        # A PATRONI_* login variable would make Patroni ignore logins that are written in its older syntax.
        return
    for role, user in (("superuser", "postgres"), ("replication", replicator), ("rewind", "")):
        logins = [config.login(role) for config in configs]
        for key, value in (("username", user), ("password", RANDOM_PASSWORD)):
            variable = f"PATRONI_{role}_{key}".upper()
            is_stated = any(login[key].text for login in logins) or any(
                variable in file.code for file in site.files
            )
            if value and not is_stated and (user or any(login.entries for login in logins)):
                extend_unit(host, unit, f"Environment={variable}={value}")
                site.note(file, f"the {role} login has no {key}", f"the lab sets {variable}")


def _names_rules(site: LooseSite) -> bool:
    """Return whether any of Patroni's files has pg_hba rules, even in a section where they have no effect."""
    files = (
        read_yaml(file.file.as_written, file.kind)
        for file in site.of("patroni", PATRONI_FRAGMENT, "patronictl")
    )
    keys = (str(setting.path[-1]) for file in files for setting in file.entries.values())
    return any(key.startswith("pg_hba") for key in keys)


def _base_files(site: LooseSite, name: str) -> list[LooseFile]:
    """Return the files called `name` on which Patroni can base postgresql.conf, without those that it wrote itself."""
    files = []
    for file in site.files:
        if not file.path.name.endswith(name):
            continue
        if file.find(r"^\s*include\W+postgresql\.base\.conf"):
            site.placed.add(file.file.origin)
            site.note(
                file,
                "this file was written by Patroni",
                "the lab's Patroni writes its own; to test the live settings, add those of patronictl show-config",
                decisive=not site.of("patronictl") and _has_unstated_settings(site, file),
            )
        else:
            files.append(file)
    return files


def _has_unstated_settings(site: LooseSite, written: LooseFile) -> bool:
    """Return whether a postgresql.conf from Patroni shows a setting for failovers that Patroni's files lack."""
    stated = "\n".join(file.code for file in site.of("patroni", PATRONI_FRAGMENT))
    return any(written.settings.get(name) and key not in stated for name, key in _LIVE_SIGNS.items())


def _place_server_files(site: LooseSite, host: StackHost, file: LooseFile, section: FileSettings) -> None:
    data, stated = (section[key].text.rstrip("/") for key in ("data_dir", "config_dir"))
    directory = PurePosixPath(SEED_DIRECTORY if stated in ("", data) else stated)
    base = directory / (section["custom_conf"].text or "postgresql.conf")
    given = [file for file in site.files if file.path.name.endswith("postgresql.base.conf")]
    if conf := site.pick(host, given or _base_files(site, base.name)):
        site.put(host, str(base), conf)
    hba_file = section["parameters.hba_file"].text
    path = str(directory / (hba_file or "pg_hba.conf")).replace(
        f"{data or SEED_DIRECTORY}/", f"{SEED_DIRECTORY}/"
    )
    if rules := site.pick(host, site.of("pg_hba")):
        site.put(host, path, rules)
    elif not _names_rules(site):
        host.supply(path, OPEN_RULES)
        site.note(file, "no file has pg_hba rules", "the lab admits every host that has the password")
    elif not path.startswith(SEED_DIRECTORY) and (
        hba_file or file.patroni.settings["bootstrap.pg_hba"].value
    ):
        host.supply(path, "local all all peer\n")
        site.note(
            file, f"{path} is missing", "the lab starts with one that admits only local users", decisive=True
        )
    if str(directory) != SEED_DIRECTORY and f"{directory}/postgresql.conf" not in host.files:
        host.supply(f"{directory}/postgresql.conf", "# PostgreSQL's defaults\n")
        site.note(file, "config_dir has no postgresql.conf", "the lab supplies an empty one")
