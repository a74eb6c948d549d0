"""Apache Kafka for tests and benchmarks: its jars, which Maven installs into the cache, and brokers on loopback."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from outlast._internal.lab.hosts.state import cache_folder
from raftlog.testing.local_cluster import free_ports, wait_for

VERSION = "4.3.1"
POM = Path(__file__).with_name("kafka_pom.xml")
COPY_JARS = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
LIGHT_JVM = ("-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
"""JVM options for tests. They save memory and start-up time, and cost speed."""


def missing_tools() -> str | None:
    """Return why Kafka cannot run on this machine, or None if it can."""
    absent = [program for program in ("java", "mvn") if not shutil.which(program)]
    return f"Kafka needs Java and Maven; not found: {', '.join(absent)}" if absent else None


def classpath() -> str:
    """Return the classpath of Kafka's broker, clients and tools. The first call installs them, which takes 30 s."""
    jars = cache_folder() / f"kafka-{VERSION}-{hashlib.sha256(POM.read_bytes()).hexdigest()[:8]}"
    with Path(f"{jars}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests run in parallel; the holder's own wait is bounded
        if not jars.exists():
            _install(jars)
    return str(jars / "*")


def _install(jars: Path) -> None:
    """Have Maven fill a directory that gets its final name only when it is complete."""
    partial = Path(f"{jars}.partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir()
    shutil.copy(POM, partial / "pom.xml")
    options = ["--batch-mode", "--quiet", "--strict-checksums", f"-Dkafka.version={VERSION}"]
    _run(["mvn", *options, f"-DoutputDirectory={partial}", COPY_JARS], partial, timeout_s=600)
    partial.rename(jars)


def _run(command: Sequence[str], directory: Path, timeout_s: float) -> None:
    result = subprocess.run(
        command, cwd=directory, capture_output=True, text=True, timeout=timeout_s, check=False
    )
    if result.returncode:
        raise RuntimeError(f"{' '.join(command)} failed:\n{result.stdout}{result.stderr}")


def java_command(main_class: str, *arguments: str, jvm_options: Sequence[str] = LIGHT_JVM) -> list[str]:
    """Return the command that runs one of Kafka's classes, such as ``org.apache.kafka.tools.TopicCommand``."""
    return ["java", *jvm_options, "-cp", classpath(), main_class, *arguments]


@dataclass(slots=True)
class KafkaBroker:
    """One process that is both a broker and a KRaft controller.

    Attributes:
        folder: The directory with server.properties, the data and broker.log.
        address: The host and port for clients.
    """

    id: int
    folder: Path
    address: str
    jvm_options: Sequence[str]
    process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Start the process, with its warnings appended to broker.log."""
        options = [*self.jvm_options, "-Dlog4j2.level=WARN"]
        command = java_command("kafka.Kafka", "server.properties", jvm_options=options)
        with (self.folder / "broker.log").open("ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self) -> None:
        """Stop the process with SIGKILL."""
        if self.process is not None:
            self.process.kill()
            self.process.wait(30)

    def resident_mib(self) -> float:
        assert self.process is not None
        pages = Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]
        return int(pages) * os.sysconf("SC_PAGE_SIZE") / (1 << 20)


@dataclass(frozen=True, slots=True)
class KafkaCluster:
    """The brokers of one cluster, by their IDs, which start at 1."""

    nodes: Mapping[int, KafkaBroker]

    @property
    def bootstrap(self) -> str:
        """The bootstrap servers for a client."""
        return ",".join(broker.address for broker in self.nodes.values())

    def start(self, timeout_s: float = 180.0) -> None:
        """Start the brokers that are not running, and wait until every broker lists all of them."""
        for broker in self.nodes.values():
            if broker.process is None or broker.process.poll() is not None:
                broker.start()
        for broker in self.nodes.values():
            what = f"the Kafka broker in {broker.folder}"
            wait_for(what, lambda broker=broker: self._lists_all(broker), timeout_s, pause_s=0.1)

    def active_controller(self) -> KafkaBroker:
        """Return the leader of the KRaft quorum, once all brokers agree on it. Metadata responses do not name it."""

        def agreed() -> KafkaBroker | None:
            states = [node.folder / "data/__cluster_metadata-0/quorum-state" for node in self.nodes.values()]
            leaders = {json.loads(state.read_text())["leaderId"] for state in states}
            return self.nodes.get(leaders.pop()) if len(leaders) == 1 else None

        controller: KafkaBroker = wait_for("Kafka's active controller", agreed)
        return controller

    def kill(self) -> None:
        """Kill all brokers."""
        for broker in self.nodes.values():
            broker.kill()

    def _lists_all(self, broker: KafkaBroker) -> bool:
        for node in self.nodes.values():
            if node.process is not None and node.process.poll() is not None:
                raise RuntimeError(f"broker {node.id} exited:\n{(node.folder / 'broker.log').read_text()}")
        admin = AdminClient({"bootstrap.servers": broker.address, "log_level": 0})
        try:
            return set(admin.list_topics(timeout=1).brokers) == set(self.nodes)
        except KafkaException:
            return False


def format_cluster(
    folder: Path, count: int, settings: Mapping[str, object], jvm_options: Sequence[str]
) -> KafkaCluster:
    """Write the brokers' configuration and format their storage, without starting them."""
    ports = free_ports(2 * count)
    addresses = {number: f"127.0.0.1:{port}" for number, port in enumerate(ports[:count], 1)}
    controllers = {number: f"127.0.0.1:{port}" for number, port in enumerate(ports[count:], 1)}
    # The prefix keeps the ID from starting with a dash, which would look like an option.
    cluster_id = base64.urlsafe_b64encode(b"k" + uuid.uuid4().bytes[1:]).decode().rstrip("=")
    nodes = {}
    for number, address in addresses.items():
        broker = nodes[number] = KafkaBroker(number, folder / f"kafka{number}", address, jvm_options)
        properties = {
            "process.roles": "broker,controller",
            "node.id": number,
            "controller.quorum.voters": ",".join(f"{voter}@{at}" for voter, at in controllers.items()),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{address},CONTROLLER://{controllers[number]}",
            "log.dirs": "data",
            "default.replication.factor": count,
            "offsets.topic.replication.factor": count,
            "transaction.state.log.replication.factor": count,
            "transaction.state.log.min.isr": count // 2 + 1,
            "min.insync.replicas": count // 2 + 1,
            **settings,
        }
        broker.folder.mkdir(parents=True)
        lines = [f"{key}={value}\n" for key, value in properties.items()]
        (broker.folder / "server.properties").write_text("".join(lines))
        arguments = ["format", "--cluster-id", cluster_id, "--config", "server.properties"]
        _run(java_command("kafka.tools.StorageTool", *arguments), broker.folder, timeout_s=180)
    return KafkaCluster(nodes)


@contextlib.contextmanager
def kafka_cluster(
    folder: Path,
    count: int = 1,
    settings: Mapping[str, object] | None = None,
    jvm_options: Sequence[str] = LIGHT_JVM,
) -> Iterator[KafkaCluster]:
    """Run a new cluster in KRaft mode, and kill it on exit.

    Args:
        count: The number of brokers. Every topic has a replica on each, and a majority must be in sync.
        settings: More entries for server.properties.
    """
    cluster = format_cluster(folder, count, settings or {}, jvm_options)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()
