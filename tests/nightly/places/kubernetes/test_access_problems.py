"""Problems with access to Kubernetes are reported in its own terms, and leave nothing in the namespace."""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, get_args

import pytest
from kubernetes.api import Api, resource, wait
from kubernetes.documented_role import NAMESPACE, documented_user
from program import Done, command, outlast

from kubernetes import programs
from outlast._internal.base.config import load_drill
from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.lab.clusters.lookup import LOOK, attach, lab_folder, write_spec
from outlast._internal.lab.hosts.attached.lab import AttachedLab
from outlast._internal.places.attached.attachment import read_file
from outlast._internal.places.attached.spec import ATTACHED_NAME
from outlast._internal.places.kubernetes import rbac
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.spec import KubernetesSection, Operator

PODS = ["orders-0", "orders-1"]
NOT_KUBERNETES = re.compile(r"Traceback|sudo|systemctl|\bvia\b|\bssh\b|PGPASSFILE", re.I)


@dataclass(frozen=True)
class Orders:
    """Two pods that claim to be ready. No relay can start here, because there is no node."""

    api: Api
    namespace: str
    file: Path

    @property
    def path(self) -> str:
        return f"/api/v1/namespaces/{self.namespace}"

    def record(self, *allow: str, **changes: str) -> None:
        """Write the lab `orders` as an earlier attach would have."""
        section = {
            "context": "outlast-test",
            "server": self.api.url,
            "namespace": self.namespace,
            "selector": "app=orders",
            "secret": "orders",
        }
        nodes = [{"name": pod, "host": pod} for pod in PODS]
        document = {"name": "orders", "nodes": nodes, "allow": allow, "kubernetes": section | changes}
        self.file.write_text(json.dumps(document))
        attached, folder = read_file(self.file), lab_folder("orders")
        folder.mkdir(parents=True, exist_ok=True)
        write_spec(folder, attached.cluster())
        (folder / ATTACHED_NAME).write_text(json.dumps(to_document(attached)))
        AttachedLab.create(folder, PODS)

    def pods(self) -> list[str]:
        return [pod["metadata"]["name"] for pod in self.api.get(f"{self.path}/pods")["items"]]

    def fill_quota(self) -> None:
        limit = {"pods": str(len(PODS))}
        quota = resource("v1", "ResourceQuota", "few", spec={"hard": limit})
        self.api.request("POST", f"{self.path}/resourcequotas", quota)
        status = {"status": {"hard": limit, "used": limit}}
        self.api.request("PATCH", f"{self.path}/resourcequotas/few/status", status)

    def refuses_drill(self, *words: str) -> None:
        self.is_refusal(outlast("drill", "pod-delete", "--lab", "orders"), *words)

    def is_refusal(self, done: Done, *words: str) -> None:
        assert done.code == 64 and all(word in done.err for word in words), done
        assert not NOT_KUBERNETES.search(done.err)
        assert self.pods() == PODS


@pytest.fixture
def orders(
    api_server: Api, namespace: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Orders]:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    orders = Orders(api_server, namespace, tmp_path / "orders.yaml")
    secret = resource("v1", "Secret", "orders", stringData={"password": "unused"})
    api_server.request("POST", f"{orders.path}/secrets", secret)
    for number, name in enumerate(PODS):
        spec = {"nodeName": f"node-{number}", "containers": [{"name": "postgres", "image": "postgres"}]}
        pod = resource("v1", "Pod", name, spec=spec)
        pod["metadata"]["labels"] = {"app": "orders"}
        api_server.request("POST", f"{orders.path}/pods", pod)
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        api_server.request("PATCH", f"{orders.path}/pods/{name}/status", {"status": status})
    orders.record("load", "faults=pod_delete")
    yield orders


def point_context_at(url: str) -> None:
    path = Path(os.environ["KUBECONFIG"])
    config = json.loads(path.read_text())
    config["clusters"][0]["cluster"]["server"] = url
    path.write_text(json.dumps(config))


def doctor() -> tuple[int, dict[str, Any]]:
    done = outlast("doctor", "--lab", "orders", "--json")
    assert not NOT_KUBERNETES.search(done.out + done.err), done
    return done.code, {check["check"]: check for check in done.json["checks"]}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"context": "gone"}, "does not exist in the kubeconfig"),
        ({"secret": "gone"}, "/gone, which should contain the database password, does not exist"),
        ({"password_key": "gone"}, "has no key gone (available keys: password"),
        ({"selector": "app=gone"}, "no pod with the labels app=gone"),
        ({"namespace": "gone"}, "namespace gone"),
    ],
)
def test_a_missing_context_secret_key_or_pod_is_reported(
    orders: Orders, changes: dict[str, str], message: str
) -> None:
    orders.record("load", "faults=pod_delete", **changes)
    orders.refuses_drill(message, "hint:")


@pytest.mark.parametrize(
    ("keys", "key"),
    [
        ({"sudo": True}, "sudo"),
        ({"start": ["true"]}, "start"),
        ({"nodes": [{"name": "a", "host": "a", "via": "docker://a"}]}, "via"),
    ],
)
def test_keys_for_machines_are_refused(tmp_path: Path, keys: dict[str, Any], key: str) -> None:
    section = {"context": "none", "namespace": "db", "selector": "app=orders"}
    document = {"name": "orders", "nodes": [{"name": "a", "host": "a"}], "kubernetes": section}
    (path := tmp_path / "orders.yaml").write_text(json.dumps(document | keys))
    with pytest.raises(ConfigError, match=f"{key}: does not apply in Kubernetes"):
        read_file(path)


def test_an_expired_token_is_reported_by_a_drill_and_by_doctor(orders: Orders) -> None:
    orders.api.write_kubeconfig(orders.namespace, "expired")
    orders.refuses_drill("does not accept your credentials", "log in again")
    code, checks = doctor()
    assert code == 2 and "does not accept your credentials" in checks["kubernetes"]["said"]


def test_a_suite_that_cannot_reach_the_cluster_is_invalid_and_skips_nothing(orders: Orders) -> None:
    orders.record("load", "faults=pod_delete", secret="gone")
    done = outlast("suite", "kubernetes", "--lab", "orders")
    assert done.code == 2 and "does not exist" in done.out and ", 0 skipped" in done.out, done


def test_a_context_that_now_leads_to_another_cluster_is_never_contacted(orders: Orders) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        point_context_at(url := f"https://127.0.0.1:{other.getsockname()[1]}")
        orders.refuses_drill(f"now points to {url}")
        assert f"now points to {url}" in doctor()[1]["kubernetes"]["said"]
        assert outlast("detach", "orders", "--force").code == 0
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()


def test_a_missing_kubectl_is_reported(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    orders.refuses_drill("cannot run kubectl", "PATH")


def test_an_api_server_that_is_down_is_reported(orders: Orders) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        point_context_at(url := f"https://127.0.0.1:{closed.getsockname()[1]}")
        orders.record("load", "faults=pod_delete", server=url)
        orders.refuses_drill("the API server is unreachable")


def test_a_call_to_a_hanging_api_server_times_out(namespace: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        point_context_at(f"https://127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(KubectlError, match=r"the API server is unreachable.*no response within"):
            asyncio.run(Kubectl("outlast-test", namespace).run("get", "pods", timeout_s=0.5))


def test_a_quota_that_refuses_the_relay_is_reported(orders: Orders) -> None:
    orders.fill_quota()
    orders.refuses_drill("cannot start the relay pod", "exceeded quota: few")


def test_a_user_who_may_only_view_learns_every_missing_verb(
    orders: Orders, monkeypatch: pytest.MonkeyPatch
) -> None:
    viewer = orders.api.add_user(f"{orders.namespace}-viewer", orders.namespace, "view")
    monkeypatch.setenv("KUBECONFIG", str(viewer))
    missing = "create pods, delete pods, create pods/exec, get secrets orders"
    orders.refuses_drill(missing, "Role")
    code, checks = doctor()
    assert code == 1 and missing in checks["kubernetes"]["said"]


def test_ctrl_c_deletes_a_relay_that_is_still_pending(orders: Orders) -> None:
    drill = command("drill", "pod-delete", "--lab", "orders")
    with subprocess.Popen(drill, stderr=subprocess.PIPE, text=True, start_new_session=True) as process:
        wait(lambda: orders.pods() != PODS, "the relay pod")
        os.killpg(process.pid, signal.SIGINT)
        errors = process.communicate(timeout=60)[1]
    assert process.returncode == 130 and "Traceback" not in errors
    assert orders.pods() == PODS


def test_doctor_lists_what_the_role_edit_and_pod_security_leave_possible(orders: Orders) -> None:
    orders.fill_quota()  # spares the wait for a relay
    baseline = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}
    orders.api.request("PATCH", orders.path, baseline)
    orders.record("faults=pod_delete,node_drain")
    code, checks = doctor()
    assert code == 1, checks
    assert checks["fault pod_delete"]["said"] == "possible and allowed"
    assert (
        checks["fault pod_evict"]["said"]
        == "possible, but not allowed yet; enable it with --allow faults=pod_evict"
    )
    drain, partition = checks["fault node_drain"], checks["fault net_blackhole"]
    assert drain["state"] == "bad" and "patch nodes" in drain["said"] and "ClusterRole" in drain["remedy"]
    assert partition["state"] == "missing"
    assert "patch pods/ephemeralcontainers" in partition["said"] and "Pod Security" in partition["said"]
    assert "only with a NetworkPolicy" in checks["fault net_partition"]["said"]
    assert "exceeded quota" in checks["relay"]["said"]
    assert orders.pods() == PODS


def test_the_documented_role_permits_every_action_with_every_operator(
    api_server: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in programs.environment(documented_user(api_server, "documented")).items():
        monkeypatch.setenv(name, value)
    section = KubernetesSection(
        context="outlast-test", namespace=NAMESPACE, selector="app=orders", secret="orders", service="orders"
    )
    for operator in get_args(Operator):
        managed = replace(section, operator=operator, resource="orders")
        assert asyncio.run(rbac.denials(Kubectl(section.context, NAMESPACE), managed)) == {}
    elsewhere = asyncio.run(rbac.denials(Kubectl(section.context, "default"), section))
    assert rbac.CONNECT in elsewhere


def test_the_partition_lasts_until_cloudnative_pg_can_fail_over(orders: Orders) -> None:
    def lengths(operator: str, *overrides: str) -> tuple[object, float]:
        orders.record("load", "faults=net_partition", operator=operator)
        cluster = attach("orders", LOOK)
        prepared = prepare_drill(
            plan_drill(load_drill("primary-partition", overrides), cluster.spec), cluster
        )
        return prepared.plan[0].heal, prepared.drill.duration_s

    assert lengths("zalando") == (40, 55)
    assert lengths("cloudnative-pg") == (250, 265)
    assert lengths("cloudnative-pg", "duration=5m") == (250, 300)
    assert lengths("cloudnative-pg", "timeline.0.heal=10s") == (10, 55)
    assert lengths("cloudnative-pg", "timeline.0.heal=40s") == (40, 55)
    for duration in ("55s", "60s"):
        with pytest.raises(UnavailableError, match="would end before CloudNativePG fails over"):
            lengths("cloudnative-pg", f"duration={duration}")


def test_only_the_load_of_a_built_in_drill_is_lowered_for_the_relay(orders: Orders, tmp_path: Path) -> None:
    def load(source: str, *overrides: str) -> tuple[float | None, int]:
        append = attach("orders", LOOK).restrict(load_drill(source, overrides)).workload["append"]
        return append.rate_per_s, append.clients.follow

    orders.record("load", operator="cloudnative-pg")
    own = tmp_path / "switchover.yaml"
    own.write_text("workload: {append: {clients: 8, rate: 500/s}}")
    assert load("switchover") == load("primary-partition") == (40, 4)
    assert load("primary-partition", "workload.append.clients.follow=8") == (40, 8)
    assert load("switchover", "workload.append.rate=500/s") == (500, 4)
    assert load(str(own)) == (500, 8)
