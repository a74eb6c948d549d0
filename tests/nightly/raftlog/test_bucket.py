"""Snapshots in a bucket, against MinIO on loopback, and against stores that are down, slow or broken."""

from __future__ import annotations

import http.server
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from zlib import crc32

import boto3
import pytest
from confluent_kafka import Producer
from minio_server import running_minio
from volatile_disk import VolatileDisk

from outlast._internal.base.timeout_scaling import scaled
from raftlog.config import ObjectStoreSettings
from raftlog.core.types import SnapshotPoint
from raftlog.errors import ConfigError, RaftlogError
from raftlog.snapshot.bucket import Bucket
from raftlog.snapshot.files import Snapshot
from raftlog.store.partition_file import Piece
from raftlog.testing.local_cluster import LocalCluster, free_ports, wait_for

pytestmark = pytest.mark.xdist_group("minio")


@pytest.fixture(scope="module", autouse=True)
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_minio(tmp_path_factory.mktemp("minio")) as minio, pytest.MonkeyPatch.context() as patch:
        for name, value in minio.environment.items():
            patch.setenv(name, value)
        yield minio.endpoint


def settings(endpoint: str, bucket: str, codec: str = "zstd") -> str:
    return f"""
[snapshot]
log_threshold = 100
min_interval_secs = 0.1
retention_count = 2
compression = "{codec}"
[object_store]
backend = "s3"
s3_bucket = "{bucket}"
s3_prefix = "cluster/a"
s3_endpoint_url = "{endpoint}"
timeout_s = 1.0
"""


def produce(cluster: LocalCluster, count: int) -> int:
    """Produce; return how many were acked."""
    acked: list[object] = []
    an_entry_each = {"enable.idempotence": True, "batch.num.messages": 1, "linger.ms": 0}
    producer = Producer({"bootstrap.servers": cluster.bootstrap, **an_entry_each})
    for number in range(count):
        producer.produce("t", b"%d" % number, partition=0, on_delivery=lambda error, _: acked.append(error))
        producer.poll(0)
    assert producer.flush(30) == 0
    return acked.count(None)


@pytest.mark.parametrize(
    "codec", ["zstd", *(pytest.param(codec, marks=pytest.mark.slow) for codec in ("gzip", "none"))]
)
def test_cold_node_is_restored_from_the_bucket(tmp_path: Path, endpoint: str, codec: str) -> None:
    bucket = f"bucket-{codec}"
    client = boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1")
    client.create_bucket(Bucket=bucket)
    with LocalCluster(tmp_path / "a", 1, settings=settings(endpoint, bucket, codec)).start() as cluster:
        cluster.leader()
        for _ in range(4):
            assert produce(cluster, 150) == 150
        node = cluster.nodes[1]
        node.ask("POST", "/snapshot", timeout_s=20)
        before = node.status()
        wait_for("the upload", lambda: newest_index(client, bucket) == before["applied_index"])
        assert before["object_store"]["failed"] == 0
        names = wait_for("old snapshots and their pieces to go", lambda: pruned(client, bucket))
        assert all(name.startswith("cluster/a/") for name in names)
        node.stop()
        config = node.folder / "node.toml"  # the bucket may hold pieces from before a change of the codec
        config.write_text(config.read_text().replace(f'"{codec}"', '"none"' if codec == "zstd" else '"zstd"'))
        (node.folder / "data").rename(node.folder / "lost")
        restored = subprocess.run(
            [sys.executable, "-m", "raftlog", "restore", "--config", str(config)],
            capture_output=True,
            text=True,
            timeout=scaled(60),
            check=False,
        )
        assert restored.returncode == 0, restored.stderr
        node.start()
        cluster.leader()
        after = node.status()
        assert after["partitions"] == before["partitions"]
        assert produce(cluster, 10) == 10


def pruned(client: object, bucket: str) -> list[str] | None:
    """Return what is in the bucket once it holds two snapshots and no more pieces than they name."""
    listing = client.list_objects_v2(Bucket=bucket)  # type: ignore[attr-defined]
    names = [one["Key"] for one in listing["Contents"]]
    counts = [sum(folder in name for name in names) for folder in ("/snapshots/", "/pieces/")]
    return names if max(counts) <= 2 else None


def newest_index(client: object, bucket: str) -> int:
    listing = client.list_objects_v2(Bucket=bucket, Prefix="cluster/a/snapshots/")  # type: ignore[attr-defined]
    names = sorted(one["Key"] for one in listing.get("Contents", ()))
    return int(names[-1].rpartition("/")[2].split("-")[0]) if names else 0


class _Broken(http.server.BaseHTTPRequestHandler):
    """A store that answers every request with fixed bytes, once the test releases it."""

    may_answer: threading.Event
    answer = b"this is no XML"

    def _say(self) -> None:
        self.may_answer.wait()
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.answer)))
        self.end_headers()
        self.wfile.write(self.answer)

    do_GET = do_PUT = do_DELETE = do_POST = do_HEAD = _say

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(params=["down", "slow", "rubbish"])
def broken_endpoint(request: pytest.FixtureRequest) -> Iterator[str]:
    (port,) = free_ports(1)
    if request.param == "down":
        yield f"http://127.0.0.1:{port}"
        return
    may_answer = threading.Event()
    if request.param == "rubbish":
        may_answer.set()
    handler = type("Handler", (_Broken,), {"may_answer": may_answer})
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{port}"
    may_answer.set()
    server.shutdown()


def test_a_broken_object_store_logs_a_warning_and_does_not_block_writes(
    tmp_path: Path, broken_endpoint: str
) -> None:
    with LocalCluster(tmp_path, 1, settings=settings(broken_endpoint, "b")).start() as cluster:
        cluster.leader()
        for _ in range(3):
            assert produce(cluster, 150) == 150
        node = cluster.nodes[1]
        wait_for("a failed upload", lambda: node.status()["object_store"]["failed"] > 0, 30)
        assert "was not uploaded" in node.log()
        assert node.status()["snapshot_index"] > 100, "snapshots go on without the store"
        assert produce(cluster, 50) == 50
        assert node.ask("GET", "/health")[0] == 200


def test_a_corrupt_snapshot_in_the_bucket_is_never_restored(endpoint: str, tmp_path: Path) -> None:
    client = boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1")
    client.create_bucket(Bucket="rubbish")
    bucket = Bucket(ObjectStoreSettings(backend="s3", s3_bucket="rubbish", s3_endpoint_url=endpoint), "zstd")
    bucket._put("snapshots/0000000000000009-00000001.snap", b"rubbish" * 100)
    with pytest.raises(RaftlogError, match="checksum"):
        bucket.newest()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("stated_in", ["nowhere", "environment", "config file"])
def test_newer_checksums_are_sent_only_if_the_user_asks_for_them(
    endpoint: str, stated_in: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """MinIO accepts them, but other stores do not (boto/boto3#4392), so this test reads the headers."""
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    if stated_in == "environment":
        monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", "when_supported")
    elif stated_in == "config file":
        (tmp_path / "config").write_text("[default]\nrequest_checksum_calculation = when_supported\n")
    name = stated_in.replace(" ", "-")
    boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1").create_bucket(Bucket=name)
    bucket = Bucket(ObjectStoreSettings(backend="s3", s3_bucket=name, s3_endpoint_url=endpoint), "zstd")
    sent: set[str] = set()
    bucket._client.meta.events.register(
        "before-send.s3", lambda request, **_: sent.update(map(str.lower, request.headers))
    )
    bucket._put("piece", b"messages")
    assert bucket._get("piece", 100) == b"messages"
    assert "content-md5" in sent
    newer = {header for header in sent if "checksum" in header or header == "x-amz-trailer"}
    assert bool(newer) == (stated_in != "nowhere"), newer


def test_an_unknown_aws_profile_is_a_configuration_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_PROFILE", "absent")
    with pytest.raises(ConfigError, match=r"object_store: .*absent"):
        Bucket(ObjectStoreSettings(backend="s3", s3_bucket="b"), "zstd")


def new_bucket(endpoint: str, name: str) -> ObjectStoreSettings:
    boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1").create_bucket(Bucket=name)
    return ObjectStoreSettings(backend="s3", s3_bucket=name, s3_endpoint_url=endpoint)


@pytest.mark.parametrize("codec", ["none", "gzip", "zstd"])
def test_an_oversized_snapshot_is_refused_until_the_limit_is_raised(
    endpoint: str, tmp_path: Path, codec: str
) -> None:
    store = new_bucket(endpoint, f"large-{codec}")
    snapshot = Snapshot(SnapshotPoint(9, 1), {"topics": {}, "registers": {"k": "v" * (3 << 20)}})
    Bucket(store, codec).upload(snapshot, tmp_path, keep=1)
    with pytest.raises(RaftlogError, match=r"raise snapshot\.document_bytes_max"):
        Bucket(store, codec, 1 << 20).newest()
    assert Bucket(store, codec, 4 << 20).newest() == snapshot


def test_downloaded_messages_survive_a_power_failure(endpoint: str, tmp_path: Path) -> None:
    bucket, piece = Bucket(new_bucket(endpoint, "power"), "zstd"), Piece(0, 8, crc32(b"messages"))
    snapshot = Snapshot(SnapshotPoint(9, 1), {"topics": {"t": [{"pieces": [piece]}]}})
    (tmp_path / "t/0").mkdir(parents=True)
    (tmp_path / "t/0" / piece.name).write_bytes(b"messages")
    bucket.upload(snapshot, tmp_path, keep=1)
    with VolatileDisk(tmp_path / "disk") as disk:
        bucket.download(snapshot, disk.root / "data/topics")
        assert {dict(image).get(f"data/topics/t/0/{piece.name}") for image in disk.images()} == {b"messages"}
