"""Places the PostgreSQL servers of repmgr and Pgpool-II, and supplies what an administrator sets up by hand."""

from __future__ import annotations

import re
from pathlib import Path
from shlex import join, quote

from outlast.plugins._stack.gaps import code_of
from outlast.plugins._stack.loose.files import LooseFile
from outlast.plugins._stack.loose.proxies import backends, numbered
from outlast.plugins._stack.loose.site import PASSWORD, LooseSite, remote, swapped
from outlast.plugins._stack.model import FIRST_BOOT, StackHost
from outlast.plugins._stack.services import start_by_hand
from outlast.plugins.postgres.importers.conf_file import connection_options, version_in


def place_repmgr(site: LooseSite) -> None:
    """Add repmgr's nodes. The lowest node_id starts as the primary."""
    files = sorted(site.of("repmgr"), key=_node_id)
    first = files[0]
    nodes = [
        (site.add_node(file, remote([_login(file)["host"]]), file.settings.get("node_name", "db1")), file)
        for file in files
    ]
    for number, (host, address) in enumerate(
        site.add_other_nodes(first, *backends(site)), start=_node_id(files[-1]) + 1
    ):
        nodes.append((host, _copy(first, number, host.name, address)))
        if any(
            one.find(rf"\b({re.escape(site.nodes[0].address)}|{site.nodes[0].name})\b") for one in site.of("")
        ):
            site.note(
                first,
                "a script or another file names this node",
                "the lab's copies use it unchanged",
                decisive=True,
            )
    login = _login(first)
    user, database = login["user"], login.get("dbname", login["user"])
    passwords = {
        name: login.get("password") or _password(site, name)
        for name in (user, first.settings.get("replication_user") or user)
    }
    for host, file in nodes:
        stated = [*file.find(r"repmgr\b[^;&|\n]*(?:-f|--config-file)[ =]*(/[\w./-]+)")]
        stated += [path for one in site.of("") for path in one.find(r"/[\w./-]+/repmgr\.conf")]
        path = next(iter(stated), "/etc/repmgr.conf")
        server = _ServerSetup(
            site, host, file, file.settings.get("data_directory", ""), _login(file)["port"], passwords
        )
        site.run(host, "repmgrd", file, path)
        path = next(path for path, one in host.files.items() if one is file.file)
        repmgr = join([f"{server.programs}/repmgr", "-f", path])
        upstream = join(["-h", login["host"], "-p", login["port"], "-U", user, "-d", database])
        create = [
            *server.create(),
            *([f"createdb -p {quote(server.port)} {quote(database)}"] if database != "postgres" else []),
        ]
        if file is first:
            server.first_boot(*create, f"{repmgr} primary register")
        elif "witness" in f"{file.settings.get('node_name')} {file.path.name}":
            server.first_boot(*create, f"{repmgr} {upstream} witness register")
            site.note(file, "its name suggests a witness", "the lab registers it as one")
        else:
            server.first_boot(
                f"{repmgr} {upstream} --fast-checkpoint standby clone",
                server.start,
                f"{repmgr} standby register",
            )


def _node_id(file: LooseFile) -> int:
    return int(next(iter(file.find(r"^\s*node_id\W+(\d{1,9})")), 0))


def _login(file: LooseFile) -> dict[str, str]:
    return {"host": "", "port": "5432", "user": "postgres"} | connection_options(
        file.settings.get("conninfo", "")
    )


def _copy(file: LooseFile, number: int, name: str, address: str) -> LooseFile:
    text = re.sub(
        r"(?m)^[ \t]*conninfo.*",
        lambda line: swapped(line[0], {_login(file)["host"]: address}),
        file.file.text,
    )
    text = re.sub(r"(?m)^[ \t]*node_id\b.*", f"node_id={number}", text)
    return file.rewritten(re.sub(r"(?m)^[ \t]*node_name\b.*", f"node_name='{name}'", text))


def _password(site: LooseSite, user: str) -> str:
    pattern = rf"^(?:[^:\n]*:){{3}}{re.escape(user)}:(.+)"
    return next(
        (one for file in site.files if file.path.name.endswith("pgpass") for one in file.find(pattern)),
        PASSWORD,
    )


def place_backends(site: LooseSite) -> None:
    """Add the servers behind a Pgpool-II that has no other manager. The first starts as the primary."""
    file = site.of("pgpool")[0]
    names, ports = numbered(file, "backend_hostname"), numbered(file, "backend_port")
    if not names:
        raise file.refusal("this file names no backend")
    replicator = next(
        (rule.user for rule in site.rules if rule.is_replication and rule.user != "all"), "repl"
    )
    passwords = {replicator: _password(site, replicator)}
    for check in ("recovery", "health_check", "sr_check"):
        if user := file.settings.get(f"{check}_user", "" if check == "recovery" else "nobody"):
            passwords[user] = (
                file.settings.get(f"{check}_password") or passwords.get(user) or _password(site, user)
            )
    for number, name in names.items():
        host = site.add_node(file, remote([name]), "db1")
        server = _ServerSetup(
            site,
            host,
            file,
            numbered(file, "backend_data_directory").get(number, ""),
            ports.get(number, "5432"),
            passwords,
        )
        label = numbered(file, "backend_application_name").get(number, host.name)
        upstream = f"host={names[min(names)]} port={ports.get(min(names), 5432)}"
        upstream += f" user={replicator} application_name={label}"
        clone = join(
            [f"{server.programs}/pg_basebackup", "-NR", "-c", "fast", "-d", upstream, "-D", server.data]
        )
        server.first_boot(*(server.create() if host is site.nodes[0] else [clone, server.start]))


def _version(site: LooseSite) -> str:
    """Return the major version in the files' paths, or else the newest one that the distribution has installed."""
    paths = [
        path
        for file in site.of("repmgr", "pgpool", "postgresql", "unit", "")
        for path in file.find(r"/[\w./-]+")
    ]
    installed = sorted(path.parts[4] for path in Path("/usr/lib/postgresql").glob("??/bin/postgres"))
    return next(filter(None, map(version_in, paths)), ["15", *installed][-1])


class _ServerSetup:
    """Gives a host PostgreSQL's files and unit. file: the manager's. passwords: those of its roles."""

    def __init__(
        self,
        site: LooseSite,
        host: StackHost,
        file: LooseFile,
        data: str,
        port: str,
        passwords: dict[str, str],
    ) -> None:
        self.site, self.host, self.file, self.port, self.passwords = site, host, file, port, passwords
        version = _version(site)
        self.programs = file.settings.get("pg_bindir", "").rstrip("/") or f"/usr/lib/postgresql/{version}/bin"
        self.data = data or f"/var/lib/postgresql/{version}/main"
        self.directory = f"/etc/postgresql/{version}/main"
        self._configure()
        name = next(iter(file.find(r"systemctl\s+(?:re)?start\s+(postgres[\w@.-]*)")), "postgresql")
        name = site.run(host, "postgres", None, "", name.removesuffix(".service"))
        control = join([f"{self.programs}/pg_ctl", "-D", self.data])
        self._supply(
            f"/etc/systemd/system/{name}.service",
            f"[Service]\nUser=postgres\nType=forking\nPIDFile={self.data}/postmaster.pid\n"
            f"ExecStart={control} -l /var/log/postgresql/main.log start\n"
            f"ExecStop={control} -m fast stop\nExecReload={control} reload\n",
            "one that does not restart PostgreSQL",
        )
        # This decides whether a former primary comes back as a second one.
        if "auto" not in code_of(host.text(f"{self.directory}/start.conf")):
            start_by_hand(host, name)
        if not host.matching("*/start.conf"):
            site.note(
                file,
                "no file says whether PostgreSQL starts at boot",
                "it stays down in the lab, so the return of a failed node is not tested",
            )
        self.start = f"sudo systemctl start {quote(name)}"
        if not any(one.path.name.endswith("pgpass") for one in site.files):
            lines = "".join(f"*:*:*:{user}:{password}\n" for user, password in passwords.items())
            self._supply("/var/lib/postgresql/.pgpass", lines, "one for the manager's roles")

    def _supply(self, path: str, text: str, what: str) -> None:
        if path not in self.host.files:
            self.host.supply(path, text)
            self.site.note(self.file, f"there is no {Path(path).name}", f"the lab supplies {what}")

    def _configure(self) -> None:
        site, host = self.site, self.host
        main = site.pick(
            host, [one for one in site.of("postgresql") if re.search(r"postgresql(?!\.auto)", one.path.name)]
        )
        hba = f"{self.directory}/pg_hba.conf"
        if main:
            site.put(host, f"{self.directory}/postgresql.conf", main)
            hba = main.settings.get("hba_file", hba)
            if main.find(r"^\s*include_dir\W+conf\.d"):
                host.supply(f"{self.directory}/conf.d/.keep", "")
        if rules := site.pick(host, site.of("pg_hba")):
            site.put(host, hba, rules)
        for name in ("pg_ident.conf", "pg_ctl.conf", "start.conf"):
            if other := site.pick(host, [one for one in site.files if one.path.name == name]):
                site.put(host, f"{self.directory}/{name}", other)
        text = f"data_directory = '{self.data}'\nhba_file = '{hba}'\nlisten_addresses = '*'\nport = {self.port}\n"
        text += "wal_log_hints = on\n" + (
            "shared_preload_libraries = 'repmgr'\n" if site.of("repmgr") else ""
        )
        text += "wal_keep_size = 256MB\n" if float(_version(site)) >= 13 else ""
        text += (
            "include_dir = 'conf.d'\n" if any(one.path.parent.name == "conf.d" for one in site.files) else ""
        )
        self._supply(f"{self.directory}/postgresql.conf", text, "one with asynchronous replication")
        if not rules:
            self._supply(
                hba, "local all all trust\nhost all,replication all all trust\n", "one that admits every host"
            )

    def create(self) -> list[str]:
        """Return the commands that create and start a server with the manager's roles."""
        # The data directory points to the configuration, so that a script's plain "pg_ctl -D" works too.
        pointer = f"hba_file = '{self.directory}/pg_hba.conf'\ninclude '{self.directory}/postgresql.conf'"
        statements = [
            f"{'ALTER' if user == 'postgres' else 'CREATE'} USER {_quoted(user, chr(34))} "
            f"SUPERUSER REPLICATION PASSWORD {_quoted(password, chr(39))};"
            for user, password in self.passwords.items()
        ]
        return [
            join([f"{self.programs}/initdb", "-N", "-D", self.data]),
            f"echo {quote(pointer)} > {quote(self.data)}/postgresql.conf",
            self.start,
            f"echo {quote(' '.join(statements))} | psql -v ON_ERROR_STOP=1 -p {quote(self.port)}",
        ]

    def first_boot(self, *commands: str) -> None:
        """Supply the script that sets the server up, unless the user has one."""
        if own := self.site.pick(
            self.host, [one for one in self.site.files if one.path.name.endswith("first-boot.sh")]
        ):
            self.site.put(self.host, FIRST_BOOT, own)
        # The first commits cannot wait for a synchronous standby.
        head = ["#!/bin/bash", "set -e", "export PGOPTIONS='-c synchronous_commit=local'"]
        self._supply(
            FIRST_BOOT,
            "\n".join([*head, *commands, ""]),
            "one that sets up replication, with superuser roles",
        )


def _quoted(text: str, mark: str) -> str:
    return mark + text.replace(mark, mark * 2) + mark
