"""The fence: a NetworkPolicy that keeps the traffic of a temporary copy inside its namespace."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Final

from outlast._internal.lab.net.ruleset import ANY_SERVER
from outlast._internal.places.kubernetes.cut_peers import Server
from outlast._internal.places.kubernetes.kubectl import Kubectl

FENCE: Final = "outlast-fence"
OUTSIDE_LABEL: Final = "outlast/outside-fence"
"""The label of the test pod that stands for the outside. The fence neither restricts nor admits that pod."""
ECHO_PORT: Final = 8432
"""The port of the server in a pod that tests a policy. The fence must not admit it."""

_DNS_PORTS: Final = (53, 5353)  # OpenShift's DNS pods listen on the second
_STATUS_PORT: Final = 8000
"""The port on which the operator asks an instance for its status."""


def fence_policy(api_servers: Sequence[Server]) -> dict[str, Any]:
    """Return a policy that admits only the namespace's own pods, DNS, the API server and the operator.

    DNS and the operator are admitted by port, because either may run in a node's network, where no selector finds it.

    Args:
        api_servers: The API server's IPv4 addresses and ports. ``ANY_SERVER`` opens a port to every address.
    """
    inside = {"matchExpressions": [{"key": OUTSIDE_LABEL, "operator": "DoesNotExist"}]}
    dns = [{"port": port, "protocol": protocol} for port in _DNS_PORTS for protocol in ("UDP", "TCP")]
    egress: list[dict[str, Any]] = [{"to": [{"podSelector": inside}]}, {"ports": dns}]
    for address, port in dict.fromkeys(api_servers):
        rule: dict[str, Any] = {"ports": [{"port": port}]}
        if address != ANY_SERVER:
            rule["to"] = [{"ipBlock": {"cidr": f"{address}/32"}}]
        egress.append(rule)
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": FENCE},
        "spec": {
            "podSelector": inside,
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{"from": [{"podSelector": inside}]}, {"ports": [{"port": _STATUS_PORT}]}],
            "egress": egress,
        },
    }


async def other_policies(kubectl: Kubectl) -> list[dict[str, Any]]:
    """Return the namespace's NetworkPolicies other than the fence. Raises KubectlError."""
    return [
        policy for policy in await kubectl.items("networkpolicies") if policy["metadata"]["name"] != FENCE
    ]


@contextlib.asynccontextmanager
async def replacing_fence(kubectl: Kubectl, cut: Mapping[str, Any]) -> AsyncIterator[None]:
    """Put a pod under a partition's policy instead of the fence, for the duration of a with block.

    Policies add up, so the fence would admit the peers that the partition must block. The pod is under at least one
    of the two at all times. If Outlast is killed, the partition therefore stays until the namespace is deleted.
    """
    ((label, value),) = cut["spec"]["podSelector"]["matchLabels"].items()
    exemption = {"key": label, "operator": "NotIn", "values": [value]}
    # Without their namespace selectors, the partition's rules admit only the clients inside the fence.
    clients = [
        {"podSelector": peer["podSelector"]} for rule in cut["spec"]["ingress"] for peer in rule["from"]
    ]
    terms = "/spec/podSelector/matchExpressions"
    try:
        await kubectl.create({**cut, "spec": {**cut["spec"], "ingress": [{"from": clients}]}})
        addition = [{"op": "add", "path": f"{terms}/-", "value": exemption}]
        await kubectl.patch("networkpolicy", FENCE, addition, how="json")
        yield
    finally:
        current = (await kubectl.get("networkpolicy", FENCE))["spec"]["podSelector"]["matchExpressions"]
        if exemption in current:
            removal = [{"op": "remove", "path": f"{terms}/{current.index(exemption)}"}]
            await kubectl.patch("networkpolicy", FENCE, removal, how="json")
        await kubectl.delete("networkpolicy", cut["metadata"]["name"])
