"""The pg_auto_failover layout."""

from __future__ import annotations

from judge.cluster import FIRST, RealCluster
from judge.site import HOSTS, CommandFailed

MONITOR = "monitor"
AUTOCTL = "cd / && PGDATA=/var/lib/postgresql/15/main runuser -u postgres -- pg_autoctl"
SETTLED_STATES = """
select reportedstate from pgautofailover.node
where formationid = 'default' and reportedstate = goalstate and health = 1 order by reportedstate::text
"""


class AutoFailoverCluster(RealCluster):
    hosts = (*HOSTS, MONITOR)
    scripts = ("pg_auto_failover.sh",)
    switchover_command = f"{AUTOCTL} perform switchover"

    def build(self) -> None:
        self.configure((MONITOR, *HOSTS))
        for host in self.hosts:
            self.secrets[f"the key of {host}"] = self.site.run(host, "sed -n 5p ~postgres/15/main/server.key")
        self.create_application()
        self.wait_until_healthy()

    def route(self) -> list[str]:
        return [f"{self.dsn(host)} target_session_attrs=read-write" for host in HOSTS]

    def ask_monitor(self, statements: str) -> str:
        return self.sql(MONITOR, f"\\connect pg_auto_failover\n{statements}")

    def health_problem(self) -> str:
        try:
            states = self.ask_monitor(SETTLED_STATES).split()
        except CommandFailed as error:
            return str(error)
        if states != ["primary", "secondary", "secondary"]:
            return f"the nodes that have reached their goal are {states}"
        return super().health_problem()

    def restore(self) -> None:
        self.wait_until_healthy()
        if list(self.primaries()) != [FIRST]:
            self.site.run(FIRST, f"{AUTOCTL} perform promotion")
            self.wait_until_healthy()

    def kill_manager(self, host: str) -> None:
        self.site.run(host, "systemctl kill --kill-whom=main --signal=KILL pgautofailover")

    def start_manager(self, host: str) -> None:
        self.site.run(host, "systemctl start pgautofailover")
