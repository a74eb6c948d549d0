"""What must not be mistaken for the cluster's pod, for Outlast's own, or for a server that has stopped."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import struct
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.places.kubernetes import link
from outlast._internal.places.kubernetes.discovery.pod_groups import find_group
from outlast._internal.places.kubernetes.discovery.source import KubernetesSource
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.leftovers import remove_leftovers
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_faults import _keeps_data
from outlast._internal.places.kubernetes.pod_removal import refuses_sessions
from outlast._internal.places.kubernetes.pod_watch import PodWatch
from outlast._internal.places.kubernetes.pod_witness import renamed_pods
from outlast._internal.places.kubernetes.rbac import needs
from outlast._internal.places.kubernetes.relay_pod import delete_ended_relays
from outlast._internal.places.kubernetes.server_pods import server_pods
from outlast._internal.places.kubernetes.spec import KubernetesSection, KubernetesSpec

KUBECTL = Kubectl("test", "db")
SECTION = KubernetesSection(context="test", namespace="db", selector="app=db")
PROGRAM = """#!/bin/sh
cd "$(dirname "$0")"
echo "$*" >>calls
case "$*" in
    *watch=1*) read -r _ <never ;;
    *"get nodes"*) echo '{"items": []}' ;;
    *" create "*) echo "The connection to the server was refused" >&2; exit 1 ;;
    *) cat answer ;;
esac
"""


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory of a kubectl that prints the file `answer`, creates nothing, and logs to `calls`."""
    (tmp_path / "kubectl").write_text(PROGRAM)
    (tmp_path / "kubectl").chmod(0o755)
    (tmp_path / "calls").touch()
    os.mkfifo(tmp_path / "never")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return tmp_path


def pod(name: str, phase: str = "Running", **metadata: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": name, **metadata},
        "spec": {"containers": [{"name": "postgres", "image": "postgres"}]},
        "status": {"phase": phase, "podIP": "10.0.0.7"},
    }


def list_pods(api: Path, *pods: dict[str, Any]) -> None:
    (api / "answer").write_text(json.dumps({"items": pods, "metadata": {"resourceVersion": "1"}}))


def new_link(container: str = "") -> link.RelayLink:
    settings = link.LinkSettings(
        kubectl=KUBECTL,
        server="",
        selector="app=db",
        role_label="",
        container=container,
        image="",
        python="python3",
        deadline_s=60,
    )
    return link.RelayLink(settings)


async def test_a_name_never_reaches_kubectl_as_an_option(api: Path) -> None:
    assert await KUBECTL.find("endpoints", "--selector=scope-config") is None
    assert (api / "calls").read_text() == ""


async def test_a_call_that_is_cancelled_while_it_starts_ends_with_its_children(
    api: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spawn, processes = asyncio.create_subprocess_exec, []

    async def interrupted(*argv: str, **options: Any) -> asyncio.subprocess.Process:
        starting.cancel()
        processes.append(await spawn(*argv, **options))
        return processes[0]

    monkeypatch.setattr(asyncio, "create_subprocess_exec", interrupted)
    starting = asyncio.create_task(KUBECTL.start("watch=1", under=("sh", "-c", '"$@" & wait', "sh")))
    await asyncio.wait([starting])
    assert starting.cancelled()
    assert [process.returncode for process in processes] == [-signal.SIGKILL]


async def test_a_users_pod_with_the_relays_label_is_not_a_leftover(api: Path) -> None:
    list_pods(api, pod("debug"), pod("backup", "Succeeded"), pod("outlast-relay-1", "Failed"))
    assert await remove_leftovers(KUBECTL) == ["the pod outlast-relay-1"]
    assert "debug" not in (api / "calls").read_text()


async def test_a_database_pod_may_have_a_label_that_begins_with_outlast(api: Path) -> None:
    relay = pod("outlast-relay-1", labels={"outlast-relay": "true"})
    list_pods(api, pod("db-0", labels={"outlast-test": "yes"}), relay)
    group = await find_group(KUBECTL, KubernetesSource("db", "db", {"selector": "app!=web"}))
    assert [one.name for one in group.pods] == ["db-0"]


async def test_an_answer_that_lists_no_pods_is_an_error_and_no_endless_wait(api: Path) -> None:
    (api / "answer").write_text('{"login": "required"}')
    watch = PodWatch(KUBECTL, {})
    following = asyncio.create_task(watch.follow())
    try:
        with pytest.raises(KubectlError, match="is not a list of pods"):
            await watch.current()
    finally:
        following.cancel()
        await asyncio.wait([following])


async def test_a_container_that_no_pod_has_is_refused(api: Path) -> None:
    list_pods(api, pod("db-0"))
    way = new_link("postgers")
    try:
        with pytest.raises(UnavailableError, match="db-0 has no container postgers"):
            await way.open([])
    finally:
        way._close_at_exit()


async def test_a_relay_that_keeps_failing_to_start_becomes_a_lasting_failure(
    api: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    list_pods(api, pod("db-0", deletionTimestamp="2026-01-01T00:00:00Z"))
    way = new_link()
    try:
        assert way.lasting_failure == ""
        with pytest.raises(UnavailableError, match="is unreachable"):
            await way.open([])
        monkeypatch.setattr(link, "GIVE_UP_S", 3600)
        assert way.lasting_failure == ""
        monkeypatch.setattr(link, "GIVE_UP_S", 0)
        assert "the API server is unreachable" in way.lasting_failure
    finally:
        way._close_at_exit()


async def test_only_the_probe_of_a_terminating_pod_leads_to_its_address(api: Path) -> None:
    list_pods(api, pod("db-0", deletionTimestamp="2026-01-01T00:00:00Z"))
    way = new_link()
    try:
        await way.pods()
        assert await way._address(link.Destination("pod", "db-0", 5432)) == ""
        assert await way._address(link.Destination("terminating pod", "db-0", 5432)) == "10.0.0.7"
    finally:
        way._close_at_exit()


def test_jobs_and_bystanders_replace_no_pod() -> None:
    attached = KubernetesSpec(name="db", nodes=(AttachedNode(name="db-0", host="db-0"),), kubernetes=SECTION)
    job = pod("backup", ownerReferences=[{"kind": "Job", "name": "backup", "controller": True}])
    pods = {"backup": Pod.of(job), "other-0": Pod.of(pod("other-0"))}
    assert renamed_pods(attached, pods, ["other-0"]) is None
    error = renamed_pods(attached, pods)
    assert error is not None and error.message.endswith("new: other-0)")
    assert not error.is_skippable


def test_an_api_on_another_host_is_refused() -> None:
    node = AttachedNode(name="db-0", host="db-0", api="http://patroni:8008")
    with pytest.raises(ValidationError, match="must refer to the node's own pod"):
        KubernetesSpec(name="db", nodes=(node,), kubernetes=SECTION)


def message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!I", 4 + len(body)) + body


@pytest.mark.parametrize(
    ("answer", "refuses"),
    [
        (b"", True),
        (message(b"E", b"SFATAL\0C57P03\0Mthe database system is shutting down\0\0"), True),
        (message(b"E", b"SFATAL\0C28000\0Mpg_hba.conf rejects connection\0\0"), False),
        (message(b"R", struct.pack("!I", 3)), False),
    ],
    ids=["closed", "shutting down", "wants TLS", "wants a password"],
)
async def test_a_server_that_still_answers_has_not_stopped(answer: bytes, refuses: bool) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            await reader.readuntil(b"orders\0\0")
            writer.write(answer)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        assert await refuses_sessions("127.0.0.1", port, "app", "orders") is refuses


async def test_only_outlasts_own_ended_pods_are_deleted(api: Path) -> None:
    list_pods(api, pod("backup", "Succeeded"), pod("outlast-relay-1", "Succeeded"), pod("outlast-relay-2"))
    await delete_ended_relays(KUBECTL)
    (deletion,) = (call for call in (api / "calls").read_text().splitlines() if "delete " in call)
    assert "delete pod outlast-relay-1 " in deletion


def test_commands_run_in_the_container_that_the_url_names(api: Path) -> None:
    server = pod("db-0")
    server["spec"]["containers"].append({"name": "sidecar", "image": "tools"})
    list_pods(api, server)
    url = "k8s://db/db?context=test&selector=app&container="
    assert server_pods(f"{url}sidecar")[0].via == tuple(KUBECTL.exec_argv("db-0", "sidecar"))
    with pytest.raises(ConfigError, match="has no container typo"):
        server_pods(f"{url}typo")


async def test_a_database_pod_may_have_the_relays_label(api: Path) -> None:
    labelled = pod("db-1", labels={"outlast-relay": "true"})
    list_pods(api, labelled)
    group = await find_group(KUBECTL, KubernetesSource("db", "db", {"selector": "app!=web"}))
    assert [one.name for one in group.pods] == ["db-1"]
    attached = KubernetesSpec(name="db", nodes=(AttachedNode(name="db-0", host="db-0"),), kubernetes=SECTION)
    assert renamed_pods(attached, {"db-1": Pod.of(labelled)}) is not None


@pytest.mark.parametrize(
    ("pgdata", "mounts", "is_kept"),
    [
        ("/pg/data", {"/pg": "emptyDir", "/etc/localtime": "hostPath"}, False),
        ("/pg/data", {"/pg": "nfs", "/pg/data": "emptyDir"}, False),
        ("/pgdata", {"/pg": "persistentVolumeClaim"}, False),
        ("/pg/data", {"/pg/": "persistentVolumeClaim", "/scratch": "emptyDir"}, True),
        ("", {"/etc/localtime": "hostPath"}, False),
        ("", {"/pg": "emptyDir", "/backup": "nfs"}, False),
        ("", {"/pg": "persistentVolumeClaim", "/dev/shm": "emptyDir", "/config": "configMap"}, True),
    ],
)
def test_only_the_volume_of_the_data_directory_keeps_the_data(
    pgdata: str, mounts: dict[str, str], is_kept: bool
) -> None:
    document = pod("db-0")
    document["spec"]["volumes"] = [{"name": kind, kind: {}} for kind in mounts.values()]
    document["spec"]["containers"][0] |= {
        "env": [{"name": "PGDATA", "value": pgdata}],
        "volumeMounts": [{"name": kind, "mountPath": path} for path, kind in mounts.items()],
    }
    assert _keeps_data(Pod.of(document)) is is_kept


def test_a_rolling_update_needs_to_read_the_cluster_too() -> None:
    assert {permission.verb for permission in needs(SECTION)["rolling_update"]} == {"get", "patch"}
