"""Serves pgBalancer's clients, which send no token: decides whom to admit, and gives responses their form.

A client with a token never gets these forms, so its fields have the same types whatever ``pgpool.rest_auth`` is.

Source: bctl/bctl.c and src/rest_api/pgbalancer_rest_api.c in pgElephant/pgBalancer.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Network, ip_address
from typing import Any, Final

from fastapi import Request
from pydantic import BaseModel

from outlast._internal.systems.pgpool.pcp import WatchdogInfo
from outlast._internal.systems.pgpool.rest.bodies import (
    BackendNode,
    HealthStats,
    Nodes,
    Processes,
    Status,
    Watchdog,
    WatchdogMembers,
)

_LOOPBACK_HOST: Final = re.compile(r"(localhost|127\.0\.0\.1)(:\d+)?", re.IGNORECASE)
_BROWSER_HEADERS: Final = frozenset({"origin", "referer", "sec-fetch-site"})
_PROXY_HEADERS: Final = frozenset({"forwarded", "via", "x-forwarded-for", "x-real-ip"})


def refusal(request: Request, lab_network: IPv4Network) -> str | None:
    """Return why a request needs a token, or None if it comes from a program on this machine."""
    headers = request.headers
    # A lab's ports are published only on 127.0.0.1, and are forwarded from an address in the lab's network.
    # Another machine may have a route to a container, but then keeps its own address.
    if request.client is None or ip_address(request.client.host) not in lab_network:
        return "the request comes from another machine"
    if _PROXY_HEADERS.intersection(headers):
        return "the request comes through a proxy"
    # A page can make its own name resolve to 127.0.0.1 (DNS rebinding). Browsers send no Sec-Fetch-Site to that name.
    if not _LOOPBACK_HOST.fullmatch(headers.get("host", "")):
        return "the request is not addressed to localhost or 127.0.0.1"
    # An old browser may load an image without any of these headers.
    if _BROWSER_HEADERS.intersection(headers) or headers.get("user-agent", "").startswith("Mozilla/"):
        return "the request comes from a web browser"
    return None


def pgbalancer_form(body: BaseModel) -> Any:
    """Return a response as the JSON that pgBalancer's clients expect."""
    document = body.model_dump(mode="json")
    match body:
        case Status():
            document["nodes"] = len(body.nodes)
        case Nodes():
            document["nodes"] = [_node_fields(node) for node in body.nodes]
        case BackendNode():
            document = _node_fields(body)
            document["nodes"] = [_node_fields(body)]  # bctl prints even one node from this list
        case HealthStats():
            all_up = all(node.get("Status") in ("up", "waiting") for node in body.nodes.values())
            document["health"] = "healthy" if all_up else "unhealthy"
        case Watchdog():
            document |= _watchdog_fields(body)
        case Processes():
            return _one_row_per_process(body.processes)  # bctl counts only a bare list
    return document


def _node_fields(node: BackendNode) -> dict[str, Any]:
    return node.model_dump(mode="json") | {
        "status": "up" if node.attached else "down",
        "weight": round(100 * node.weight),  # bctl would print a fraction as 0
    }


def _watchdog_fields(watchdog: Watchdog) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "status": "active" if watchdog.enabled else "disabled",
        "quorum": WatchdogInfo(watchdog.info, ()).has_quorum,
        "active_nodes": int(watchdog.info["Alive Remote Nodes"]) + 1 if watchdog.enabled else 0,
    }
    if isinstance(watchdog, WatchdogMembers):
        fields["nodes"] = [
            {
                "host": member["Host Name"],
                "port": int(member["Watchdog port"]),
                "status": member["Status Name"].lower(),
            }
            for member in watchdog.members
        ]
    return fields


def _one_row_per_process(rows: list[dict[str, str]]) -> list[dict[str, str]]:
    """Pick one of the rows that Pgpool-II lists for each process, preferring a connection that is in use."""
    by_pid: dict[str, dict[str, str]] = {}
    for row in rows:
        if row["PID"] not in by_pid or row.get("Connected") == "1":
            by_pid[row["PID"]] = row
    return list(by_pid.values())
