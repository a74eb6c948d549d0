"""Pinned sessions, pod logs, Events and the pytest fixture, on a real Kubernetes."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from kubernetes.api import wait
from kubernetes.database import Database
from program import outlast
from ruamel.yaml import YAML

from outlast._internal.base.clock import now_ns
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.frontends import api
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.store import load_run

USERS_TEST = """
import json, pathlib, psycopg

def address(ha_cluster, role):
    with psycopg.connect(ha_cluster.dsn(role)) as connection:
        return connection.execute("SELECT host(inet_server_addr()), pg_is_in_recovery()").fetchone()

def test_it(ha_cluster):
    old, standby = ha_cluster.primary, ha_cluster.standbys[0]
    before = address(ha_cluster, "primary")
    assert before == address(ha_cluster, old) and not before[1] and address(ha_cluster, "standby")[1]
    with ha_cluster.history(rate="20/s") as load:
        with psycopg.connect(ha_cluster.dsn(old), autocommit=True) as connection:
            connection.execute("DO $$ BEGIN RAISE WARNING '<script>x</script> password=hunter2'; END $$")
        with ha_cluster.inject("pod_delete", old):
            pass
        ha_cluster.wait_until("whole")
        assert address(ha_cluster, old)[0] != before[0]
        if ha_cluster.primary != old:
            ha_cluster.switchover(old)
            ha_cluster.wait_until("whole")
    pathlib.Path("result.json").write_text(json.dumps({"old": old, **load.result.document}))

def test_not_allowed(ha_cluster):
    with ha_cluster.inject("pod_evict"):
        pass
"""


def test_a_users_test_deletes_a_pod_and_the_report_has_its_logs(database: Database, tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(USERS_TEST)
    options = [f"--ha-attach={database.url}", "--ha-allow=load,switchover", "--ha-allow=faults=pod_delete"]
    words = [sys.executable, "-m", "pytest", "--tb=short", "-rs", *options]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=scaled(200))
    assert "1 passed, 1 skipped" in done.stdout, done.stdout + done.stderr
    run = json.loads((tmp_path / "result.json").read_text())
    old, logs, (deleted, *_) = run["old"], run["logs"], run["faults"]

    # The pod came back at another address and was the primary again.
    history, _ = load_run(Path(run["store"]))
    assert set(history.ops.node_names) - {""} <= set(database.pods())
    assert history.ops.node_name(int(np.flatnonzero(history.ops.outcome_is(Outcome.OK))[-1])) == old
    assert run["ops"]["probes"] > 0
    assert run["two_writers_s"] == 0

    own = [line for line in logs["lines"] if line["node"] == old]
    stopped = next(line["at_s"] for line in own if "shutdown request" in line["text"])
    assert stopped >= deleted["start_s"]
    assert any("Selected new K8s API" in line["text"] or "starting as" in line["text"] for line in own)
    assert any((one["node"], one["source"]) == (old, "Normal Killing") for one in logs["events"])
    assert [note for note in logs["notes"] if "too fast" not in note] == []

    page = tmp_path / "report.html"
    assert outlast("report", run["store"], "--html", str(page)).err == f"written: {page}\n"
    assert "&lt;script&gt;x&lt;/script&gt; password=…" in page.read_text()
    password = base64.b64decode(
        database.api.get(f"{database.path}/secrets/orders")["data"]["superuser-password"]
    )
    for file in (page, *(path for path in Path(run["store"]).rglob("*") if path.is_file())):
        assert password not in file.read_bytes() and b"hunter2" not in file.read_bytes(), file


def test_only_the_pinned_session_finds_an_old_primary_that_keeps_committing(database: Database) -> None:
    """Its manager hangs, the Service moves on, and a smart shutdown admits no new session."""
    old = str(database.primary())
    manager = manager_pid(database, old)
    with api.attached(database.url, allow=["load"]) as cluster, cluster.history(rate="20/s") as load:
        os.kill(manager, signal.SIGSTOP)
        try:
            wait(lambda: database.primary() not in (old, None), "a failover")
            wait(lambda: database.sql("SELECT pg_is_in_recovery()") == "f", "the promotion")
            ours = "FROM pg_stat_activity WHERE application_name = 'outlast_load'"
            database.sql(f"SELECT pg_terminate_backend(pid) {ours}", old)
            wait(lambda: database.sql(f"SELECT count(*) {ours}", old) == "1", "the pinned session alone")
            database.sql("COPY (SELECT) TO PROGRAM 'cat; kill -TERM $(head -1 postmaster.pid)'", old)
            closed_ns = now_ns()
            wait(lambda: now_ns() > closed_ns + scaled(3) * 1e9, "writes during the shutdown")
        finally:
            os.kill(manager, signal.SIGCONT)
    history, _ = load_run(load.result.store)
    ops = history.ops
    late = np.flatnonzero(ops.outcome_is(Outcome.OK) & (ops.invoke_ns > closed_ns))
    on_old = [index for index in late if ops.node_name(index) == old]
    assert on_old and set(ops.process[on_old]) <= set(ops.probes)
    checks = {check.name: check for check in load.result.checks}
    assert (checks["lost_writes"].verdict, checks["split_brain"].verdict) == ("fail", "fail")
    assert load.result.acked_lost >= len(on_old)
    assert any("promoted self to leader" in line.text for line in history.said)


def manager_pid(database: Database, pod: str) -> int:
    """Return the working process of a pod's Patroni as this machine numbers it. Process 1 only reaps children."""
    uid = database.pods()[pod]["metadata"]["uid"]
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            text = status.read_text()
            is_worker = text.startswith("Name:\tpatroni") and not re.search(r"(?m)^NSpid:.*\t1$", text)
            if is_worker and uid in status.with_name("cgroup").read_text():
                return int(status.parent.name)
    raise AssertionError(f"no Patroni runs in {pod}")


@pytest.mark.slow
def test_a_missing_service_and_denied_logs_are_noted(
    database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "orders.yaml"
    assert outlast("attach", database.url, "--out", str(file)).code == 0
    document = YAML().load(file)
    del document["kubernetes"]["service"]
    YAML().dump(document | {"allow": ["load"]}, file)
    monkeypatch.setenv("KUBECONFIG", str(database.api.add_user("no-logs")))
    verbs = ["get", "list", "watch", "create", "delete"]
    rule = {"apiGroups": [""], "resources": ["pods", "pods/exec", "pods/attach", "secrets"], "verbs": verbs}
    database.api.grant("no-logs", [rule], database.namespace)
    with api.attached(file) as cluster, cluster.history(rate="20/s") as load:
        pass
    assert load.result.acked_lost == 0
    shown = outlast("report", str(load.result.store)).out
    for note in ("no Service", "permission to get pods/log", "permission to list events"):
        assert note in " ".join(shown.split())
