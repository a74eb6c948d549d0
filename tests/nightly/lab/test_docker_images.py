"""Labs in containers of real images: Outlast's own, and ones that a user might have."""

from __future__ import annotations

import subprocess

import pytest
from daemon import BASE_IMAGE, at_the_daemon, need_base_image
from program import outlast

from outlast._internal.lab.hosts.docker.image import DEBIAN
from outlast._internal.lab.hosts.state import labs_folder

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(900)]

USERS_OWN = f"""
FROM {DEBIAN}
RUN mv /usr/lib/postgresql/15 /usr/lib/postgresql/own && rm -f /usr/bin/python3* && echo mine >/marker
VOLUME /var/lib/postgresql/data
USER postgres
ENTRYPOINT ["false"]
CMD ["lab"]
"""
"""No Python, PostgreSQL where this machine has none, and the habits of Docker's official image."""


@pytest.fixture(scope="module", autouse=True)
def _built() -> None:
    need_base_image()
    built = outlast("image", "build", "debian", timeout_s=800)
    assert built.code == 0, built.err


@pytest.mark.parametrize(
    ("system", "more"),
    [
        ("patroni", ["--with=monitoring"]),
        ("pg_auto_failover", []),
        ("pgpool", []),
        ("streaming", ["--set=backup=on"]),
    ],
)
def test_a_system_runs_on_the_postgresql_of_a_users_image(system: str, more: list[str]) -> None:
    build = ["docker", "build", "--quiet", "--network=none", "--tag=users-own", "-"]
    subprocess.run(build, input=USERS_OWN, text=True, check=True)
    before = at_the_daemon()
    up = outlast("up", system, "--image", "users-own", "--profile=fast", *more, "--json")
    assert up.code == 0, up.err
    try:
        assert "skipping" not in up.err, "a service was left out"
        sql = "SELECT setting, pg_read_file('/marker') FROM pg_config WHERE name = 'BINDIR'"
        assert (
            outlast("psql", "--superuser", "--", "-Atc", sql).out.strip()
            == "/usr/lib/postgresql/own/bin|mine"
        )
        moved = outlast("switchover")
        assert moved.code == 0, moved.err
    finally:
        assert outlast("down", "--json").json["residue"] == []
    assert at_the_daemon() == before


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        (["--image", "nowhere:1"], "docker pull nowhere:1"),
        (["--image", BASE_IMAGE], "does not contain PostgreSQL"),
        (["--image", DEBIAN, "--set", "version=17"], "does not contain PostgreSQL 17; found: 15."),
        (["--image", DEBIAN, "--runtime", "netns"], "an image requires the docker runtime"),
    ],
)
def test_an_unusable_image_is_rejected_and_nothing_is_created(words: list[str], reason: str) -> None:
    before = at_the_daemon()
    refused = outlast("up", *words)
    assert refused.code == 64 and reason in refused.err, refused.err
    assert at_the_daemon() == before and list(labs_folder().iterdir()) == []
