"""Detects a firewall that drops traffic between a lab's containers.

When br_netfilter is loaded, as it is with Docker, packets that cross a bridge pass through the iptables
FORWARD chain. If the daemon runs with ``--iptables=false``, or its rules were flushed, no rule of Docker's
accepts them there.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import subprocess
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.per_host_firewall import RemoteHost
from outlast._internal.lab.hosts.base import Lab

TIMEOUT_S: Final = 5.0
ACCEPT_BRIDGED: Final = "FORWARD -i br-+ -o br-+ -m physdev --physdev-is-bridged -j ACCEPT"
"""An iptables rule that accepts packets which stay on one of Docker's bridges."""


async def require_traffic(lab: Lab, name: str, address: str) -> None:
    """Raise UnavailableError unless the lab's control container can connect to the running host at ``address``."""
    host = RemoteHost(name, address, lab.folder / "hosts" / name / INIT_SOCKET)
    listener, _is_free = await asyncio.to_thread(host.open_receiver, 0, stream=True)
    with listener:
        try:
            (await lab.dial(address, listener.getsockname()[1], scaled(TIMEOUT_S))).close()
        except OSError as error:
            dropping = await asyncio.to_thread(dropping_programs)
            cause = (
                "the policy of the iptables FORWARD chain is DROP, and no rule accepts their packets"
                if dropping
                else "a firewall on this machine may block packets that cross Docker's bridge"
            )
            raise UnavailableError(
                f"the lab's containers cannot reach each other: {cause}",
                hint="restart Docker without --iptables=false, so that it adds its rules; or run "
                f"{(dropping or ['iptables'])[0]} -A {ACCEPT_BRIDGED}; or use --runtime netns",
            ) from error


def dropping_programs() -> list[str]:
    """Return the path of each iptables variant (nftables or legacy) whose FORWARD chain has the policy DROP."""
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    names = ["iptables-nft" if shutil.which("iptables-nft", path=path) else "iptables"]
    with contextlib.suppress(OSError):
        # Check that the legacy table exists first, because listing it with iptables-legacy would create it.
        if "filter" in Path("/proc/net/ip_tables_names").read_text().split():
            names.append("iptables-legacy")
    dropping = []
    for program in filter(None, (shutil.which(name, path=path) for name in names)):
        with contextlib.suppress(OSError, subprocess.SubprocessError):
            argv = [program, "-w", "-S", "FORWARD"]
            listed = subprocess.run(argv, capture_output=True, timeout=scaled(TIMEOUT_S), check=True)
            if b"-P FORWARD DROP" in listed.stdout:
                dropping.append(program)
    return dropping
