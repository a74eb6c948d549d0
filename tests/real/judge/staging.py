"""A real cluster that its administrator attaches to Outlast."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from judge.command import Invocation, Reply
from judge.failures import Failure
from judge.layouts import Production
from judge.waiting import until_ready

NAME = "staging"
CONFIGURATION = """
find /etc -type f ! -name 'postgresql.conf*' ! -name '*.backup' -exec md5sum {} + | sort
curl -s http://$(hostname):8008/config || :
find ~postgres -name pg_autoctl.cfg -exec md5sum {} +
systemctl is-active patroni patroni@15-main etcd haproxy keepalived pgbouncer pgautofailover || :
nft list ruleset
"""


class Staging:
    """A healthy cluster, and the commands that its administrator runs with only the application's password."""

    def __init__(self, production: Production, *variables: str) -> None:
        self.cluster, self.outlast = production.cluster, production.outlast
        self.site = production.cluster.site
        passfile = self.outlast.directory / "pgpass"
        passfile.touch(0o600)
        passfile.write_text(f"*:*:*:app:{self.cluster.secrets['APP_PASSWORD']}\n")
        self._desk = self.site.command("desk", "env", f"PGPASSFILE={passfile}", *variables)
        self.cluster.restore()

    def run(self, *arguments: str, timeout_s: float = 600) -> Reply:
        return self.outlast.run(*arguments, prefix=self._desk, timeout_s=timeout_s)

    def started(self, *arguments: str) -> AbstractContextManager[Invocation]:
        return self.outlast.started(*arguments, prefix=self._desk)

    def attach(self, *grants: str) -> dict:
        """Attach the cluster with the permission ``load`` and some others, and return what Outlast found."""
        access = ("--sudo", "--ssh-config", str(self.site.directory / "ssh_config"))
        allowed = ",".join(("load", *grants))
        reply = self.run(
            "attach", f"ssh://{','.join(self.site.hosts)}", *access, "--name", NAME, "--allow", allowed
        )
        assert reply.code == 0, reply.json
        return reply.json

    def drill(self, failure: Failure) -> Reply:
        file = self.outlast.directory / f"{failure.name}.yaml"
        file.write_text(json.dumps(failure.drill()))
        return self.run("drill", str(file), "--lab", NAME)

    @contextmanager
    def changed(self, host: str, change: str, undo: str) -> Iterator[None]:
        self.site.run(host, change)
        try:
            yield
        finally:
            self.site.run(host, undo)

    def configuration(self) -> dict[str, str]:
        return {host: self.site.run(host, CONFIGURATION) for host in self.site.hosts}

    def filtered_hosts(self) -> list[str]:
        return [host for host in self.site.hosts if "outlast" in self.site.run(host, "nft list tables")]

    def wait_for_fault(self) -> None:
        until_ready(lambda: "" if self.filtered_hosts() else "no host drops packets", "a fault", 400)

    def leftover_roles(self) -> str:
        (primary,) = self.cluster.primaries()
        return self.cluster.sql(primary, "select rolname from pg_roles where rolname = 'outlast_load'")
