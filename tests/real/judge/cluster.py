"""What the clusters of all layouts have in common."""

from __future__ import annotations

import secrets
import shlex
from abc import ABC, abstractmethod
from contextlib import suppress
from pathlib import Path

from judge.site import ADDRESSES, HOSTS, MACHINES, Site
from judge.sql import QueryFailed, query
from judge.waiting import until_ready

LAYOUTS = Path(__file__).parents[1] / "layouts"
FIRST = HOSTS[0]
"""A lab starts with the first host as its primary, so each trial does too."""
STANDBYS = HOSTS[1:]

PASSWORDS = (
    "APP_PASSWORD",
    "API_PASSWORD",
    "BACKUP_PASSWORD",
    "ETCD_TOKEN",
    "MONITOR_PASSWORD",
    "REPLICATION_PASSWORD",
    "STATISTICS_PASSWORD",
    "SUPERUSER_PASSWORD",
    "VRRP_PASSWORD",
)
PSQL = "runuser -u postgres -- /usr/lib/postgresql/15/bin/psql -XqAt -v ON_ERROR_STOP=1"


class RealCluster(ABC):
    """A PostgreSQL cluster on a site, with a table ``orders`` for the application.

    Attributes:
        scripts: The files in layouts/ that configure each machine.
        secrets: Everything that must not appear in a collected copy, by name.
    """

    hosts: tuple[str, ...] = HOSTS
    scripts: tuple[str, ...]
    switchover_command: str

    def __init__(self, site: Site) -> None:
        self.site = site
        self.secrets = {name: f"Canary{secrets.token_hex(8)}" for name in PASSWORDS}

    @abstractmethod
    def build(self) -> None:
        """Set the cluster up on new machines."""

    @abstractmethod
    def route(self) -> list[str]:
        """Return the connection strings that the application tries, in order."""

    @abstractmethod
    def restore(self) -> None:
        """Make the cluster healthy with the first host as its primary, as a DBA would."""

    @abstractmethod
    def kill_manager(self, host: str) -> None: ...

    @abstractmethod
    def start_manager(self, host: str) -> None: ...

    def configure(self, hosts: tuple[str, ...] = HOSTS, **more: str) -> None:
        variables = {**self.secrets, **more, "ADMIN_KEY": (self.site.directory / "key.pub").read_text()}
        script = "".join(f"{name}={shlex.quote(value.strip())}\n" for name, value in variables.items())
        script += "".join((LAYOUTS / name).read_text() for name in ("base.sh", *self.scripts))
        ioctl = (MACHINES / "softdog_ioctl.py").read_text()
        for host in hosts:
            self.site.wait_for_boot(host)
            self.site.run(host, "cat > /opt/softdog.py", (MACHINES / "softdog.py").read_text())
            self.site.run(host, "cat >> /etc/python3.11/sitecustomize.py", ioctl)
            self.site.run(host, "cat > /run/configure; bash -eu /run/configure; rm /run/configure", script)

    def create_application(self) -> None:
        self.sql(
            FIRST,
            f"""
            create role app login password '{self.secrets["APP_PASSWORD"]}' in role pg_read_all_stats;
            select 'create database shop' where not exists (select from pg_database where datname = 'shop') \\gexec
            alter database shop owner to app;
            \\connect shop
            set role app;
            create table orders (id text primary key);
            """,
        )

    def sql(self, host: str, statements: str) -> str:
        """Run statements as the superuser."""
        return self.site.run(host, PSQL, statements)

    def dsn(self, host: str, port: int = 5432) -> str:
        login = f"user=app password={self.secrets['APP_PASSWORD']} dbname=shop"
        return f"host={ADDRESSES[host]} port={port} {login} gssencmode=disable"

    def primaries(self) -> dict[str, list[str]]:
        """Return each server that is not in recovery, with the sync_state of each standby that streams from it."""
        statement = """
            select array_to_string(array(select sync_state from pg_stat_replication where state = 'streaming'), ' ')
            where not pg_is_in_recovery()
        """
        found = {}
        for host in HOSTS:
            with suppress(QueryFailed):
                for states in query(self.site, self.dsn(host), statement):
                    found[host] = states.split()
        return found

    def waits_for_standby(self) -> bool:
        """Return whether PostgreSQL has a synchronous standby, whatever the manager reports."""
        return any({"sync", "quorum"} & set(states) for states in self.primaries().values())

    def health_problem(self) -> str:
        """Return what is missing for one primary with two streaming standbys, or an empty string."""
        primaries = self.primaries()
        if [len(standbys) for standbys in primaries.values()] != [2]:
            return f"the primaries and their streaming standbys are {primaries}"
        return ""

    def write_problem(self) -> str:
        """Return why the application cannot write, or an empty string."""
        errors = []
        for dsn in self.route():
            try:
                query(self.site, dsn, "insert into orders values (gen_random_uuid())")
                return ""
            except QueryFailed as error:
                errors.append(str(error))
        return f"a write failed: {errors}"

    def wait_until_healthy(self) -> None:
        until_ready(lambda: self.health_problem() or self.write_problem(), "a healthy cluster", 180)
