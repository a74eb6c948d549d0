"""A real MinIO server on loopback, with TLS."""

from __future__ import annotations

import os
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import conda_programs
import trustme

from raftlog.testing.local_cluster import free_ports, wait_for

VERSION = "2025.01.20"
PREFIX = conda_programs.CACHE / f"minio-{VERSION}"


class MinioServer(NamedTuple):
    """A running server. ``environment`` has the variables with which boto3 trusts it and logs in."""

    endpoint: str
    environment: dict[str, str]


@contextmanager
def running_minio(folder: Path) -> Iterator[MinioServer]:
    conda_programs.install(PREFIX, [f"minio-server {VERSION}.*"], "100 MB")
    authority, certificates = trustme.CA(), folder / "certs"
    certificates.mkdir()
    leaf = authority.issue_cert("127.0.0.1")
    leaf.cert_chain_pems[0].write_to_path(certificates / "public.crt")
    leaf.private_key_pem.write_to_path(certificates / "private.key")
    authority.cert_pem.write_to_path(folder / "ca.pem")
    (port,), password = free_ports(1), secrets.token_hex(16)
    settings = {
        "HOME": str(folder),
        "PATH": os.environ["PATH"],
        "MINIO_ROOT_USER": "raftlog",
        "MINIO_ROOT_PASSWORD": password,
        "MINIO_UPDATE": "off",  # otherwise it asks the internet for a newer release
        "MINIO_BROWSER": "off",
    }
    command = [PREFIX / "bin/minio", "server", "--address", f"127.0.0.1:{port}", "--certs-dir", certificates]
    log = folder / "minio.log"
    with (
        log.open("wb") as out,
        subprocess.Popen([*command, folder / "data"], env=settings, stdout=out, stderr=out) as server,
    ):
        try:
            wait_for("MinIO to start", lambda: f"https://127.0.0.1:{port}" in log.read_text(), 60)
            yield MinioServer(
                f"https://127.0.0.1:{port}",
                {
                    "AWS_ACCESS_KEY_ID": "raftlog",
                    "AWS_SECRET_ACCESS_KEY": password,
                    "AWS_CA_BUNDLE": str(folder / "ca.pem"),
                    "AWS_EC2_METADATA_DISABLED": "true",
                    "NO_PROXY": "*",
                    "no_proxy": "*",
                },
            )
        finally:
            server.kill()
