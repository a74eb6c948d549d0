"""Switchovers of a real Patroni, through the relay."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import trustme
from kubernetes.api import resource, wait
from kubernetes.database import REPLICAS, Database
from program import outlast

PASSWORD = "only-in-the-pod"


@pytest.fixture(autouse=True)
def _own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def application(database: Database) -> Iterator[None]:
    """A user and a Secret `app` with no more rights than an operator gives: it owns a database."""
    database.sql(f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'")
    database.sql("CREATE DATABASE app OWNER app")
    login = {"username": "app", "password": PASSWORD, "dbname": "app"}
    database.api.apply(resource("v1", "Secret", "app", database.namespace, stringData=login))
    yield
    database.api.request("DELETE", f"{database.path}/secrets/app")
    database.sql("DROP DATABASE app WITH (FORCE)")
    database.sql("DROP ROLE app")


@pytest.fixture
def guarded_api(database: Database) -> Iterator[None]:
    """Patroni's API wants TLS, a client certificate and a password. The database's password is in plain text."""
    authority = trustme.CA()
    issued = authority.issue_cert("patroni.invalid")
    pems = {"ca": authority.cert_pem, "crt": issued.cert_chain_pems[0], "key": issued.private_key_pem}
    files = {f"api.{name}": pem.bytes().decode() for name, pem in pems.items()}
    database.api.request("PATCH", f"{database.path}/secrets/{database.name}-tls", {"stringData": files})
    database.sql(f"CREATE ROLE plain LOGIN PASSWORD '{PASSWORD}' IN ROLE pg_monitor")
    settings = {
        "CAFILE": "/etc/tls/api.ca",
        "CERTFILE": "/etc/tls/api.crt",
        "KEYFILE": "/etc/tls/api.key",
        "VERIFY_CLIENT": "optional",
        "USERNAME": "api",
        "PASSWORD": PASSWORD,
    }
    added = {f"PATRONI_RESTAPI_{name}": value for name, value in settings.items()}
    # Patroni's members ask each other too, and the certificate does not name their addresses.
    added |= {"PATRONI_CTL_INSECURE": "true", "POSTGRES_USER": "plain", "POSTGRES_PASSWORD": PASSWORD}
    path = f"/apis/apps/v1/namespaces/{database.namespace}/statefulsets/{database.name}"
    (before,) = database.api.get(path)["spec"]["template"]["spec"]["containers"]

    def run_with(container: object) -> None:
        old = {pod["metadata"]["uid"] for pod in database.pods().values()}
        database.api.request("PATCH", path, {"spec": {"template": {"spec": {"containers": [container]}}}})
        wait(
            lambda: (
                (one := database.api.get(path))["status"]["observedGeneration"]
                == one["metadata"]["generation"]
            ),
            "the controller",
        )
        for name in database.pods():
            database.api.request("DELETE", f"{database.path}/pods/{name}")
        wait(lambda: not old & {pod["metadata"]["uid"] for pod in database.pods().values()}, "new pods")
        wait(lambda: database.api.get(path)["status"].get("readyReplicas") == REPLICAS, "ready pods", 180)

    probe = before["readinessProbe"] | {"httpGet": before["readinessProbe"]["httpGet"] | {"scheme": "HTTPS"}}
    env = [*before["env"], *({"name": name, "value": value} for name, value in added.items())]
    try:
        run_with(before | {"env": env, "readinessProbe": probe})
        wait(lambda: database.sql("SELECT count(replay_lsn) FROM pg_stat_replication") == "2", "the standbys")
        yield
    finally:
        run_with(before)
        database.wait_until_healthy()
        database.sql("DROP ROLE plain")


@pytest.mark.usefixtures("application")
def test_a_user_without_pg_monitor_gets_a_verdict_on_a_switchover(database: Database) -> None:
    old = database.primary()
    done = outlast(
        "drill", "switchover", "--dsn", f"{database.url}?secret=app", "--allow", "switchover", "--json"
    )
    verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
    assert "unknown" not in verdicts.values(), done.json["checks"]
    assert (done.json["acked_lost"], verdicts["split_brain"]) == (0, "pass"), done
    assert database.primary() != old and "GRANT pg_monitor TO app" in done.err


@pytest.mark.usefixtures("guarded_api")
@pytest.mark.slow
def test_the_apis_certificates_and_password_come_from_the_pod(database: Database) -> None:
    old = database.primary()
    attached = outlast("attach", database.url, "--user", "plain", "--allow", "switchover")
    assert attached.code == 0 and "warning" not in attached.err, attached
    written = Path(f"{database.name}.yaml").read_text()
    assert "https://" + str(old) in written and PASSWORD not in written
    done = outlast("switchover", "--lab", database.name)
    assert done.code == 0 and database.primary() != old, done
