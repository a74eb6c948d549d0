"""Finds the Compose keys that would break the isolation between a project and its temporary copy.

An unknown key is assumed to break the isolation.

Source: the Compose Specification's schema, and the output of ``docker compose config``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Set
from typing import Any, Final

ComposeModel = dict[str, Any]
"""The output of ``docker compose config --format json``, or a part of it. It holds the user's secrets."""

_TOP_KEYS: Final = frozenset({"name", "version", "services", "networks", "volumes", "secrets", "configs"})
_SERVICE_KEYS: Final = frozenset(
    """
    annotations attach blkio_config build cap_add cap_drop cgroup command configs container_name cpu_count
    cpu_percent cpu_period cpu_quota cpu_shares cpus cpuset depends_on deploy develop dns dns_opt dns_search
    domainname entrypoint environment expose extra_hosts group_add healthcheck hostname image init ipc label_file
    labels links logging mac_address mem_limit mem_reservation mem_swappiness memswap_limit network_mode networks
    oom_kill_disable oom_score_adj pid pids_limit platform ports post_start pre_stop profiles pull_policy
    pull_refresh_after read_only restart scale secrets security_opt shm_size stdin_open stop_grace_period
    stop_signal storage_opt sysctls tmpfs tty ulimits user volumes volumes_from working_dir
    """.split()  # noqa: SIM905 - a list would take a line for each key
)
_BUILD_KEYS: Final = frozenset(
    """
    additional_contexts args cache_from cache_to context dockerfile dockerfile_inline extra_hosts labels network
    no_cache no_cache_filter platforms provenance pull sbom secrets shm_size ssh tags target ulimits
    """.split()  # noqa: SIM905
)
_CAPABILITIES: Final = frozenset(
    """
    AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID
    SYS_CHROOT IPC_LOCK NET_ADMIN NET_BROADCAST SYS_NICE SYS_PTRACE SYS_RESOURCE
    """.split()  # noqa: SIM905
)
"""The allowed capabilities: Docker's defaults, and others that act on the container's own processes or network."""
_NETWORK_KEYS: Final = frozenset(
    {
        "name",
        "driver",
        "driver_opts",
        "ipam",
        "internal",
        "attachable",
        "enable_ipv4",
        "enable_ipv6",
        "labels",
    }
)
_OWN_NAMESPACES: Final = {
    "network_mode": ("none",),
    "ipc": ("private", "shareable", "none"),
    "pid": (),
    "cgroup": ("private",),
}
_DOCKER_DEFAULTS: Final = {"runtime": "runc", "isolation": "default"}
_DEVICES: Final = "uses this machine's devices"
_PRIVILEGED: Final = "gives control of this machine"
_NAMESPACE: Final = "shares a namespace with this machine, or with a container of another project"
_OTHER_CONTAINER: Final = "uses a container of another project"
_EXTERNAL: Final = "belongs to something outside the project"
_REASONS: Final = {
    **dict.fromkeys(("devices", "device_cgroup_rules", "gpus"), _DEVICES),
    **dict.fromkeys(("privileged", "entitlements", "use_api_socket"), _PRIVILEGED),
    **dict.fromkeys(("uts", "userns_mode", "cgroup_parent"), _NAMESPACE),
    "external_links": _OTHER_CONTAINER,
    "external": _EXTERNAL,
    "provider": "runs a program on this machine that manages something outside the project",
}


def refused_keys(model: ComposeModel, *, allow_network: bool) -> Iterator[str]:
    """Yield "KEY: REASON" for each key that cannot be isolated."""
    yield from _unknown("", model, _TOP_KEYS)
    publishes_ports = any(service.get("ports") for service in model["services"].values())
    for name, service in model["services"].items():
        key = f"services.{name}."
        defaults = {option for option, value in _DOCKER_DEFAULTS.items() if service.get(option) == value}
        yield from _unknown(key, service, _SERVICE_KEYS | defaults)
        yield from (key + refusal for refusal in _refused_values(service))
        build = service.get("build") or {}
        yield from _unknown(f"{key}build.", build, _BUILD_KEYS)
        if build.get("network", "default") not in ("default", "none") and not allow_network:
            yield f"{key}build.network: builds in a network outside the project, which needs --allow-network"
        if allow_network and publishes_ports and "host-gateway" in str(service.get("extra_hosts")):
            yield f"{key}extra_hosts: with --allow-network, host-gateway leads to your project's published ports"
    for name, network in model.get("networks", {}).items():
        yield from _unknown(f"networks.{name}.", network, _NETWORK_KEYS)
        if network.get("driver", "bridge") != "bridge":
            yield f"networks.{name}.driver: only a bridge stays inside this machine"
        if network.get("ipam", {}).get("driver", "default") != "default":
            yield f"networks.{name}.ipam.driver: takes its addresses from outside the project"
    for section in ("secrets", "configs"):
        for name, entry in model.get(section, {}).items():
            yield from _unknown(
                f"{section}.{name}.", entry, {"name", "file", "environment", "content", "labels"}
            )


def _unknown(prefix: str, mapping: Mapping[str, object], known: Set[str]) -> Iterator[str]:
    for key, value in mapping.items():
        if value and key not in known and not key.startswith("x-"):
            yield f"{prefix}{key}: {_REASONS.get(key, 'Outlast does not know how to isolate this key')}"


def _refused_values(service: ComposeModel) -> Iterator[str]:
    for key, own in _OWN_NAMESPACES.items():
        if (mode := service.get(key)) and mode not in own and not mode.startswith("service:"):
            yield f"{key}: {mode} {_NAMESPACE}"
    for capability in service.get("cap_add", ()):
        if capability.upper().removeprefix("CAP_") not in _CAPABILITIES:
            yield f"cap_add: {capability} reaches beyond the container"
    for option in service.get("security_opt", ()):
        if not option.startswith("no-new-privileges"):
            yield f"security_opt: {option} changes the container's confinement"
    if any(source.startswith("container:") for source in service.get("volumes_from", ())):
        yield f"volumes_from: {_OTHER_CONTAINER}"
    for mount in service.get("volumes", ()):
        if mount["type"] not in ("bind", "volume", "tmpfs"):
            yield f"volumes: Outlast does not know how to isolate a mount of the type {mount['type']}"
    for key in ("post_start", "pre_stop"):
        if any(hook.get("privileged") for hook in service.get(key, ())):
            yield f"{key}.privileged: {_PRIVILEGED}"
    if service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield f"deploy.resources.reservations.devices: {_DEVICES}"
