"""Adapts etcd members that joined an existing cluster in production, so that they can bootstrap a new one in a lab."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.etcd import with_options
from outlast._internal.deployment.hosts import HostFile, Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import latest_list


def start_as_new(stack: Stack) -> None:
    """If a member joined later, rewrite the ``initial-cluster`` options, so that all members bootstrap together.

    etcd reads these options only while it has no data, so they can be out of date on a running host.
    """
    members = Deployment.of(stack).stores.etcd_members
    if not any(member.joined_later for member in members):
        return
    values = {"initial-cluster-state": "new"}
    latest = latest_list(members)
    if latest and latest.has_literal_peers:
        peers = [f"{name}={url}" for name, urls in latest.peers.items() for url in urls]
        values["initial-cluster"] = ",".join(peers)
    outdated: dict[str, dict[str, str]] = {}
    reasons: dict[str, list[LabDifference]] = {}
    for member in members:
        for option, value in values.items():
            at = member[option]
            if member.states_literally(option) and set(member.urls(option)) != set(value.split(",")):
                outdated.setdefault(at.file, {})[option] = value
                yours = (
                    "initial-cluster-state is existing"
                    if value == "new"
                    else "initial-cluster is out of date"
                )
                lab = "the lab's members have no data yet, so they start as new"
                reasons.setdefault(at.file, []).append(stack.differ(at.file, yours, lab, decisive=False))
    for host in stack.hosts:
        for path, file in list(host.files.items()):
            if file.origin in outdated:
                host.change(path, _with_values(file, outdated[file.origin]), *reasons[file.origin])


def _with_values(file: HostFile, values: Mapping[str, str]) -> HostFile:
    text = with_options(file.content.decode("latin-1"), values.get)
    return replace(file, content=text.encode("latin-1", errors="replace"))
