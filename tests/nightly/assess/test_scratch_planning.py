"""Compose itself judges the plan of a scratch copy, and the commands that reports print. No daemon is needed."""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
from daemon import need_compose

from outlast._internal.assess.compose import project
from outlast._internal.assess.compose.rollout import plan_rollout
from outlast._internal.assess.compose.round_trip import serialize_model
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.hosts.docker.compose import program

BASE = "services:\n  db1: {image: shop-db, environment: {SYNC: '${SYNC:-on}'}}\n"
PRODUCTION = "services:\n  db1: {environment: {KEY: canary}, volumes: [./data:/data]}\n"
UNUSUAL = r"""
services:
  db1:
    build: {context: ., ulimits: {core: 0}, ssh: [default]}
    command: []
    ulimits: {core: 0, nofile: {soft: 0, hard: 5}, memlock: -1}
    environment: {EMPTY: "", UNSET: null, "A$B": "$$x \U0001F600 \x7f \x85 \u2028 y"}
    healthcheck: {test: [NONE], retries: 0, interval: 0s}
    stop_grace_period: 0s
    memswap_limit: -1
    init: false
    blkio_config: {weight: 300, device_read_bps: [{path: /dev/sda, rate: 12mb}]}
    volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 01777}}]
    configs: [{source: empty, mode: 0440}]
configs: {empty: {content: ""}}
"""


@pytest.fixture(autouse=True)
def _in_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "my shop").mkdir()
    monkeypatch.chdir(tmp_path / "my shop")
    monkeypatch.setattr(project, "require_docker", lambda: None)
    monkeypatch.setattr(project, "subnets_in_use", list)
    write({"compose.yml": BASE, "production.yml": PRODUCTION, "test.yml": "services: {}\n"})
    need_compose()


def write(files: dict[str, str]) -> None:
    for name, text in files.items():
        Path(name).write_text(text)


def plan(*files: str) -> project.ScratchProject:
    return project.ScratchProject.plan([Path(file) for file in files])


def decisive(*files: str) -> str:
    return "\n".join(difference.yours for difference in plan(*files).differences if difference.decisive)


def read_back(planned: project.ScratchProject) -> bytes:
    return subprocess.check_output([*program(), "-f", "-", "config"], input=serialize_model(planned.resolved))


@pytest.mark.parametrize("files", [["compose.yml"], ["compose.yml", "test.yml"]])
@pytest.mark.parametrize(
    "extra", [{"compose.override.yml": PRODUCTION}, {".env": "COMPOSE_FILE=compose.yml:production.yml\n"}]
)
def test_a_file_that_plain_compose_reads_is_missed_in_any_directory(files, extra, monkeypatch) -> None:
    write(extra)
    keys = "differs in services.db1.environment, services.db1.volumes"
    assert decisive(*files).endswith(keys)
    assert decisive(*files, "production.yml") == ""
    monkeypatch.chdir("..")
    assert decisive(*(f"my shop/{file}" for file in files)).endswith(keys)


def test_a_further_file_is_a_difference_until_compose_file_names_it(monkeypatch) -> None:
    assert "services.db1.volumes" in decisive("compose.yml", "production.yml")
    monkeypatch.setenv("COMPOSE_FILE", "compose.yml:production.yml")
    assert decisive("compose.yml", "production.yml") == ""


def test_an_override_that_cannot_be_read_is_a_difference() -> None:
    write({"compose.override.yml": "services: {db1: {image: '${SHOP_TAG:?}'}}"})
    assert "cannot be compared" in decisive("compose.yml")


def test_no_plain_project_or_an_unrelated_one_is_not_a_difference() -> None:
    Path("compose.yml").rename("cluster.yml")
    assert decisive("cluster.yml") == ""
    write({"../compose.yml": "services: {blog: {image: blog}}"})
    assert decisive("cluster.yml") == ""


def test_inactive_services_are_listed_and_those_of_the_cluster_are_decisive() -> None:
    others = """\
  db2: {image: shop-db, profiles: [large]}
  door: {image: door, profiles: [large], ports: ["6432:6432"]}
  mail: {image: mail, profiles: [tools]}
  web: {image: web, depends_on: {mail: {condition: service_started, required: false}}}
"""
    write({"compose.yml": BASE + others})
    planned = plan("compose.yml")
    assert {found.yours: found.decisive for found in planned.differences if "profile" in found.yours} == {
        "the service db2, of the inactive profile large": True,
        "the service door, of the inactive profile large": True,
        "the service mail, of the inactive profile tools": False,
    }
    assert b"mail" not in read_back(planned)


def test_unusual_values_mean_the_same_when_compose_reads_them_back() -> None:
    write({"compose.yml": UNUSUAL})
    assert read_back(plan("compose.yml")) == subprocess.check_output([*program(), "config"])


@pytest.mark.parametrize(
    "extra",
    [
        {"compose.override.yml": PRODUCTION},
        {".env": "COMPOSE_FILE=compose.yml:production.yml"},
        {"../compose.yml": "include: [my shop/compose.yml]"},
        {"../compose.yml": "include: [{path: [my shop/compose.yml, my shop/production.yml]}]"},
        {
            "compose.yml": "services: {db1: {image: db, privileged: true}}",
            "test.yml": "services: {db1: {privileged: !reset null}}",
        },
    ],
)
def test_no_command_runs_with_files_that_are_not_the_deployed_ones(extra: dict[str, str]) -> None:
    write(extra)
    planned = plan("compose.yml", "test.yml")
    assert any(difference.decisive for difference in planned.differences)
    command = plan_rollout(planned, []).command("config").replace("docker compose", shlex.join(program()))
    done = subprocess.run(["sh", "-c", command], capture_output=True, check=False)
    assert done.returncode != 0
    assert b"OPTIONS" in done.stderr


@pytest.mark.parametrize("mode", ["service:db1", "container:pg1"])
def test_a_sidecar_joins_the_copy_of_its_node_and_is_recreated_after_it(mode: str) -> None:
    node = {"image": "db", "container_name": "pg1", "runtime": "runc", "isolation": "default"}
    sidecar = {"image": "agent", "network_mode": mode, "pid": mode}
    write({"compose.yml": json.dumps({"services": {"db1": node, "agent": sidecar}})})
    planned = plan("compose.yml")
    copied = planned._isolated(planned.resolved)[0].model["services"]["agent"]
    assert copied["network_mode"] == copied["pid"] == "service:db1"
    caution, _not_running_here = plan_rollout(planned, []).cautions
    assert caution.startswith("Recreate agent right after db1")


def test_another_runtime_and_another_projects_container_are_refused() -> None:
    write({"compose.yml": BASE + "  agent: {image: agent, runtime: nvidia, network_mode: 'container:db1'}"})
    with pytest.raises(ConfigError, match=r"(?s)agent\.network_mode.*agent\.runtime"):
        plan("compose.yml")


def test_removing_a_refused_key_is_a_difference_without_a_plain_project(monkeypatch) -> None:
    Path("compose.yml").unlink()
    write({"ha.yml": "services: {db1: {image: db, privileged: true}}"})
    write({"test.yml": "services: {db1: {privileged: !reset null}}"})
    assert decisive("ha.yml", "test.yml") == "services.db1.privileged"
    monkeypatch.setenv("COMPOSE_FILE", "ha.yml:test.yml")
    assert decisive("ha.yml", "test.yml") == ""


def test_a_first_file_without_services_does_not_hide_a_missing_override() -> None:
    write({"compose.override.yml": PRODUCTION})
    assert plan_rollout(plan("test.yml", "compose.yml"), []).invocation is None


def test_a_provider_is_refused() -> None:
    write({"compose.yml": BASE + "  queue: {provider: {type: shop-queue}}\n"})
    with pytest.raises(ConfigError, match="provider"):
        plan("compose.yml")


def test_a_printed_command_selects_the_tested_project_in_another_shell(monkeypatch) -> None:
    write({"live.env": "SYNC=off\n", "test.yml": "services: {db2: {image: shop-db, profiles: [large]}}"})
    with monkeypatch.context() as shell:
        for name, value in {"PROJECT_NAME": "live", "ENV_FILES": "live.env", "PROFILES": "large"}.items():
            shell.setenv(f"COMPOSE_{name}", value)
        planned = plan("compose.yml", "production.yml", "test.yml")
        command = plan_rollout(planned, []).command("config", "--format=json")
    selected = json.loads(subprocess.check_output(["sh", "-c", command], cwd="/"))
    assert selected == planned.resolved
    assert (selected["name"], list(selected["services"])) == ("live", ["db1", "db2"])
    assert selected["services"]["db1"]["environment"] == {"SYNC": "off", "KEY": "canary"}


def test_a_variable_from_the_shell_is_named_without_its_value(monkeypatch) -> None:
    included = """\
services: {db1: {image: 'db:${SHOP_TAG:?}', environment: [SHOP_SCOPE], volumes: ['$DATA:/data'], secrets: [key]}}
secrets: {key: {environment: SHOP_KEY}}
"""
    write(
        {"compose.yml": "include: [db.yml]", "db.yml": included, ".env": "DATA=${SHOP_TOP:-.}/pg$SHOP_UNSET"}
    )
    for name in ("KEY", "SCOPE", "TAG", "TOP", "UNUSED"):
        monkeypatch.setenv(f"SHOP_{name}", "/canary")
    caution, _not_running_here = plan_rollout(plan("compose.yml"), []).cautions
    names = "SHOP_KEY, SHOP_SCOPE, SHOP_TAG, SHOP_TOP, SHOP_UNSET"
    assert caution == f"Your files take {names} from the shell, so export the deployed values."


def test_a_project_behind_a_link_has_the_links_name_and_neighbours_also_with_a_fix() -> None:
    Path("releases/42/env").mkdir(parents=True)
    Path("current").symlink_to("releases/42")
    text = "services: {db1: {image: db, env_file: env/db, volumes: ['../shared:/shared']}}"
    write({"current/compose.yml": text, "current/env/db": "SYNC=off"})
    expected = json.loads(
        subprocess.check_output([*program(), "-f", "current/compose.yml", "config", "--format=json"])
    )
    planned = plan("current/compose.yml")
    assert planned.resolved == expected
    planned.folder.mkdir(parents=True)
    expected["services"]["db1"]["environment"] = {"SYNC": "on"}
    assert planned._resolved_with({Path("current/env/db").resolve(): b"SYNC=on"}) == expected
    shutil.rmtree(planned.folder)


@pytest.mark.parametrize(("top", "is_known"), [(".", True), ("${PWD}", False), ("${SHOP_TOP:?}", False)])
def test_labels_give_the_options_only_if_they_determine_the_project(top: str, is_known: bool) -> None:
    write({"production.yml": f"services: {{db1: {{volumes: ['{top}/data:/data']}}}}"})
    labels = {
        "com.docker.compose.project": "live",
        "com.docker.compose.project.config_files": "compose.yml,production.yml",
        "com.docker.compose.project.working_dir": str(Path.cwd()),
        "com.docker.compose.service": "db1",
    }
    assert (plan_rollout(plan("compose.yml"), [labels]).invocation is not None) == is_known
