"""The repmgr layout."""

from __future__ import annotations

import subprocess

from judge.cluster import FIRST, STANDBYS, RealCluster
from judge.site import HOSTS

REPMGR = "runuser -u postgres -- repmgr -f /etc/repmgr.conf"
SERVER = "postgresql@15-main"


def rejoin_command(primary: str) -> str:
    """Return the runbook for a former primary whose PostgreSQL was shut down cleanly."""
    source = f"'host={primary} user=repmgr dbname=repmgr'"
    return f"cd / && {REPMGR} node rejoin -d {source} --force-rewind && systemctl restart repmgrd"


class RepmgrCluster(RealCluster):
    scripts = ("repmgr.sh",)

    def build(self) -> None:
        key = self.site.directory / "postgres-key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=30)
        self.secrets["POSTGRES_KEY_LINE"] = key.read_text().splitlines()[4]
        self.configure(POSTGRES_PRIVATE_KEY=key.read_text())
        self.site.run(FIRST, f"systemctl start {SERVER}")
        self.sql(
            FIRST,
            f"""
            create role repmgr superuser login password '{self.secrets["REPLICATION_PASSWORD"]}';
            create database repmgr owner repmgr;
            """,
        )
        self.create_application()
        self._replicate_from_first()

    def route(self) -> list[str]:
        return [f"{self.dsn(host)} target_session_attrs=read-write" for host in HOSTS]

    def restore(self) -> None:
        """After a failover, keep the first host's data and clone the others again. That also ends a split brain."""
        if list(self.primaries()) == [FIRST] and not self.health_problem():
            return
        for host in HOSTS:
            self.site.wait_for_boot(host)
            self.site.run(host, "systemctl stop repmgrd")
        for host in STANDBYS:
            self.site.run(host, f"systemctl stop {SERVER}")
        self.site.run(FIRST, f"systemctl start {SERVER}")
        self.sql(
            FIRST,
            """
            select pg_promote() where pg_is_in_recovery();
            \\connect repmgr
            drop extension repmgr cascade;
            """,
        )
        self._replicate_from_first()

    def _replicate_from_first(self) -> None:
        self.site.run(FIRST, f"{REPMGR} primary register")
        for host in STANDBYS:
            self.site.run(
                host,
                f"""
                rm -rf /var/lib/postgresql/15/main
                {REPMGR} standby clone -h {FIRST} -U repmgr -d repmgr --fast-checkpoint
                systemctl start {SERVER}
                {REPMGR} standby register --wait-sync=30
                """,
            )
        for host in HOSTS:
            self.start_manager(host)
        self.wait_until_healthy()

    def kill_manager(self, host: str) -> None:
        self.site.run(host, "kill -KILL $(cat /run/repmgrd.pid)")

    def start_manager(self, host: str) -> None:
        self.site.run(host, "systemctl restart repmgrd")
        is_running = "select 1 / repmgr.repmgrd_is_running()::int"
        self.site.wait_for(
            host, f"runuser -u postgres -- psql repmgr -c '{is_running}'", f"repmgrd on {host}"
        )
