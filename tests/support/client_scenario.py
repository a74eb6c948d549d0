"""The scenario that every Kafka client goes through. The leader dies once, for all clients of a run.

Each client is a small program in tests/support/kafka_clients, since a group's members are processes that come, go
and are killed. Its arguments are produce|consume|transact|read-committed|hold BOOTSTRAP TOPIC [GROUP].

With ``hold``, it creates the topics TOPIC-held and TOPIC-deleted, sends "before" to the first in a transaction, prints
"open" and waits for a line. Then the same producer sends "after" and commits. The same admin client gives TOPIC-held a
second partition and a retention of an hour, deletes TOPIC-deleted, and prints the group's protocol type.
"""

from __future__ import annotations

import itertools
import os
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.admin._config import ConfigResource
from confluent_kafka.cimpl import NewTopic

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, WaitTimeout, wait_for

PROGRAMS = Path(__file__).with_name("kafka_clients")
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


def program(cluster: LocalCluster, *head: str | Path) -> Callable[[str, str], list[str]]:
    """Return a function that gives the command of a client's program for an action and a topic."""

    def command(what: str, topic: str) -> list[str]:
        group = [] if what == "produce" else [f"group-{topic}"]
        return [*map(str, head), what, cluster.bootstrap, topic, *group]

    return command


class Client:
    """One client on a topic and in a group of its own.

    Args:
        command: Gives a program's arguments for what it is to do.
        modules: The directory with Node.js modules.
        holds: Whether the program has the action ``hold``.
    """

    def __init__(
        self,
        name: str,
        command: Callable[[str, str], list[str]],
        folder: Path,
        modules: str = "",
        *,
        holds: bool = False,
    ) -> None:
        self.name, self.topic = name, f"topic-{name}"
        self.done: dict[str, str] = {}
        self.trouble = ""
        self.holds, self.held_output = holds, folder / f"{name}-held"
        self._holder: subprocess.Popen[bytes] | None = None
        self._command, self._folder = command, folder
        self._environment = {**os.environ, "NODE_PATH": modules}
        self._numbers = itertools.count()
        self._members: list[subprocess.Popen[bytes]] = []
        self._sent = 0
        self._producer: subprocess.Popen[bytes] | None = None

    def produce(self, count: int) -> set[str]:
        """Send new, unique messages and return them."""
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
        """Start a member of the group, and return the file in which it logs the messages that it reads."""
        path = self._folder / f"{self.name}-{next(self._numbers)}"
        with path.open("wb") as out, Path(f"{path}.err").open("wb") as errors:
            command = self._command(what, self.topic)
            self._members.append(subprocess.Popen(command, stdout=out, stderr=errors, env=self._environment))
        return path

    def leave(self) -> None:
        """Stop the oldest member cleanly."""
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

    def hold(self) -> None:
        """Start a program that keeps a transaction and an admin client open until ``release``."""
        with self.held_output.open("wb") as out, Path(f"{self.held_output}.err").open("wb") as errors:
            command = self._command("hold", self.topic)
            self._holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=errors)

    def release(self) -> None:
        assert self._holder is not None
        self._holder.communicate(b"\n", scaled(PATIENCE_S))

    def held_errors(self) -> str:
        return Path(f"{self.held_output}.err").read_text()[-3000:]

    def kill(self) -> None:
        """Kill all of the client's processes."""
        for process in (self._producer, self._holder, *self._members):
            if process is not None:
                process.kill()
                process.wait()


def read(*paths: Path) -> list[str]:
    return [line for path in paths for line in path.read_text().split("\n")[:-1]]


def first_half(client: Client, pairs: dict[str, tuple[Path, Path]]) -> None:
    """Produce messages, and consume them with a group of two members."""
    pair = pairs[client.name] = (client.member(), client.member())
    if client.holds:
        client.hold()
    sent = client.produce(100)
    wait_for(f"{client.name} to read", lambda: set(read(*pair)) >= sent, PATIENCE_S)
    client.done["produce"] = client.done["consume in a group"] = "yes"

    def both_read() -> bool:
        client.produce(20)
        return all(map(read, pair))

    wait_for(f"both members of {client.name} to have partitions", both_read, PATIENCE_S, pause_s=0.5)
    client.done["share partitions"] = "yes"
    if client.holds:
        wait_for(f"{client.name} to open a transaction", lambda: read(client.held_output), PATIENCE_S)


def second_half(client: Client, pair: tuple[Path, Path]) -> None:
    """Continue after the leader's death: lose one member, then the other, and resume from their offsets."""
    sent = client.produce(60)
    if client.holds:
        client.release()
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
    """Run one part of the scenario, and record the error if the client cannot complete it."""
    try:
        part(client, pairs)
    except (WaitTimeout, subprocess.SubprocessError, OSError) as error:
        client.trouble += f"{error}; "


def run_scenario(cluster: LocalCluster, clients: Sequence[Client]) -> None:
    """Take all clients through the scenario at the same time, and end their programs."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for topic in admin.create_topics([NewTopic(client.topic, 4) for client in clients]).values():
        topic.result(scaled(20))
    pairs: dict[str, tuple[Path, Path]] = {}
    try:
        with ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(lambda client: attempt(client, first_half, pairs), clients))
            cluster.leader().kill()
            started = [client for client in clients if client.name in pairs]
            list(pool.map(lambda client: attempt(client, second_half, pairs[client.name]), started))
    finally:
        for client in clients:
            client.kill()


def assert_completed(client: Client) -> None:
    row = [client.done.get(operation, "no") for operation in OPERATIONS]
    assert "no" not in row, f"| {client.name} | {' | '.join(row)} | {client.trouble}"


def assert_held_transaction_committed(cluster: LocalCluster, client: Client) -> None:
    """Check with another client that the transaction of ``hold`` was committed, with each record once."""
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "unused", "enable.partition.eof": True}
    values = []
    with closing(Consumer({**settings, "isolation.level": "read_committed"})) as consumer:
        consumer.assign([TopicPartition(f"{client.topic}-held", 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(scaled(20))) is not None and not message.error():
            values.append(message.value())
    assert values == [b"before", b"after"], client.held_errors()


def assert_admin_calls_took_effect(cluster: LocalCluster, client: Client) -> None:
    """Check with another client that the admin calls of ``hold`` took effect."""
    assert read(client.held_output) == ["open", "consumer"], client.held_errors()
    admin, held = AdminClient({"bootstrap.servers": cluster.bootstrap}), f"{client.topic}-held"
    topics = admin.list_topics(timeout=scaled(20)).topics
    assert len(topics[held].partitions) == 2
    assert f"{client.topic}-deleted" not in topics
    (settings,) = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, held)]).values()
    assert settings.result(scaled(20))["retention.ms"].value == "3600000"
