"""``load`` on an external cluster: raftlog processes on loopback, given only by their address."""

from __future__ import annotations

import json
import subprocess
import threading
from collections.abc import Iterator

import psutil
import pytest
from program import command, outlast, outlast_in_process
from verdicts import assert_sound
from waiting import until

from outlast._internal.lab.hosts.state import runs_folder
from raftlog.testing.local_cluster import LocalCluster

MESSAGES = 50


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("own"), 3) as nodes:
        nodes.start()
        nodes.leader()
        yield nodes


def test_messages_through_the_kafka_protocol_are_recorded_read_back_and_judged(cluster: LocalCluster) -> None:
    leader = cluster.leader()
    before = leader.status()["commit_index"]

    def kill_in_mid_load() -> None:
        until(lambda: leader.status()["commit_index"] > before + MESSAGES, "the load to be under way")
        leader.kill()

    killer = threading.Thread(target=kill_in_mid_load)
    killer.start()
    done = outlast(
        "load", "log", "--bootstrap", cluster.bootstrap, "--duration", "4s", "--rate", "100/s", "--json"
    )
    killer.join()
    assert not leader.running
    cluster.start()
    run = done.json
    assert_sound(run["checks"])
    assert (run["acked_lost"], run["system"]) == (0, "kafka")
    assert run["acked"] > 3 * MESSAGES, "most of them went to the leader after the one that was killed"
    again = outlast("check", run["store"], "--json")
    assert (again.code, again.json["verdict"]) == (done.code, run["verdict"]), again.err


def test_a_load_whose_worker_is_killed_is_invalid(cluster: LocalCluster) -> None:
    leader = cluster.leader()
    before = leader.status()["commit_index"]
    argv = command(
        "load", "log", "--bootstrap", cluster.bootstrap, "--duration", "5m", "--rate", "50/s", "--json"
    )
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as load:
        until(lambda: leader.status()["commit_index"] > before + MESSAGES, "the load to be under way")
        (worker,) = psutil.Process(load.pid).children()
        worker.kill()
        report = json.load(load.stdout)
    assert (load.returncode, report["verdict"]) == (2, "invalid")
    assert "was ended by signal 9" in str(report["checks"])


def test_registers_behind_an_address_are_judged_as_linearizable(cluster: LocalCluster) -> None:
    cluster.leader()
    addresses = ",".join(node.admin for node in cluster.nodes.values())
    done = outlast(
        "load", "kv", "--bootstrap", addresses, "--protocol", "raftlog", "--duration", "2s", "--rate", "80/s",
        "--json",
    )  # fmt: skip
    assert_sound(done.json["checks"])
    assert "linearizable" in [check["name"] for check in done.json["checks"]]


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (("log", "--bootstrap", "nowhere"), 64, "HOST:PORT"),
        (("append", "--bootstrap", "127.0.0.1:1"), 64, "requires a lab"),
        (
            ("kv", "--bootstrap", "127.0.0.1:1", "--protocol", "kafka"),
            64,
            "does not support the kafka protocol",
        ),
        (("log", "--topic", "t"), 64, "--bootstrap"),
        (("log", "--bootstrap", "127.0.0.1:1"), 1, "cannot connect to"),
    ],
)
def test_invalid_load_arguments_give_a_clear_error(words: tuple[str, ...], code: int, said: str) -> None:
    done = outlast_in_process("load", *words)
    assert (done.code, "Traceback" in done.err) == (code, False), done.err
    assert said in done.err


def test_a_load_without_an_acknowledgement_is_stored(
    cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.leader()
    monkeypatch.setattr("outlast._internal.drill.run.external_load.FIRST_ACK_TIMEOUT_S", 0)
    monkeypatch.setattr("outlast._internal.drill.run.external_load.live_counts", lambda _folder: ())
    before = set(runs_folder().iterdir())
    done = outlast_in_process("load", "log", "--bootstrap", cluster.bootstrap)
    assert (done.code, "no operation succeeded" in done.err) == (1, True), done.err
    (store,) = set(runs_folder().iterdir()) - before
    report = outlast_in_process("report", str(store), "--json").json
    assert report["verdict"] == "fail"
    assert "experiment" in [check["name"] for check in report["checks"]]


def test_a_server_that_does_not_speak_kafka_is_reported(cluster: LocalCluster) -> None:
    done = outlast_in_process("load", "log", "--bootstrap", next(iter(cluster.nodes.values())).admin)
    assert done.code == 1
    assert "cannot connect to" in done.err
