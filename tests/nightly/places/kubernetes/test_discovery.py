"""What ``attach k8s://`` finds in a real API server, as a user with the role `edit`."""

from __future__ import annotations

import asyncio
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest
from kubernetes.api import CONTEXT, Api
from kubernetes.operator_objects import CRUNCHY, PASSWORD, Objects, variables
from program import outlast_in_process

from outlast._internal.base.errors import OutlastError
from outlast._internal.places.attached.attachment import read_file, write_file
from outlast._internal.places.attached.file_update import StatedOptions, update_file
from outlast._internal.places.attached.platforms import PlatformRequest
from outlast._internal.places.kubernetes.discovery.cluster_file import locate
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.secret_passfile import variable_passfile
from outlast._internal.places.kubernetes.spec import KubernetesSpec


async def find(
    objects: Objects, cluster: str = "orders", earlier: Any = None, **options: str
) -> KubernetesSpec:
    url = f"k8s://{objects.namespace}/{cluster}"
    return await locate(PlatformRequest(url, options=options, earlier=lambda _name: earlier))


def pods(found: KubernetesSpec) -> list[str]:
    return [node.host for node in found.nodes]


def login(found: KubernetesSpec) -> tuple[str, str, str]:
    return found.user, found.database, f"{found.kubernetes.secret}/{found.kubernetes.password_key}"


def section(found: KubernetesSpec, *keys: str) -> list[Any]:
    return [asdict(found.kubernetes)[key] for key in keys]


async def test_patronis_example_is_found_and_its_password_is_not_stored(
    objects: Objects, tmp_path: Path
) -> None:
    objects.patroni()
    objects.patroni("other")
    found = await find(objects)
    assert [(node.host, node.port, node.api) for node in found.nodes] == [
        (pod, 5432, f"http://{pod}:8008") for pod in ("orders-0", "orders-1")
    ]
    assert (found.manager, found.sync, found.outage_s) == ("patroni", "off", 27)
    assert login(found) == ("admin", "postgres", "orders/superuser-password")
    assert section(found, "context", "server", "selector", "container", "role_label", "service") == [
        *(CONTEXT, objects.api.url, "application=patroni,cluster-name=orders", "orders", "role", "orders")
    ]
    write_file(tmp_path / "orders.yaml", found)
    assert read_file(tmp_path / "orders.yaml") == found
    assert PASSWORD not in (tmp_path / "orders.yaml").read_text()


async def test_a_password_in_the_pods_spec_is_read_when_it_is_needed(objects: Objects) -> None:
    objects.patroni(password="$(PATRONI_SCOPE):$$1")
    found = await find(objects)
    assert section(found, "secret", "password_variable") == ["", "PATRONI_SUPERUSER_PASSWORD"]
    passfile = variable_passfile(found.kubernetes, found.user)
    await passfile.read(Kubectl(CONTEXT, objects.namespace))
    assert await asyncio.to_thread(Path(passfile.path).read_text) == "*:*:*:admin:orders\\:$1\n"


async def test_patroni_with_labels_and_ports_of_its_own_is_found(objects: Objects) -> None:
    settings = {
        "KUBERNETES_SCOPE_LABEL": "pg",
        "KUBERNETES_ROLE_LABEL": "part",
        "POSTGRESQL_LISTEN": "*:6000",
    }
    objects.create("ConfigMap", "settings", data=settings | {"KUBERNETES_LEADER_LABEL_VALUE": "boss"})
    objects.secret("logins", {"PATRONI_SUPERUSER_PASSWORD": PASSWORD})
    sources = [
        {"prefix": "PATRONI_", "configMapRef": {"name": "settings"}},
        {"secretRef": {"name": "logins"}},
    ]
    containers = [
        {"name": "exporter", "envFrom": sources},
        {"name": "main", "envFrom": sources, "image": "patroni"},
    ]
    status = {"api_url": "https://10.1.0.5:8443/patroni"}
    for name, part in (("pg-0", "boss"), ("pg-1", "follower")):
        labels = {"pg": "orders", "part": part, "controller-revision-hash": "1"}
        objects.pod(name, labels, containers, "StatefulSet/pg", patroni_status=status)
    objects.service("any", 6000, 6000, selector={"pg": "orders"})
    objects.service("writer", 5432, 6000, selector={"pg": "orders", "part": "boss"})
    found = await find(objects)
    assert (found.nodes[1].port, found.nodes[1].api) == (6000, "https://pg-1:8443")
    assert login(found) == ("postgres", "postgres", "logins/PATRONI_SUPERUSER_PASSWORD")
    assert section(found, "selector", "container", "role_label", "service", "service_port") == [
        *("pg=orders", "main", "part", "writer", 5432)
    ]


async def test_a_selector_takes_pods_that_nothing_recognises(objects: Objects) -> None:
    for name in ("a", "b"):
        objects.pod(name, {"app": "db"}, [{"name": "db", "env": variables(POSTGRES_USER="shop")}])
    with pytest.raises(OutlastError, match="no PostgreSQL pod in a cluster named orders; its pods are a, b"):
        await find(objects)
    found = await find(objects, selector="app in (db)", user="shop")
    assert (pods(found), found.manager, found.user) == (["a", "b"], "none", "shop")
    assert section(found, "selector", "secret", "service") == ["app in (db)", "", ""]


async def test_cloudnative_pg_is_found_by_its_labels_and_then_by_its_resource(objects: Objects) -> None:
    synchronous = {"synchronous": {"method": "any", "number": 1}}
    objects.cloudnative(
        postgresql=synchronous,
        failoverDelay=7,
        smartShutdownTimeout=10,
        enableSuperuserAccess=True,
        superuserSecret={"name": "root"},
    )
    objects.secret("root", {"username": "postgres", "password": PASSWORD})
    found = await find(objects)
    assert pods(found) == ["orders-1", "orders-2", "orders-3"]
    assert (login(found), found.sync, found.outage_s) == (
        ("app", "app", "orders-app/password"),
        "unknown",
        210,
    )
    assert section(found, "operator", "resource", "service") == ["cloudnative-pg", "orders", "orders-rw"]
    objects.allow("cloudnative-pg")
    found = await find(objects)
    assert (login(found), found.sync, found.outage_s) == (
        ("postgres", "postgres", "root/password"),
        "quorum",
        122,
    )
    assert login(await find(objects, user="app")) == ("app", "app", "orders-app/password")


@pytest.mark.parametrize(
    ("state", "present", "absent"),
    [("failover", ["orders-2", "orders-3"], "orders-1"), ("joining", ["orders-1", "orders-2"], "orders-3")],
)
async def test_an_instance_of_cloudnative_pg_without_a_pod_is_named_in_a_warning(
    objects: Objects, caplog: pytest.LogCaptureFixture, state: str, present: list[str], absent: str
) -> None:
    objects.cloudnative(state)
    objects.allow("cloudnative-pg")
    assert pods(await find(objects)) == present
    assert f"instances without a pod are left out: {absent}\n" in caplog.text


async def test_zalando_is_found_by_its_labels_and_then_by_its_resource(objects: Objects) -> None:
    objects.zalando()
    secret = "{}.orders.credentials.postgresql.acid.zalan.do/password".format
    found = await find(objects)
    assert (pods(found), found.manager, found.sync) == (["orders-0", "orders-1"], "patroni", "unknown")
    assert login(found) == ("postgres", "postgres", secret("postgres"))
    assert section(found, "operator", "selector", "role_label", "service") == [
        *("zalando", "application=spilo,cluster-name=orders", "spilo-role", "orders")
    ]
    objects.allow("zalando")
    found = await find(objects, user="shop_owner")
    assert (login(found), found.sync, found.outage_s) == (
        ("shop_owner", "shop", secret("shop-owner")),
        "on",
        50,
    )


async def test_crunchy_is_found_by_its_labels_and_then_by_its_resource(objects: Objects) -> None:
    objects.crunchy(users=[{"name": "orders"}, {"name": "dba", "options": "SUPERUSER"}])
    objects.secret("orders-pguser-dba", {"user": "dba", "password": PASSWORD})
    found = await find(objects)
    assert (pods(found), found.nodes[0].port) == (["orders-a-bcdf-0", "orders-a-ghjk-0"], 5433)
    assert login(found) == ("orders", "orders", "orders-pguser-orders/password")
    assert (found.sync, found.outage_s) == ("strict", 65)
    assert section(found, "operator", "container", "role_label", "service", "service_port") == [
        *("crunchy", "database", f"{CRUNCHY}/role", "orders-ha", 5433)
    ]
    objects.allow("crunchy")
    assert login(await find(objects)) == ("dba", "postgres", "orders-pguser-dba/password")


async def test_each_option_is_honoured_or_refused(objects: Objects) -> None:
    objects.patroni()
    objects.secret("shop", {"username": "shop", "password": PASSWORD})
    objects.service("pooler", 6432, 6432)
    objects.service("headless", clusterIP="None")
    found = await find(
        objects, "orders?relay-image=mirror/python:3", secret="shop", service="pooler", database="d"
    )
    assert login(found) == ("shop", "d", "shop/password")
    assert section(found, "service", "service_port", "relay_image") == ["pooler", 6432, "mirror/python:3"]
    assert section(await find(objects, secret="", service=""), "secret", "service") == ["", ""]
    for options, reason in (
        ({"context": "absent"}, "does not exist in the kubeconfig"),
        ({"container": "absent"}, "no container absent; its containers are orders"),
        ({"secret": "absent"}, "has no Secret absent"),
        ({"secret": "shop/absent"}, r"no key absent \(available keys: password, username"),
        ({"secret": "shop", "user": "other"}, "belongs to a user other than"),
        (
            {"service": "absent"},
            r"Service absent does not exist \(Services in this namespace: headless, orders, ",
        ),
        ({"service": "headless"}, "no cluster IP"),
        ({"service": "pooler:1"}, "has the ports 6432"),
    ):
        with pytest.raises(OutlastError, match=reason):
            await find(objects, "orders", None, **options)


async def test_without_one_match_the_namespaces_clusters_are_listed(objects: Objects) -> None:
    objects.patroni("one")
    objects.patroni("two")
    objects.custom("cloudnative-pg", {"instances": 1}, {})
    objects.allow("cloudnative-pg")
    both = r"one \(Patroni: one-0, one-1\), two \(Patroni: two-0, two-1\)"
    with pytest.raises(OutlastError, match=rf"its clusters are {both}, orders \(CloudNativePG: no pods\)"):
        await find(objects)
    with pytest.raises(OutlastError, match=f"matches several clusters in {objects.namespace}: {both}"):
        await find(objects, selector="application=patroni")


async def test_attaching_again_follows_the_pods_and_keeps_edits(
    objects: Objects, api_server: Api, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    objects.cloudnative()
    file = tmp_path / "orders.yaml"
    write_file(
        file, replace(await find(objects, "orders?relay-image=mine"), connection={"sslmode": "require"})
    )
    file.write_text(file.read_text() + "# agreed\n")
    api_server.request("DELETE", f"/api/v1/namespaces/{objects.namespace}/pods/orders-2?gracePeriodSeconds=0")
    objects.pod("orders-5", {"cnpg.io/cluster": "orders", "cnpg.io/podRole": "instance"})
    found = await find(objects, earlier=read_file(file), service="orders-ro")
    _, notes = await update_file(file, found, StatedOptions())
    assert read_file(file) == found and "# agreed" in file.read_text()
    assert (pods(found), found.connection) == (["orders-1", "orders-3", "orders-5"], {"sslmode": "require"})
    assert section(found, "relay_image", "service") == ["mine", "orders-ro"]
    assert notes == ["removed nodes that no longer exist from the file: orders-2"]
    elsewhere = replace(found, kubernetes=replace(found.kubernetes, server="https://127.0.0.1:1"))
    with pytest.raises(OutlastError, match="describes a different cluster: it is in the context"):
        await find(objects, earlier=elsewhere)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["k8s://--all"], "NAMESPACE/CLUSTER"),
        (["k8s://db/orders?colour=red"], "unknown option 'colour'"),
        (["k8s://db/orders?user=a", "--user", "b"], "specified twice"),
        (["k8s://db/orders", "--selector", ""], "must be a label selector"),
        (["k8s://db/orders", "--ssh", "root"], "cannot be used with k8s://"),
        (["k8s://db/orders", "host=127.0.0.1"], "identifies the entire cluster"),
        (["host=127.0.0.1", "--context", "prod"], "--context: can be used only with k8s://"),
        (["orders.yaml", "--relay-image", "python"], "--relay-image: can be used only with k8s://"),
    ],
)
def test_what_cannot_be_honoured_is_refused_before_kubectl_runs(
    arguments: list[str], reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    done = outlast_in_process("attach", *arguments)
    assert done.code == 64 and reason in done.err, done
