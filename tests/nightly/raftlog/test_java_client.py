"""Kafka's Java client goes through the scenario of tests/support/client_scenario.py with its default settings."""

from __future__ import annotations

import subprocess
from pathlib import Path

from benchmarks.kafka_brokers import LIGHT_JVM, classpath
from client_scenario import (
    PROGRAMS,
    Client,
    assert_admin_calls_took_effect,
    assert_completed,
    assert_held_transaction_committed,
    program,
    run_scenario,
)
from skips import needs

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster


@needs("java", "javac", "mvn")
def test_the_java_client_works_through_a_leader_failure(tmp_path: Path) -> None:
    jars = classpath()
    compiler = ["javac", "-proc:none", "-cp", jars, "-d", tmp_path, PROGRAMS / "OfJava.java"]
    subprocess.run(compiler, check=True, timeout=scaled(60))
    with LocalCluster(tmp_path, profile="default").start() as cluster:
        cluster.leader()
        command = program(cluster, "java", *LIGHT_JVM, "-cp", f"{tmp_path}:{jars}", "OfJava")
        client = Client("Java", command, tmp_path, holds=True)
        run_scenario(cluster, [client])
        assert_completed(client)
        assert_held_transaction_committed(cluster, client)
        assert_admin_calls_took_effect(cluster, client)
