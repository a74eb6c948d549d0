"""Redis with Sentinel: how a cluster starts, and how its nodes are probed."""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager

from redis.asyncio import Redis

from outlast.sdk import (
    ClusterError,
    ClusterSpec,
    Expected,
    MemberCluster,
    MemberLook,
    MemberSystem,
    NodeContent,
    NodeSpec,
    OutageModel,
    Program,
    Weakness,
    missing,
    program,
    scaled,
)
from outlast_redis.connection import GROUP, REDIS_PORT, SENTINEL_PORT, USER, connected, group_state
from outlast_redis.settings import SECTION, timeouts_s

SERVER, SENTINEL = "redis-server", "redis-sentinel"
REJOIN_S = 15.0
"""Sentinel waits 8 s before it demotes a former primary, which then copies the new primary's data."""
LOST_WRITES = Expected(
    ("lost_writes", "loss_window"), "Redis acknowledges writes before it replicates them", must=True
)


class RedisCluster(MemberCluster):
    """A server and a Sentinel on each node. The term is Sentinel's epoch, and a position is a replication offset."""

    process = SERVER
    managers = (SENTINEL,)
    port = REDIS_PORT
    lag_max = 1 << 20

    def client(self, name: str) -> AbstractAsyncContextManager[Redis]:
        """Connect to ``NODE`` or ``NODE/sentinel`` by its published port, which network faults do not affect."""
        return connected(
            "127.0.0.1", self.lab.published[name].port, self.credentials.password(USER), scaled(1)
        )

    def outage_model(self) -> OutageModel:
        """Allow for two failed elections. Sentinel waits twice its failover timeout after each."""
        down_after_s, failover_s = timeouts_s(self.spec)
        reason = f"down_after {down_after_s:g} + 4 × failover_timeout {failover_s:g} + rejoin {REJOIN_S:g}"
        return OutageModel(down_after_s + 4 * failover_s + REJOIN_S, reason)

    async def start_process(self, node: NodeSpec, process: str) -> None:
        """Start a server or a Sentinel. Both keep their role in their configuration file."""
        # Redis rewrites that file, which holds the password, with mode 0644 less the umask.
        private = ["sh", "-c", 'umask 077 && exec "$@"', "sh"]
        argv = [*private, program(process, self.spec.image), f"{process}.conf"]
        log = f"log/{process}.log"
        await self.lab.hosts[node.name].spawn(Program(process, argv, log, env=self.spec.environment))

    async def ask(self, node: NodeSpec) -> MemberLook:
        """Probe a node's server, and whether its Sentinel agrees."""
        async with self.client(node.name) as redis:
            info = await redis.info("replication")
        follows = info.get("master_host", node.address)
        leader = next((peer.name for peer in self.spec.nodes if peer.address == follows), "")
        epoch, trouble = await self._ask_sentinel(node, follows)
        if info.get("master_link_status", "up") != "up":
            trouble = "it is not connected to its primary"
        offset = info["master_repl_offset"]
        return MemberLook(leader, epoch, offset, offset, info["role"], trouble)

    async def _ask_sentinel(self, node: NodeSpec, primary: str) -> tuple[int, str]:
        """Return the epoch in which this address became the primary, and why Sentinel could not fail over now."""
        try:
            async with self.client(f"{node.name}/sentinel") as sentinel:
                group = await group_state(sentinel)
        except OSError:
            return 0, "its Sentinel is unreachable"
        if group["ip"] != primary:
            return 0, f"its Sentinel reports {group['ip']} as the primary"
        if min(group["num-slaves"], group["num-other-sentinels"]) < len(self.spec.nodes) - 1:
            return group["config-epoch"], "its Sentinel has not found all nodes"
        return group["config-epoch"], "" if group[
            "flags"
        ] == "master" else f"Sentinel reports {group['flags']}"

    async def position(self) -> int:
        """Return the primary's offset. With ``content``, this lets Outlast compare the replicas."""
        view = await self.view()
        if view.primary is None:
            raise ClusterError("the cluster has no primary")
        return view.node(view.primary).lsn or 0

    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return a digest of a node's data, or None until it has reached the position."""
        try:
            async with self.client(node) as redis:
                offset = (await redis.info("replication"))["master_repl_offset"]
                digest = await redis.execute_command("DEBUG", "DIGEST")  # type: ignore[no-untyped-call]
                keys = await redis.dbsize()
        except OSError:
            return None
        return NodeContent(node, offset, {"db0": digest}, {"db0": keys}) if offset >= position else None


class RedisSystem(MemberSystem[RedisCluster]):
    """Writes the configuration. The base class adds the hosts, starts the processes and waits."""

    name = "redis"
    cluster_type = RedisCluster
    users = (USER,)
    weaknesses = (Weakness("redis-partition", LOST_WRITES),)

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Refuse settings that Redis does not support."""
        if spec.sync != "off":
            return (
                "Redis replicates asynchronously; set sync=off, and use the workload's wait_replicas instead"
            )
        if SECTION.of(spec).min_replicas_to_write >= len(spec.nodes):
            return f"redis.min_replicas_to_write must be less than the number of nodes ({len(spec.nodes)})"
        return super().illegal(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Report a missing program or an unsupported setting."""
        return missing(SERVER, SENTINEL, image=spec.image) or self.illegal(spec)

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Publish each Sentinel too."""
        return {**super().ports(spec), **{f"{node.name}/sentinel": SENTINEL_PORT for node in spec.nodes}}

    async def configure(self, cluster: RedisCluster) -> None:
        """Write two private files on each host. The password is generated for this lab."""
        spec, password = cluster.spec, cluster.credentials.password(USER)
        primary = spec.primary()
        down_after_s, failover_s = timeouts_s(spec)
        replicas = [node for node in spec.nodes if node != primary]
        server = [
            f"port {REDIS_PORT}",
            f"requirepass {password}",
            f"masterauth {password}",
            "appendonly yes",
            f"appendfsync {'always' if spec.fsync else 'no'}",
            f"min-replicas-to-write {SECTION.of(spec).min_replicas_to_write}",
            "repl-diskless-sync-delay 0",
            "shutdown-on-sigterm force",  # or a replica ignores SIGTERM while it writes its first AOF
            "enable-debug-command yes",  # for DEBUG DIGEST
        ]
        sentinel = [
            f"port {SENTINEL_PORT}",
            f"requirepass {password}",
            f"sentinel monitor {GROUP} {primary.address} {REDIS_PORT} {len(spec.nodes) // 2 + 1}",
            f"sentinel auth-pass {GROUP} {password}",
            f"sentinel down-after-milliseconds {GROUP} {down_after_s * 1000:.0f}",
            f"sentinel failover-timeout {GROUP} {failover_s * 1000:.0f}",
            # Sentinel would find the replicas by itself, but only after 10 s.
            *(f"sentinel known-replica {GROUP} {node.address} {REDIS_PORT}" for node in replicas),
        ]
        for node in spec.nodes:
            role = [f"replicaof {primary.address} {REDIS_PORT}"] if node in replicas else []
            host = cluster.lab.hosts[node.name]
            await host.put(f"{SERVER}.conf", "\n".join([*server, *role, ""]).encode())
            await host.put(f"{SENTINEL}.conf", "\n".join([*sentinel, ""]).encode())
