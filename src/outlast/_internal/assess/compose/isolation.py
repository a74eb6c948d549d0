"""Rewrites a resolved Compose configuration so that a copy is isolated from the user's own project."""

from __future__ import annotations

import copy
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel, refused_keys
from outlast._internal.assess.compose.namespaces import shared_namespaces
from outlast._internal.assess.compose.project_files import CopiedPaths, uncopyable_reason
from outlast._internal.lab.hosts.docker.compose import PROJECT
from outlast._internal.lab.hosts.docker.scratch import bridge_prefix

_HARMLESS_DEVICES: Final = ("/dev/null", "/dev/zero", "/dev/random", "/dev/urandom")
_BRIDGE_OPTIONS: Final = ("com.docker.network.driver.mtu", "com.docker.network.bridge.enable_icc")


class IsolatedModel:
    """The Compose configuration of a temporary copy, isolated from the user's project.

    Args:
        resolved: The user's configuration, which is not modified.
        name: The copy's project name.
        files: Collects the paths that must be copied, because the containers mount them.
        moved: The networks that must get new subnets, because their fixed subnets are in use.

    Attributes:
        model: The copy's configuration. It must not be started if there are refusals.
        refusals: "KEY: REASON" for everything that cannot be isolated.
        changes: What was changed to isolate the copy. Each key is a pair: the Compose key, and what the copy does
            instead. Its value lists the affected services, networks or volumes.
    """

    def __init__(
        self,
        resolved: ComposeModel,
        name: str,
        files: CopiedPaths,
        *,
        allow_network: bool = False,
        moved: Collection[str] = (),
    ) -> None:
        self._name, self._files, self._resolved = name, files, resolved
        self.changes: dict[tuple[str, str], list[str]] = {}
        self.model: ComposeModel = _without_extensions(copy.deepcopy(resolved)) | {"name": name}
        for sidecar, option, owner in shared_namespaces(resolved):
            # A container's name would still mean the user's own container.
            self.model["services"][sidecar][option] = f"service:{owner}"
        self.refusals = list(refused_keys(self.model, allow_network=allow_network))
        _merge_namesakes(self.model)
        self._built = dict(self._built_images())
        for key, service in self.model["services"].items():
            self._isolate_image(key, service)
            self._isolate_names(key, service)
            self._isolate_outputs(key, service)
            self._isolate_mounts(key, service)
            if not allow_network and "networks" in service:
                _refuse_unknown_names(service)
        for key, network in self.model.get("networks", {}).items():
            self._isolate_network(key, network, allow_network=allow_network)
            if key in moved:
                self._move_network(key)
        for key, volume in self.model.get("volumes", {}).items():
            self.model["volumes"][key] = self._isolated_volume(key, volume)
        for section in ("secrets", "configs"):
            for key, entry in self.model.get(section, {}).items():
                entry["name"] = f"{name}_{key}"
                if "file" in entry:
                    entry["file"] = self._copied(f"{section}.{key}.file", entry["file"])

    def _note(self, key: str, instead: str, name: str) -> None:
        names = self.changes.setdefault((key, instead), [])
        if name not in names:
            names.append(name)

    def _built_images(self) -> Iterator[tuple[str, str]]:
        """Yield each image tag that the user's project builds, paired with the tag that the copy uses instead."""
        for key, service in self._resolved["services"].items():
            if build := service.get("build"):
                for tag in (service.get("image", f"{self._resolved['name']}-{key}"), *build.get("tags", ())):
                    yield _short_tag(tag), self._tag(key)

    def _tag(self, service: str) -> str:
        return f"{self._name}:{service}"

    def _isolate_image(self, key: str, service: ComposeModel) -> None:
        if service.get("pull_policy", "missing") not in ("missing", "if_not_present", "never", "build"):
            self._note("pull_policy", "pulls only a missing image, so that your tags do not move", key)
        service["pull_policy"] = "never"
        service.pop("pull_refresh_after", None)
        if "build" in service:
            build = service["build"] = _without_extensions(service["build"])
            for option in ("tags", "cache_to", "pull"):
                if build.pop(option, None):
                    self._note(f"build.{option}", "leaves it out, so that your tags and caches stay", key)
            build["labels"] = build.get("labels", {}) | {PROJECT: self._name}
        image = service.get("image", "")  # a provider service, which is refused, has none
        own = self._tag(key) if "build" in service else self._built.get(_short_tag(image))
        if own:
            service["image"] = own
            self._note("image", "builds it under a tag of its own", key)

    def _isolate_names(self, key: str, service: ComposeModel) -> None:
        """Turn a container's fixed name into a network alias, because other containers may connect by that name."""
        service.pop("profiles", None)  # Compose has already left out the inactive services
        if container_count(service) > 1:
            self._note("replicas", "resolves the service's name, but not those of your containers", key)
            return
        if "container_name" in service:
            self._note("container_name", "keeps it only as a network alias", key)
        alias = service.pop("container_name", f"{self._resolved['name']}-{key}-1")
        for network, stated in service.get("networks", {}).items():
            endpoint = service["networks"][network] = stated or {}
            endpoint["aliases"] = list(dict.fromkeys((*endpoint.get("aliases", ()), alias)))

    def _isolate_outputs(self, key: str, service: ComposeModel) -> None:
        if ports := service.pop("ports", None):
            exposed = (f"{port['target']}/{port.get('protocol', 'tcp')}" for port in ports)
            service["expose"] = list(dict.fromkeys((*service.get("expose", ()), *exposed)))
            self._note("ports", "publishes none; the clients dial the containers", key)
        for option in ("labels", "label_file", "annotations"):
            if service.pop(option, None):
                self._note(option, "leaves them out, so that your proxies and agents ignore the copy", key)
        if service.get("logging", {}).get("driver", "json-file") != "json-file":
            self._note("logging", "keeps the logs on this machine", key)
        # Set the driver even if the service names none, because the Docker daemon's default driver may send logs to
        # another machine.
        service["logging"] = {"driver": "json-file"}
        service.pop("develop", None)

    def _isolate_mounts(self, key: str, service: ComposeModel) -> None:
        for mount in service.get("volumes", ()):
            if mount["type"] == "bind" and mount["source"] not in _HARMLESS_DEVICES:
                mount["source"] = self._copied(f"services.{key}.volumes", mount["source"])
                mount.get("bind", {}).pop("propagation", None)
                self._note("bind mounts", "mounts copies of your files", key)

    def _copied(self, key: str, source: str) -> str:
        path = path_of(source)
        if reason := uncopyable_reason(path):
            self.refusals.append(f"{key}: {path} {reason}")
            return source
        return text_of(self._files.add(path))

    def _isolate_network(self, key: str, network: ComposeModel, *, allow_network: bool) -> None:
        network["name"] = f"{self._name}_{key}"
        network.pop("labels", None)
        options = network.get("driver_opts", {})
        for option in set(options).difference(_BRIDGE_OPTIONS):
            del options[option]
            self._note("driver_opts", "uses a plain bridge", key)
        number = list(self.model["networks"]).index(key)
        network["driver_opts"] = options | {
            "com.docker.network.bridge.name": f"{bridge_prefix(self._name)}{number}"
        }
        if not allow_network and not network.get("internal"):
            network["internal"] = True
            self._note("the route out", "has none without --allow-network, not even to extra_hosts", key)

    def _move_network(self, key: str) -> None:
        self.model["networks"][key]["ipam"] = {}
        self.model["networks"][key].pop("enable_ipv6", None)
        for service in self.model["services"].values():
            for option in ("ipv4_address", "ipv6_address"):
                (service.get("networks", {}).get(key) or {}).pop(option, None)
        self._note("the fixed addresses", "lets Docker choose others, because yours are in use", key)

    def _isolated_volume(self, key: str, volume: ComposeModel) -> ComposeModel:
        own: ComposeModel = {"name": f"{self._name}_{key}"}
        options = volume.get("driver_opts", {})
        is_local = volume.get("driver", "local") == "local" and not volume.get("external")
        if is_local and {"bind", "rbind"} & set(options.get("o", "").split(",")):
            device = self._copied(f"volumes.{key}.driver_opts", options.get("device", "/"))
            self._note("volumes", "binds a copy of your directory", key)
            return own | {"driver_opts": options | {"device": device}}
        if is_local and options.get("type") == "tmpfs":
            own["driver_opts"] = options
        elif options or not is_local:
            self._note("external storage", "uses a local volume", key)
        self._note("volumes", "starts with empty ones, without the settings stored in yours", key)
        return own


def container_count(service: ComposeModel) -> int:
    """Return how many containers a service has."""
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def _merge_namesakes(model: ComposeModel) -> None:
    """Keep one key for each volume and network, so that services that share one by its name share its copy too."""
    volumes = _remove_namesakes(model.get("volumes", {}))
    networks = _remove_namesakes(model.get("networks", {}))
    for service in model["services"].values():
        for mount in service.get("volumes", ()):
            if mount["type"] == "volume" and mount.get("source") in volumes:
                mount["source"] = volumes[mount["source"]]
        endpoints = service.get("networks", {})
        for key in networks.keys() & endpoints.keys():
            endpoints.setdefault(networks[key], endpoints.pop(key))


def _remove_namesakes(section: ComposeModel) -> dict[str, str]:
    """Of the entries with one name, keep the fullest definition. Return the kept key for each removed key."""
    kept_by_name: dict[str, str] = {}
    replaced = {}
    for key in sorted(section, key=lambda key: ("external" in section[key], -len(str(section[key])))):
        kept = kept_by_name.setdefault(section[key].get("name", key), key)
        if kept != key:
            replaced[key] = kept
            del section[key]
    return replaced


def _refuse_unknown_names(service: ComposeModel) -> None:
    """Make the DNS lookup of an unknown host fail at once, as it would on a network with internet access.

    The resolver of Docker 20 does not answer if it cannot forward a query. With ``ndots`` set, it does not try to
    forward a name without a dot.
    """
    options = service.setdefault("dns_opt", [])
    if not any(option.startswith("ndots:") for option in options):
        options.append("ndots:1")
    service.setdefault("dns_search", ["."])


def name_gateways(model: ComposeModel, gateways: Mapping[str, str]) -> None:
    """Add the gateway addresses, given by network, to the containers' ``/etc/hosts``.

    Outlast's clients connect from these addresses. Without the entries, a server's reverse DNS lookup of a client
    would wait for the resolver to time out.
    """
    for service in model["services"].values():
        own = [gateways[network] for network in service.get("networks", ()) if network in gateways]
        stated = service.get("extra_hosts", [])
        if isinstance(stated, dict):  # Early versions of Compose 2 give a mapping instead of a list.
            stated = [f"{name}:{address}" for name, address in stated.items()]
        if own:
            service["extra_hosts"] = [
                *stated,
                *(f"gateway-{at}.invalid:{address}" for at, address in enumerate(own)),
            ]


def path_of(text: str) -> Path:
    """Convert a path from a resolved Compose configuration, in which each dollar sign is doubled, to a Path."""
    return Path(text.replace("$$", "$"))


def text_of(path: Path) -> str:
    """Convert a Path to text for a Compose configuration, doubling each dollar sign."""
    return str(path).replace("$", "$$")


def _short_tag(image: str) -> str:
    return re.sub(r"^((index\.)?docker\.io/)?(library/)?|:latest$", "", image)


def _without_extensions(mapping: ComposeModel) -> ComposeModel:
    """Drop the ``x-`` extension keys, because ``x-bake`` can tag and push images."""
    return {key: value for key, value in mapping.items() if not key.startswith("x-")}
