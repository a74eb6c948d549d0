"""``outlast assess --compose`` on a small Patroni project whose entrypoint writes its configuration."""

from __future__ import annotations

import shlex
import subprocess
from pathlib import Path
from typing import Any

import pytest
from checkout import CHECKOUT
from program import Done, outlast
from server_image import enter_project
from waiting import until

from outlast._internal.lab.hosts.docker.compose import program

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(7200)]

PROJECT = CHECKOUT / "tests/support/stacks" / "scratch-patroni"


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    enter_project(PROJECT, tmp_path / "shop", monkeypatch)


def assess(*options: str) -> Done:
    return outlast("assess", "--compose", "compose.yml", *options, timeout_s=7000)


def failing(tested: list[dict[str, Any]]) -> set[str]:
    return {failure["name"] for failure in tested if failure["fails_with"]}


def apply_patch(printed: str) -> None:
    """Run the command that a report prints."""
    command = next(line for line in printed.splitlines() if "git apply" in line)
    subprocess.run(shlex.split(command[command.index("git apply") :]), check=True)


def test_the_fix_of_an_entrypoint_is_verified_on_the_whole_list() -> None:
    script = Path("start.sh").read_text()

    # Debian's Patroni 3.0 takes the leader key back when it wakes up, which no setting prevents.
    done = assess("--rto", "45s", "--accept", "manager-hang,frozen-primary", "--json")

    report = done.json
    assert (done.code, report["verdict"], report["ended"]) == (1, "fail", "complete"), done.err
    names = {failure["name"] for failure in report["tested"]}
    assert names >= {"tour-db1-to-db2", "primary-power-off", "primary-partition", "manager-kill"}
    assert failing(report["tested"]) == {"dcs-down", "standby-link-cut"}
    assert {failure["name"] for failure in report["tested_with_fix"]} == names
    assert failing(report["tested_with_fix"]) == set()
    assert report["recommendation"]["verified"], report["recommendation"]["result"]
    assert Path("start.sh").read_text() == script
    apply_patch(outlast("report", Path(report["store"]).name).out)
    assert "    failsafe_mode: true\n" in Path("start.sh").read_text()


def test_the_tour_blames_the_node_that_cannot_rewind_and_proves_the_other() -> None:
    script = Path("start.sh")
    mistake = '$([ $NODE = db2 ] && echo "use_pg_rewind: false")'
    script.write_text(script.read_text().replace("  data_dir:", f"  {mistake}\n  data_dir:"))

    done = assess("--only", "tour", "--accept", "tour", "--rto", "45s", "--json")

    states = {(duty["host"], duty["duty"]): duty["state"] for duty in done.json["coverage"]}
    assert (states["db1", "rejoins"], states["db2", "rejoins"]) == ("proved", "failed"), done.out
    assert states["db1", "takes over"] == states["db2", "takes over"] == "proved"


def test_a_proxy_that_stays_down_gets_a_restart_policy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COMPOSE_PROFILES", "proxy")

    before = assess("--only", "haproxy-kill")

    text = " ".join(before.out.split())
    assert before.code == 1, before.err
    assert "services.proxy.restart=unless-stopped" in text
    assert "a fix passed the selected failures" in text
    apply_patch(before.out)
    after = assess("--only", "haproxy-kill", "--json").json
    assert (after["selected_verdict"], failing(after["tested"])) == ("pass", set())
    stored = [path.read_bytes() for path in (tmp_path / "state").rglob("*") if path.is_file()]
    assert any(b"username: replicator" in content for content in stored)  # the entrypoint prints its file
    assert not any(b"canary-" in content for content in [*stored, (before.out + before.err).encode()])


def test_a_setting_in_an_image_that_compose_does_not_build_is_tried_with_patronictl() -> None:
    subprocess.run(["docker", "build", "--tag", "shop-by-hand", "."], check=True, capture_output=True)
    compose = Path("compose.yml")
    compose.write_text(compose.read_text().replace("    build: .\n", "").replace(": shop", ": shop-by-hand"))

    done = assess("--only", "dcs-down")

    text = " ".join(done.out.split())
    assert "a fix passed the selected failures" in text, done.err
    assert "(settings tested, patch not)" in text
    assert "The patch did not reach Patroni's file in the copy" in text
    assert "edit-config --force -s failsafe_mode=true" in text


def test_the_printed_commands_fix_the_running_project_and_keep_its_volumes() -> None:
    Path("live.yml").write_text(
        "services: {db1: {volumes: ['data:/var/lib/postgresql']}}\nvolumes: {data: {}}\n"
    )
    live = [*program(), "-p", "live", "-f", "compose.yml", "-f", "live.yml"]

    def in_db1(command: str) -> str:
        argv = [*live, "exec", "-T", "db1", *command.split()]
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout

    try:
        subprocess.run([*live, "build"], check=True)
        subprocess.run([*live, "up", "--detach"], check=True)
        in_db1("touch /var/lib/postgresql/precious")

        done = assess("--only", "dcs-down")

        assert "live.yml, with which the project was started" in " ".join(done.out.split()), (
            done.out + done.err
        )
        build, check, recreate, edit = (
            line for line in done.out.splitlines() if line.strip().startswith("cd ")
        )
        subprocess.run(["sh", "-c", build.replace("SERVICE", "db1")], cwd="/", check=True)
        checked = subprocess.check_output(["sh", "-c", check.replace("SERVICE", "db1") + " 2>&1"], text=True)
        assert "Running" in checked and "Recreate" not in checked
        apply_patch(done.out)
        subprocess.run(["sh", "-c", recreate.replace("SERVICE", "db1")], cwd="/", check=True)
        until(lambda: "failsafe_mode: true" in in_db1("cat /tmp/node.yml"), "the patched file")
        subprocess.run(["sh", "-c", edit], cwd="/", check=True)
        assert "precious" in in_db1("ls /var/lib/postgresql")
        assert "failsafe_mode: true" in in_db1("patronictl -c /tmp/node.yml show-config")
    finally:
        subprocess.run([*live, "down", "--volumes", "--timeout=1"], check=True)


def use_certificate(names: str) -> None:
    """Give both nodes one self-signed certificate with the alternative names `names`."""
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -keyout tls.key -out tls.crt -addext"
    subprocess.run([*request.split(), f"subjectAltName={names}"], check=True, capture_output=True)
    with Path("Dockerfile").open("a") as file:
        file.write("COPY --chown=postgres tls.key tls.crt /\n")
    script, tls = Path("start.sh"), 'ssl: "on", ssl_cert_file: /tls.crt, ssl_key_file: /tls.key, '
    script.write_text(script.read_text().replace("parameters: {", "parameters: {" + tls))


def test_clients_that_verify_certificates_follow_a_switchover() -> None:
    use_certificate("DNS:db1,DNS:db2")

    done = assess("--only", "switchover", "--json")

    assert done.json["selected_verdict"] == "pass", done.out


def test_a_certificate_for_another_host_is_noticed() -> None:
    use_certificate("DNS:elsewhere")

    done = assess("--dry-run")

    text = " ".join(done.err.split())
    assert done.code == 2, done.err
    assert "does not match host name" in text
    advised = shlex.split(text.rpartition(", add ")[2])
    assert assess("--dry-run", *advised).code == 0


def test_a_cluster_that_does_not_come_up_quotes_the_container_at_fault(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("COMPOSE_PROFILES", "proxy")
    with Path("haproxy.cfg").open("a") as file:
        file.write("    no-such-keyword\n")

    done = assess()

    assert done.code == 2, done.err
    assert "the container of proxy is exited" in done.err
    assert "no-such-keyword" in done.err
