"""The address of a Service, found without the cluster's DNS."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.kubernetes.kubectl import Kubectl

_HINT: Final = "correct kubernetes.service in the cluster file, or remove it so that clients try each pod"


async def service_address(kubectl: Kubectl, name: str, port: int) -> str:
    """Return a Service's IP address, which stays the same when the primary moves. Raises UnavailableError."""
    what = f"the Service {kubectl.namespace}/{name}"
    service = await kubectl.find("service", name)
    if service is None:
        raise UnavailableError(f"{what} does not exist", hint=_HINT)
    ports = [port["port"] for port in service["spec"].get("ports") or ()]
    if ports and port not in ports:
        raise UnavailableError(
            f"{what} has no port {port}; its ports are {', '.join(map(str, ports))}",
            hint="correct kubernetes.service_port in the cluster file",
        )
    if (address := service["spec"].get("clusterIP", "None")) != "None":
        return str(address)
    # Crunchy's primary Service is headless, so it has no cluster IP. Its only endpoint is the cluster IP of another
    # Service, and that address is stable.
    subsets = (await kubectl.find("endpoints", name) or {}).get("subsets") or ()
    addresses = [address["ip"] for subset in subsets for address in subset.get("addresses") or ()]
    if len(addresses) == 1 and any(
        other["spec"].get("clusterIP") == addresses[0] for other in await kubectl.items("services")
    ):
        return str(addresses[0])
    raise UnavailableError(f"{what} has no stable IP address that routes to the primary", hint=_HINT)
