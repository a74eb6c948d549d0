"""Rules for vip-manager, which holds a virtual IP while Patroni's leader key names its node."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.formats.yaml import YamlLimitError
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.comparing import repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import DUPLICATE_IDENTITY, SYNTAX


def _watchers(deployment: Deployment) -> list[FileSettings]:
    return [manager.settings for manager in deployment.vip_managers if manager.watches_store]


def _is_leader_key(key: str, local: PatroniLocalConfig) -> bool:
    """Return whether ``key`` is a node's leader key.

    etcd's v3 API compares keys byte for byte. For other APIs, this ignores leading and trailing slashes.
    """
    return (
        key == local.leader_key
        if local.dcs_kind == "etcd3"
        else key.strip("/") == local.leader_key.strip("/")
    )


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report a vip-manager file that cannot be parsed. vip-manager exits on such a file."""
    for manager in deployment.vip_managers:
        if error := manager.failure:
            at = replace(manager.settings.root, line=error.line)
            yield Problem(at, {"reason": error.reason}, is_certain=not isinstance(error, YamlLimitError))


@DUPLICATE_IDENTITY
def check_values_differ(deployment: Deployment) -> Iterator[Problem]:
    """Report two vip-managers with the same IP and ``trigger-value``, which would both claim the IP."""
    by_address: dict[str, list[FileSetting]] = {}
    for settings in _watchers(deployment):
        by_address.setdefault(settings["ip"].text, []).append(settings["trigger-value"])
    for values in by_address.values():
        yield from repeated(values)


@ReviewRule(
    name="vip-manager-key",
    title="vip-manager watches another key than Patroni's leader key",
    severity="error",
    summary="{key} is not Patroni's leader key, {right}",
    consequence="This host never takes the virtual address.",
    correction="Set it to {right}.",
    source="vip-manager's checker/etcd_leader_checker.go; Patroni's dcs/__init__.py, client_path",
    example=RuleExample(
        cluster="patroni",
        files="vip-manager.yml",
        bad="trigger-key: /service/postgres/leader",
        good="trigger-key: /service/shop/leader",
        given=[("vip-manager.yml", "", "ip: 10.0.0.9\ntrigger-value: db1")],
    ),
    compares_files=True,
    duty=SERVES,
)
def check_key(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``trigger-key`` that is not Patroni's leader key.

    Each Citus group has a separate leader key. The setting is therefore compared with the key of the node that
    ``trigger-value`` names, or with all nodes' keys if it names none of them.
    """
    configs = deployment.patroni.configs
    for settings in _watchers(deployment):
        with skipping_unknown:
            at = settings["trigger-key"]
            named = [local for local in configs if local.name.text == settings["trigger-value"].text]
            keys = sorted({local.leader_key for local in named or configs})
            if not at or not keys or "" in keys:
                continue
            if not any(_is_leader_key(at.text, local) for local in named or configs):
                # The watched node may belong to a Citus group whose files were not given.
                is_known = bool(named) or all(local.citus_group is None for local in configs)
                is_editable = is_known and len(keys) == 1 and at.key == "trigger-key"
                fix = at.set_to(keys[0]) if is_editable else None
                yield Problem(at, {"right": " or ".join(keys)}, fix, is_known)


@ReviewRule(
    name="vip-manager-value",
    title="vip-manager waits for a name that no node has",
    severity="error",
    summary="{key} is {value}, which is no node's name in these files",
    consequence="This host never takes the virtual address.",
    correction="Use the name in this host's Patroni file.",
    source="vip-manager's checker/etcd_leader_checker.go, which compares the key's value with it",
    example=RuleExample(
        cluster="patroni",
        files="vip-manager.yml",
        bad="trigger-value: db1.example.org",
        good="trigger-value: db1",
        given=[("vip-manager.yml", "", "ip: 10.0.0.9\ntrigger-key: /service/shop/leader")],
    ),
    compares_files=True,
    duty=SERVES,
)
def check_value(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``trigger-value`` that matches no node name. The leader key holds the leader's name."""
    configs = deployment.patroni.configs
    names = {local.name.text for local in configs}
    if not names or "" in names:
        return
    for settings in _watchers(deployment):
        with skipping_unknown:
            at = settings["trigger-value"]
            if at.text and at.text not in names:
                yield Problem(at, is_certain=deployment.node_count == len(configs))
