"""Chooses the Service that routes to the primary."""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from typing import Any, Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.places.kubernetes.discovery.pod_groups import listed_names
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operators.base import Layout, dig
from outlast._internal.places.kubernetes.operators.patroni import PRIMARY_ROLES
from outlast._internal.places.kubernetes.pod import Pod

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.discovery.services")

Service = Mapping[str, Any]


async def choose_service(kubectl: Kubectl, layout: Layout, pod: Pod, stated: str | None) -> tuple[str, int]:
    """Return the name and port of the primary's Service. The name is "" if there is no such Service.

    ``stated`` is the value of ``--service``: None to choose automatically, "" to use no Service, or NAME[:PORT].
    Raises ConfigError if ``stated`` names a Service that cannot be used.
    """
    if stated == "":
        return "", layout.port
    services = {service["metadata"]["name"]: service for service in await kubectl.items("services")}
    if stated is not None:
        return _stated(services, stated, layout.port)
    usual = [name for name in layout.services if name in services]
    for name in (*usual, *services):
        service = services[name]
        # Patroni and Crunchy write the endpoints themselves, so their Service has no selector. Recognise such a
        # Service by name.
        leads = _selects_primary(service, layout, pod) if dig(service, "spec.selector") else name in usual
        if leads and _has_address(service) and (port := _port(service, layout.port)):
            return name, port
    LOG.warning(
        "note: no Service routes to the primary, so clients will try each pod; use --service to specify one"
    )
    return "", layout.port


def _stated(services: Mapping[str, Service], stated: str, server_port: int) -> tuple[str, int]:
    name, _, wanted = stated.partition(":")
    if name not in services:
        raise ConfigError(
            f"the Service {name} does not exist (Services in this namespace: "
            f"{listed_names(list(services)) or 'none'})",
            key="--service",
        )
    if not _has_address(services[name]):
        raise ConfigError(
            f"the Service {name} has no cluster IP",
            key="--service",
            hint="specify a Service that is not headless",
        )
    ports = [entry["port"] for entry in _ports(services[name])]
    port = (
        int(wanted) if wanted else _port(services[name], server_port) or (ports[0] if len(ports) == 1 else 0)
    )
    if port not in ports:
        raise ConfigError(
            f"cannot choose a port: the Service {name} has the ports {', '.join(map(str, ports))}",
            key="--service",
            hint=f"choose one of them with --service {name}:PORT",
        )
    return name, port


def _selects_primary(service: Service, layout: Layout, pod: Pod) -> bool:
    selector: Mapping[str, str] = service["spec"]["selector"]
    roles = {key for key, value in selector.items() if value in (*PRIMARY_ROLES, *layout.primary_roles)}
    others = {key: value for key, value in selector.items() if key not in roles}
    return bool(roles) and others.items() <= pod.labels.items()


def _has_address(service: Service) -> bool:
    return dig(service, "spec.clusterIP", "None") not in ("", "None")


def _ports(service: Service) -> Sequence[Mapping[str, Any]]:
    return list(dig(service, "spec.ports", ()))


def _port(service: Service, server_port: int) -> int | None:
    """Return the Service port that routes to PostgreSQL, or None."""
    ports = _ports(service)
    by_number = (entry for entry in ports if server_port in (entry.get("targetPort"), entry["port"]))
    by_name = (entry for entry in ports if f"{entry.get('targetPort')}".startswith(("postgres", "pg")))
    return (next(by_number, None) or next(by_name, {})).get("port")
