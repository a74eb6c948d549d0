"""A scratch copy shares nothing with the user's Compose project. The models are as Compose resolves them."""

from __future__ import annotations

import copy
import json
import os
import socket
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest

from outlast._internal.assess.compose import project_commands, project_files
from outlast._internal.assess.compose.isolation import IsolatedModel, name_gateways
from outlast._internal.assess.compose.isolation_subnets import place_subnets
from outlast._internal.assess.compose.project_files import CopiedPaths, below, write_overlay
from outlast._internal.assess.compose.round_trip import parse_model
from outlast._internal.base.errors import ConfigError, UnavailableError

NAME = "outlast-0123abcd"
ROOT = Path("/lab/copy")


def model(db: dict[str, Any] | None = None, **sections: Any) -> dict[str, Any]:
    service = {"image": "postgres:17", "networks": {"default": None}} | (db or {})
    return {
        "name": "shop",
        "networks": {"default": {"name": "shop_default", "ipam": {}}},
        **sections,
        "services": {"db": service, **sections.get("services", {})},
    }


def isolated(resolved: dict[str, Any], **options: Any) -> IsolatedModel:
    before = copy.deepcopy(resolved)
    result = IsolatedModel(resolved, NAME, CopiedPaths(ROOT), **options)
    assert resolved == before
    return result


def bind(source: object) -> dict[str, Any]:
    return {"volumes": [{"type": "bind", "source": str(source), "target": "/in", "read_only": True}]}


def refused(result: IsolatedModel) -> list[str]:
    return [refusal.partition(":")[0] for refusal in result.refusals]


@pytest.mark.parametrize(
    ("service", "key"),
    [
        ({"privileged": True}, "privileged"),
        ({"devices": [{"source": "/dev/watchdog"}]}, "devices"),
        (
            {"deploy": {"resources": {"reservations": {"devices": [{}]}}}},
            "deploy.resources.reservations.devices",
        ),
        ({"cap_add": ["NET_ADMIN", "cap_sys_time"]}, "cap_add"),
        ({"security_opt": ["no-new-privileges:true", "seccomp:unconfined"]}, "security_opt"),
        ({"network_mode": "host"}, "network_mode"),
        ({"network_mode": "bridge"}, "network_mode"),
        ({"pid": "container:other"}, "pid"),
        ({"ipc": "host"}, "ipc"),
        ({"uts": "host"}, "uts"),
        ({"volumes_from": ["container:other:ro"]}, "volumes_from"),
        ({"external_links": ["other"]}, "external_links"),
        ({"post_start": [{"command": ["true"], "privileged": True}]}, "post_start.privileged"),
        ({"build": {"context": "/src", "network": "host"}}, "build.network"),
        ({"build": {"context": "/src", "entitlements": ["security.insecure"]}}, "build.entitlements"),
        ({"a_future_key": "on"}, "a_future_key"),
        (bind("/var/run/docker.sock"), "volumes"),
        (bind("/"), "volumes"),
        (bind("/sys/fs/cgroup"), "volumes"),
    ],
)
def test_what_cannot_be_isolated_is_refused_by_service_and_key(service: dict[str, Any], key: str) -> None:
    assert refused(isolated(model(service))) == [f"services.db.{key}"]


def test_a_provider_service_is_refused_although_it_has_no_image() -> None:
    resolved = model(services={"queue": {"provider": {"type": "shop-queue"}}})
    assert refused(isolated(resolved)) == ["services.queue.provider"]


def test_the_zeros_that_compose_omits_from_limits_are_restored() -> None:
    printed = json.dumps(model({"ulimits": {"core": {}, "nofile": {"hard": 5}, "memlock": -1}}))
    limits = parse_model(printed.encode())["services"]["db"]["ulimits"]
    assert limits == {"core": 0, "nofile": {"soft": 0, "hard": 5}, "memlock": -1}


@pytest.mark.parametrize(
    ("stated", "reason"),
    [
        ({"OperatingSystem": "Docker Desktop"}, "cannot dial"),
        ({"SecurityOptions": ["name=rootless"]}, "cannot dial"),
        ({"SecurityOptions": ["name=seccomp,profile=default", "name=userns"]}, "remaps users"),
    ],
)
def test_an_unusable_daemon_with_this_machines_kernel_is_refused(
    stated, reason, tmp_path, monkeypatch
) -> None:
    info = {"KernelVersion": os.uname().release, "OperatingSystem": "Debian", "SecurityOptions": None}
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/socket")
    monkeypatch.setattr(project_commands, "program", tuple)
    monkeypatch.setattr(project_commands, "ask_now", lambda *_: info)
    project_commands.require_docker()
    info.update(stated)
    with pytest.raises(UnavailableError, match=reason):
        project_commands.require_docker()


def test_all_refusals_come_at_once() -> None:
    networks = {"proxy": {"name": "proxy", "external": True}, "lan": {"driver": "macvlan"}}
    resolved = model({"privileged": True}, networks=networks, secrets={"key": {"external": True}})
    assert refused(isolated(resolved)) == [
        "services.db.privileged",
        "networks.proxy.external",
        "networks.lan.driver",
        "secrets.key.external",
    ]


def test_what_stays_inside_the_project_is_kept() -> None:
    own = {"pid": "service:etcd", "volumes_from": ["etcd:ro"], "cap_add": ["NET_ADMIN"], "hostname": "pg1"}
    own |= {"restart": "always", "command": ["sh", "-c", "echo $$HOME"], **bind("/dev/null")}
    result = isolated(model(own))
    assert result.refusals == []
    assert own.items() <= result.model["services"]["db"].items()


def test_no_volume_of_the_user_is_mounted() -> None:
    volumes = {
        "named": {"name": "precious"},
        "external": {"name": "shared", "external": True},
        "nfs": {"driver_opts": {"type": "nfs", "o": "addr=nas", "device": ":/pg"}},
        "plugin": {"driver": "rexray"},
        "bound": {"driver_opts": {"type": "none", "o": "rw,bind", "device": "/srv/pg"}},
        "memory": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}},
    }
    copies = isolated(model(volumes=volumes)).model["volumes"]
    assert [volume.pop("name") for volume in copies.values()] == [f"{NAME}_{key}" for key in volumes]
    assert {key: volume for key, volume in copies.items() if volume} == {
        "bound": {"driver_opts": {"type": "none", "o": "rw,bind", "device": "/lab/copy/srv/pg"}},
        "memory": volumes["memory"],
    }


def test_no_tag_of_the_user_is_built_or_pulled() -> None:
    build = {"context": "/src", "tags": ["me/extra:1"], "cache_to": ["me/cache"], "pull": True, "x-bake": {}}
    services = {
        "same": {"image": "docker.io/library/patroni:latest"},
        "tagged": {"image": "me/extra:1"},
        "unnamed": {"build": {"context": "/src"}},
        "implied": {"image": "shop-unnamed"},
        "pulled": {"image": "haproxy:latest", "pull_policy": "always"},
    }
    copies = isolated(model({"image": "patroni", "build": build}, services=services)).model["services"]
    assert [service["image"] for service in copies.values()] == [
        *[f"{NAME}:db"] * 3,
        *[f"{NAME}:unnamed"] * 2,
        "haproxy:latest",
    ]
    assert {service["pull_policy"] for service in copies.values()} == {"never"}
    assert copies["db"]["build"] == {"context": "/src", "labels": {"com.docker.compose.project": NAME}}


@pytest.mark.parametrize(("service", "alias"), [({"container_name": "pg1"}, "pg1"), ({}, "shop-db-1")])
def test_the_name_of_the_users_container_becomes_an_alias(service: dict[str, Any], alias: str) -> None:
    db = isolated(model(service)).model["services"]["db"]
    assert "container_name" not in db
    assert db["networks"] == {"default": {"aliases": [alias]}}


def test_ports_labels_and_logs_do_not_leave_the_copy_and_are_listed() -> None:
    outputs = {
        "ports": [{"target": 5432, "published": "15432", "protocol": "tcp"}],
        "labels": {"traefik.tcp.routers.db.rule": "HostSNI(`*`)"},
        "logging": {"driver": "gelf", "options": {"gelf-address": "udp://logs:12201"}},
    }
    result = isolated(model(outputs))
    db = result.model["services"]["db"]
    assert not {"ports", "labels"} & db.keys()
    assert (db["expose"], db["logging"]) == (["5432/tcp"], {"driver": "json-file"})
    assert {key for key, _instead in result.changes} == {*outputs, "the route out"}


def test_there_is_no_route_out_unless_the_user_asks() -> None:
    assert isolated(model()).model["networks"]["default"]["internal"] is True
    assert "internal" not in isolated(model(), allow_network=True).model["networks"]["default"]


def test_the_resolver_keeps_the_users_options_and_hosts() -> None:
    stated = {"dns_opt": ["ndots:3"], "dns_search": ["shop"], "extra_hosts": ["old=10.0.0.9"]}
    result = isolated(model(stated)).model
    name_gateways(result, {"default": "10.0.0.1", "other": "10.1.0.1"})
    expected = stated | {"extra_hosts": ["old=10.0.0.9", "gateway-0.invalid:10.0.0.1"]}
    assert {key: result["services"]["db"][key] for key in stated} == expected


def test_a_route_out_must_not_lead_to_the_users_published_ports() -> None:
    resolved = model({"ports": [{"target": 5432}], "extra_hosts": ["host.docker.internal=host-gateway"]})
    assert refused(isolated(resolved)) == []
    assert refused(isolated(resolved, allow_network=True)) == ["services.db.extra_hosts"]


def test_a_fixed_subnet_moves_only_if_it_is_in_use_and_nothing_depends_on_it() -> None:
    networks = {"default": {"ipam": {"config": [{"subnet": "10.5.0.0/24"}]}}}
    resolved = model({"networks": {"default": {"ipv4_address": "10.5.0.2"}}}, networks=networks)
    taken, hba = [ip_network("10.5.0.0/16")], [("pg_hba.conf", "host all all 10.5.0.0/24 md5")]
    assert place_subnets(resolved, [ip_network("10.6.0.0/16")], hba) == ([], [])
    assert place_subnets(resolved, taken, [("pg_hba.conf", "host all all 0.0.0.0/0 md5")]) == (
        ["default"],
        [],
    )
    assert "pg_hba.conf depends on it" in place_subnets(resolved, taken, hba)[1][0]
    assert "10.5.0" not in str(isolated(resolved, moved=["default"]).model)
    resolved["services"]["db"]["environment"] = {"ETCD": "10.5.0.3:2379"}
    assert "services.db depends on it" in place_subnets(resolved, taken, [])[1][0]


def test_a_mount_is_copied_from_where_its_link_leads(tmp_path: Path) -> None:
    (tmp_path / "a$b").mkdir()
    (tmp_path / "link").symlink_to("a$b")
    (mount,) = isolated(model(bind(tmp_path / "link"))).model["services"]["db"]["volumes"]
    assert mount["source"] == f"{ROOT}{tmp_path}/a$$b"


def test_a_socket_is_refused_even_if_it_is_read_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(".s.PGSQL.5432")
    assert refused(isolated(model(bind(tmp_path / ".s.PGSQL.5432")))) == ["services.db.volumes"]


def test_a_copy_keeps_modes_and_links_and_leaves_out_the_clusters_data(tmp_path: Path) -> None:
    top, files = tmp_path / "shop", CopiedPaths(tmp_path / "copy")
    for path in (
        "start.sh",
        "patroni.yml",
        "pg/PG_VERSION",
        "etcd/member/wal/0.wal",
        f"archive/{'0' * 23}1.gz",
    ):
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).write_text("old")
    (top / "start.sh").chmod(0o750)
    (top / "pg").chmod(0o700)
    (top / "link").symlink_to(top / "patroni.yml")
    os.mkfifo(top / "pipe")
    made = files.add(top)
    files.write({top / "patroni.yml": b"new"})
    names = sorted(path.name for path in made.rglob("*"))
    assert names == ["archive", "etcd", "link", "patroni.yml", "pg", "start.sh"]
    assert files.emptied == {top / "pg", top / "etcd", top / "archive"}
    assert [(made / name).stat().st_mode & 0o777 for name in ("start.sh", "pg")] == [0o750, 0o700]
    assert (made / "link").is_symlink()
    assert [(tree / "patroni.yml").read_text() for tree in (made, top)] == ["new", "old"]


def test_too_large_a_mount_is_refused(tmp_path: Path) -> None:
    with (tmp_path / "dump").open("wb") as sparse:
        sparse.truncate(project_files.COPY_MAX_BYTES + 1)
    files = CopiedPaths(ROOT)
    files.add(tmp_path / "dump")
    with pytest.raises(ConfigError, match="dump: too large to copy"):
        files.scan()


def test_an_overlay_shows_an_edit_also_through_a_link(tmp_path: Path) -> None:
    top, root = tmp_path / "shop", tmp_path / "lab/overlay"
    top.mkdir()
    root.parent.mkdir()
    for name in ("compose.yml", "prod.env"):
        (top / name).write_text("old")
    (top / ".env").symlink_to("prod.env")
    write_overlay(root, [top / "compose.yml"], {top / "prod.env": b"new"})
    assert [below(root, top / name).read_text() for name in ("compose.yml", ".env")] == ["old", "new"]
    assert (top / ".env").read_text() == "old"


async def test_truncated_compose_output_keeps_no_part_of_a_secret(tmp_path, monkeypatch):
    secret = "Xy7-from-the-env-file"
    monkeypatch.setattr(
        project_commands, "program", lambda: ["sh", "-c", f"echo {'.' * 290}{secret}; exit 1"]
    )
    model = {"name": "copy", "services": {"db": {"environment": {"DB_PASSWORD": secret}}}}
    with pytest.raises(ConfigError, match=r"\.REDACTED"):
        await project_commands.run_compose(model, tmp_path, ["up"], 10)


def test_services_that_share_a_volume_or_a_network_by_name_share_its_copy() -> None:
    def service(volume: str, network: str) -> dict[str, Any]:
        return {"image": "db", "volumes": [{"type": "volume", "source": volume}], "networks": {network: None}}

    resolved = model(
        service("wal", "default"),
        services={"standby": service("archive", "back")},
        volumes={"archive": {"name": "shop-wal", "external": True}, "wal": {"name": "shop-wal"}},
        networks={"default": {"name": "shop"}, "back": {"name": "shop"}},
    )
    services = isolated(resolved).model["services"].values()
    assert {(found["volumes"][0]["source"], *found["networks"]) for found in services} == {("wal", "default")}
