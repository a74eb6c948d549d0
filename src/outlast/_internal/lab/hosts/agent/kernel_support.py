"""Detects which kernel features are available for network faults.

Each feature is tested once, by using it in the current network namespace and then undoing the change.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from typing import Final

from outlast._internal.lab.hosts.agent import messages
from outlast._internal.lab.net import nft, sockets
from outlast._internal.lab.net.base import KernelPart, Rule
from outlast._internal.lab.net.netlink import Netlink, NetlinkMessage
from outlast._internal.lab.net.queue import Queue
from outlast._internal.lab.net.rtnetlink import LOOPBACK, RtNetlink
from outlast._internal.lab.net.ruleset import with_netem

_TABLE: Final = "outlast-trial"
_CHAIN: Final = "trial"
_TRIAL_QUEUE: Final = 0xFFFF
_TRIAL_HANDLE: Final = 0x10000
_AT_BRIDGE: Final = (nft.FAMILY_BRIDGE, nft.HOOK_FORWARD)
_IN_HOST: Final = (nft.FAMILY_IPV4, nft.HOOK_PREROUTING)


class KernelSupport:
    """Tests kernel features on first use, and caches the results.

    Args:
        on_bridge: Whether the hosts are connected by a bridge that Outlast owns.
    """

    def __init__(self, route: RtNetlink, *, on_bridge: bool = True) -> None:
        self._route = route
        self._on_bridge = on_bridge

    def to_document(self) -> messages.Message:
        """Return, for each kernel feature, the reason why it is unavailable, or None if it is available."""
        return dict(self._missing)

    @cached_property
    def filters_on_bridge(self) -> bool:
        """Whether packets are dropped at the bridge. If not, the receiving host drops them."""
        if not self._on_bridge:
            return False
        return _reason("nftables on bridges", lambda: _try(*_AT_BRIDGE, nft.drop())) is None

    @property
    def can_reset(self) -> bool:
        """Whether the kernel can reset a connection."""
        return self._reset is None

    @property
    def native_queue(self) -> bool:
        """Whether nftables has its native queue expression. If not, the iptables NFQUEUE target is used."""
        return self._native_queue is None

    def assign(self, rules: Iterable[Rule]) -> list[Rule]:
        """Return the rules, and set ``by_netem`` on each rule that will use the netem qdisc for its delay.

        If this kernel lacks netem, the rules are returned unchanged.
        """
        wanted = list(rules)
        could = any(rule.conditions.suits_netem for rule in wanted)
        return with_netem(wanted) if could and self._netem is None else wanted

    def words(self, rule: Rule) -> list[str]:
        """Describe the kernel mechanisms that enforce a rule. The rule must come from ``assign``."""
        conditions = rule.conditions
        means = []
        cut_at = "at the bridge" if self.filters_on_bridge else "in the receiving host"
        shaped_at = "on the bridge's ports" if self._on_bridge else "on the sending host's device"
        if conditions.cuts:
            means.append(f"nftables drop {cut_at}")
        elif conditions.loss_percent:
            means.append(f"nftables numgen and drop {cut_at}")
        if conditions.duplicate_percent:
            means.append(f"nftables dup {shaped_at}")
        if conditions.rate_kbit:
            means.append(f"htb classes {shaped_at}")
        if rule.by_netem:
            means.append(f"netem {shaped_at}")
        if (conditions.holds and not rule.by_netem) or conditions.corrupt_percent:
            how = "nftables queue" if self.native_queue else "NFQUEUE target"
            means.append(f"{how} before routing in the receiving host")
        return means

    @cached_property
    def _missing(self) -> dict[str, str | None]:
        place = _AT_BRIDGE if self.filters_on_bridge else _IN_HOST
        return {
            KernelPart.DROP: _reason("nftables (CONFIG_NF_TABLES_IPV4)", lambda: _try(*place, nft.drop())),
            KernelPart.LOSS: _reason(
                "nftables numgen (CONFIG_NFT_NUMGEN)", lambda: _try(*place, [*nft.by_chance(1), *nft.drop()])
            ),
            KernelPart.DUPLICATE: _reason(
                "nftables dup on egress (CONFIG_NFT_DUP_NETDEV)",
                lambda: _try(nft.FAMILY_NETDEV, nft.HOOK_EGRESS, nft.duplicate(LOOPBACK), "lo"),
            ),
            KernelPart.QUEUE: self._queue_missing(),
            KernelPart.NETEM: self._netem,
            KernelPart.RATE: _reason("the htb qdisc (CONFIG_NET_SCH_HTB)", self._try_htb) or self._classes,
            KernelPart.RESET: self._reset,
        }

    @cached_property
    def _reset(self) -> str | None:
        return _reason("resetting connections (CONFIG_INET_DIAG_DESTROY)", _try_destroy)

    @cached_property
    def _native_queue(self) -> str | None:
        return _reason("nftables queue", lambda: _try_queue(native=True))

    @cached_property
    def _netem(self) -> str | None:
        return _reason("netem", self._try_netem) or self._classes

    @cached_property
    def _classes(self) -> str | None:
        """The reason why packets cannot be assigned to traffic classes, or None."""
        if self.filters_on_bridge or not self._on_bridge:
            return None
        return _reason(
            "nftables on devices (CONFIG_NF_TABLES_NETDEV)",
            lambda: _try(nft.FAMILY_NETDEV, nft.HOOK_INGRESS, nft.set_priority(_TRIAL_HANDLE), "lo"),
        )

    def _try_netem(self) -> None:
        self._route.add_htb(LOOPBACK, _TRIAL_HANDLE)
        try:
            self._route.add_delay_class(LOOPBACK, _TRIAL_HANDLE | 1, _TRIAL_HANDLE, delay_ms=0, jitter_ms=0)
        finally:
            self._route.remove_queue(LOOPBACK, _TRIAL_HANDLE)

    def _queue_missing(self) -> str | None:
        def bind() -> None:
            Queue(_TRIAL_QUEUE, whole=True).netlink.close()

        missing = _reason("NFQUEUE (CONFIG_NETFILTER_NETLINK_QUEUE)", bind)
        if missing or self.native_queue:
            return missing
        return _reason("nftables queue or the NFQUEUE target", lambda: _try_queue(native=False))

    def _try_htb(self) -> None:
        self._route.add_htb(LOOPBACK, _TRIAL_HANDLE)
        self._route.remove_queue(LOOPBACK, _TRIAL_HANDLE)


def _try_queue(*, native: bool) -> None:
    _try(*_IN_HOST, nft.queue(_TRIAL_QUEUE, native=native))


def _try_destroy() -> None:
    """Test that connections can be reset, by destroying a loopback connection. Raises OSError."""
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as trial,
    ):
        mine = [
            connection for connection in sockets.established() if connection.port == trial.getsockname()[1]
        ]
        if not mine or not sockets.destroy(mine[0]):
            raise OSError(errno.EOPNOTSUPP, "the test connection was not found")


def _try(family: int, hook: int, expressions: Sequence[nft.Expression], device: str | None = None) -> None:
    """Test nftables expressions, by creating a table with one rule and deleting it again. Raises OSError."""
    batch: list[NetlinkMessage] = [
        nft.new_table(family, _TABLE),
        nft.new_chain(family, _TABLE, _CHAIN, hook, 0, device),
        nft.new_rule(family, _TABLE, _CHAIN, expressions),
        nft.delete_table(family, _TABLE),
    ]
    with Netlink() as netlink:
        netlink.batch(batch)


def _reason(what: str, attempt: Callable[[], None]) -> str | None:
    try:
        attempt()
    except OSError as error:
        return f"{what} is not supported by this kernel, or not permitted for this user: {error.strerror or error}"
    return None
