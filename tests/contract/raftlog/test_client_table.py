"""Common Kafka clients work with their default settings.

Each client is a small program in ``clients/``, since a group's members are processes that come, go and are killed. All
clients go through the same scenario at the same time, and the leader dies once for all of them.

Kafka's Java client takes part if KAFKA_CLASSPATH names the jars kafka-clients and slf4j-api, and node-rdkafka, which
must be compiled, if NODE_RDKAFKA names its folder.
"""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient
from confluent_kafka.admin._config import ConfigResource
from confluent_kafka.cimpl import NewPartitions, NewTopic
from skips import cannot, needs

from outlast.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, WaitTimeout, wait_for

HERE = Path(__file__).parent / "clients"
OPERATIONS = (
    "produce",
    "consume in a group",
    "share partitions",
    "outlive the leader",
    "take over from a member",
    "go on at the group's offsets",
    "transactions",
)
PATIENCE_S = 90.0
"""kafkajs can retry a dead coordinator for 45 s before it looks for another."""
CLASSPATH = os.environ.get("KAFKA_CLASSPATH", "")
OPTIONAL = {"Java": CLASSPATH, "node-rdkafka": os.environ.get("NODE_RDKAFKA")}
NAMES = ("confluent-kafka", "kcat", "kafka-python", "aiokafka", "kafkajs", *filter(OPTIONAL.get, OPTIONAL))


class Client:
    """One client on a topic and in a group of its own. command: gives a program's arguments for what it is to do."""

    def __init__(
        self, name: str, command: Callable[[str, str], list[str]], folder: Path, modules: str
    ) -> None:
        self.name, self.topic = name, f"topic-{name}"
        self.done: dict[str, str] = {}
        self.trouble = ""
        self._command, self._folder = command, folder
        self._environment = {**os.environ, "NODE_PATH": modules}
        self._numbers = itertools.count()
        self._members: list[subprocess.Popen[bytes]] = []
        self._sent = 0
        self._producer: subprocess.Popen[bytes] | None = None

    def produce(self, count: int) -> set[str]:
        """Send messages that nobody has sent before, and return them."""
        values = [str(self._sent + number) for number in range(count)]
        self._sent += count
        if self._producer is None:
            with (self._folder / f"{self.name}.err").open("ab") as errors:
                command = self._command("produce", self.topic)
                self._producer = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stderr=errors, env=self._environment
                )
        assert self._producer.stdin is not None
        self._producer.stdin.write("".join(f"{value}\n" for value in values).encode())
        self._producer.stdin.flush()
        if self.name == "kcat":  # it sends when its input ends
            self._producer.stdin.close()
            self._producer.wait(scaled(60))
            self._producer = None
        return set(values)

    def member(self, what: str = "consume") -> Path:
        """Start a member of the group; return the file that it writes what it reads to."""
        path = self._folder / f"{self.name}-{next(self._numbers)}"
        with path.open("wb") as out, path.with_suffix(".err").open("wb") as errors:
            command = self._command(what, self.topic)
            self._members.append(subprocess.Popen(command, stdout=out, stderr=errors, env=self._environment))
        return path

    def leave(self) -> None:
        """End the oldest member as a person would."""
        member = self._members.pop(0)
        member.terminate()
        member.wait(scaled(30))

    def transact(self) -> None:
        """Abort a transaction and commit the next, each with a message and an offset; kcat can only commit."""
        command = self._command("transact", self.topic)
        found = subprocess.run(
            command,
            input=b"committed\n",
            env=self._environment,
            capture_output=True,
            check=False,
            timeout=scaled(60),
        )
        if found.returncode:
            raise subprocess.SubprocessError(found.stderr.decode())

    def kill(self) -> None:
        """End all of its programs for good."""
        for program in (self._producer, *self._members):
            if program is not None:
                program.kill()
                program.wait()


def read(*paths: Path) -> list[str]:
    return [line for path in paths for line in path.read_text().split("\n")[:-1]]


def first_half(client: Client, pairs: dict[str, tuple[Path, Path]]) -> None:
    """Produce, and read it as a group of two."""
    pair = pairs[client.name] = (client.member(), client.member())
    sent = client.produce(100)
    wait_for(f"{client.name} to read", lambda: set(read(*pair)) >= sent, PATIENCE_S)
    client.done["produce"] = client.done["consume in a group"] = "yes"

    def both_read() -> bool:
        client.produce(20)
        return all(map(read, pair))

    wait_for(f"both members of {client.name} to have partitions", both_read, PATIENCE_S, pause_s=0.5)
    client.done["share partitions"] = "yes"


def second_half(client: Client, pair: tuple[Path, Path]) -> None:
    """The leader has just died: go on, lose a member, lose the other, and begin again where they ended."""
    sent = client.produce(60)
    wait_for(f"{client.name} to go on", lambda: set(read(*pair)) >= sent, PATIENCE_S)
    client.done["outlive the leader"] = "yes"
    client.leave()
    sent = client.produce(60)
    wait_for(f"{client.name}'s other member to take over", lambda: set(read(pair[1])) >= sent, PATIENCE_S)
    client.done["take over from a member"] = "yes"
    client.leave()
    sent = client.produce(60)
    last = client.member()
    wait_for(f"a new member of {client.name} to read", lambda: set(read(last)) >= sent, PATIENCE_S)
    if sorted(read(last)) == sorted(sent):
        client.done["go on at the group's offsets"] = "yes"
    client.leave()
    client.transact()
    careful = client.member("read-committed")
    wait_for(f"{client.name} to read a transaction", lambda: "committed" in read(careful), PATIENCE_S)
    if "aborted" not in read(careful):
        client.done["transactions"] = "yes"


def attempt(client: Client, part: Callable[[Client, Any], None], pairs: Any) -> None:
    """Go through a part of the scenario; keep in mind where a client could not go on."""
    try:
        part(client, pairs)
    except (WaitTimeout, subprocess.SubprocessError, OSError) as error:
        client.trouble += f"{error}; "


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("table"), profile="default").start() as one:
        one.leader()
        yield one


@pytest.fixture(scope="module")
def clients(cluster: LocalCluster, kafkajs: str) -> Iterator[dict[str, Client]]:
    """Every client, after it has done what it can."""
    folder = cluster.folder
    topics = [NewTopic(f"topic-{name}", 4) for name in NAMES]
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for topic in admin.create_topics(topics).values():
        topic.result(scaled(20))

    if CLASSPATH:
        subprocess.run(
            ["javac", "-cp", CLASSPATH, "-d", folder, HERE / "OfJava.java"], check=True, timeout=scaled(60)
        )

    def program(*head: str | Path) -> Callable[[str, str], list[str]]:
        return lambda what, topic: [
            *map(str, head), what, cluster.bootstrap, topic, *([] if what == "produce" else [f"group-{topic}"]),
        ]  # fmt: skip

    def kcat(what: str, topic: str) -> list[str]:
        consume = ["-G", f"group-{topic}", "-u", "-q", "-X", "auto.offset.reset=earliest", topic]
        how = {
            "produce": ["-P", "-t", topic],
            "consume": consume,
            "read-committed": consume,
            "transact": ["-P", "-t", topic, "-X", f"transactional.id={topic}"],
        }
        return ["kcat", "-b", cluster.bootstrap, *how[what]]

    commands = {
        "confluent-kafka": program(sys.executable, HERE / "of_confluent_kafka.py"),
        "kcat": kcat,
        "kafka-python": program(sys.executable, HERE / "of_kafka_python.py"),
        "aiokafka": program(sys.executable, HERE / "of_aiokafka.py"),
        "kafkajs": program("node", HERE / "of_kafkajs.js"),
        "node-rdkafka": program("node", HERE / "of_node_rdkafka.js"),
        "Java": program("java", "-XX:TieredStopAtLevel=1", "-cp", f"{CLASSPATH}:{folder}", "OfJava"),
    }
    there = [
        name for name in NAMES if (name != "kafkajs" or kafkajs) and (name != "kcat" or shutil.which("kcat"))
    ]
    all_of_them = {name: Client(name, commands[name], folder, kafkajs) for name in there}
    pairs: dict[str, tuple[Path, Path]] = {}
    try:
        with ThreadPoolExecutor(len(there)) as pool:
            list(pool.map(lambda client: attempt(client, first_half, pairs), all_of_them.values()))
            cluster.leader().kill()
            list(pool.map(lambda name: attempt(all_of_them[name], second_half, pairs[name]), pairs))
    finally:
        for client in all_of_them.values():
            client.kill()
    yield all_of_them


def test_an_unsupported_topic_setting_is_rejected_with_a_reason(cluster: LocalCluster) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    kept = {"retention.ms": "60000", "min.insync.replicas": "2"}
    for name, config, words in (
        ("short", {"retention.ms": "soon"}, "must be an integer"),
        ("tidy", {"cleanup.policy": "tidy"}, "delete, compact or both"),
        ("packed", {"compression.type": "lz4"}, "cannot set compression.type"),
        ("odd", {"colour": "red"}, "does not support the topic setting colour"),
        ("alike", kept, ""),
    ):
        refused = admin.create_topics([NewTopic(name, 1, config=config)])[name].exception(scaled(20))
        assert words in str(refused) if words else refused is None
    described = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, "alike")])
    for found in described.values():
        assert kept.items() <= {key: entry.value for key, entry in found.result(scaled(20)).items()}.items()
    admin.create_partitions([NewPartitions("alike", 3)])["alike"].result(scaled(20))
    topics = admin.list_topics(timeout=scaled(20)).topics
    assert "alike" in topics
    assert "short" not in topics


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=needs("kcat")) if name == "kcat" else name for name in NAMES]
)
@pytest.mark.slow
def test_client_completes_every_operation(name: str, clients: dict[str, Client]) -> None:
    cannot(None if name in clients else f"{name} cannot be fetched: there is no npm, or no network")
    row = [clients[name].done.get(operation, "no") for operation in OPERATIONS]
    expected = f"| {name} | {' | '.join(row)} |"
    assert "no" not in row, f"{expected} {clients[name].trouble}"
