"""etcd, Consul, vip-manager and Java judge the settings that Outlast reads from their files and command lines."""

import json
import re
import subprocess

import conda_programs
import pytest
from offline import needs_root, output_until, service_of, write_files
from skips import needs

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.zookeeper import read_properties
from outlast._internal.deployment.model.consul import agent_of
from outlast._internal.deployment.model.etcd import member_of
from outlast._internal.deployment.model.vip_manager import vip_manager_of


def start(directory, command, variables, files, marker):
    """Return the service of a unit with this command, and what the real program prints as it starts."""
    program = command.split()[0]
    unit = f"[Service]\nEnvironment={variables}\nExecStart=/usr/bin/{command}\n"
    on_host = {f"/mnt/{name}": text for name, text in files.items()}
    service = service_of({f"/etc/systemd/system/{program}.service": unit, **on_host}, program)
    write_files(directory, files)
    return service, output_until(directory, f"env {variables} {command}", marker)


ETCD_FILE = "name: file\nlogger: zap\nelection-timeout: 3000 # ms\nforce-new-cluster: false\n"


@needs_root
@needs("etcd")
@pytest.mark.parametrize(
    ("flags", "variables"),
    [
        ("--name a", ""),
        ("-name=a --election-timeout 2000 --election-timeout=2500", "ETCD_HEARTBEAT_INTERVAL=250"),
        ("", "ETCD_NAME=a ETCD_ELECTION_TIMEOUT= ETCD_INITIAL_CLUSTER_TOKEN=pg ETCD_ELECTION_TIMOUT=9000"),
        ("--name a", "ETCD_election_timeout=2000"),
        ("--force-new-cluster --name a --listen-peer-urls http://127.0.0.1:7001,http://127.0.0.1:7002", ""),
        ("--name a --force-new-cluster=false", ""),
        ("--name a", "ETCD_FORCE_NEW_CLUSTER=True"),
        ("--config-file /mnt/etcd.yml --heartbeat-interval 200", "ETCD_NAME=a"),
        ("--name a", "ETCD_CONFIG_FILE=/mnt/etcd.yml"),
    ],
)
def test_etcd_starts_with_the_options_of_the_model(tmp_path, flags, variables):
    marker = "starting an etcd server"
    service, log = start(tmp_path, f"etcd --logger zap {flags}", variables, {"etcd.yml": ETCD_FILE}, marker)
    real, member = json.loads(log.splitlines()[-1]), member_of(service)
    for option in ("name", "initial-cluster-state", "initial-cluster-token"):
        assert member.value(option) == real[option]
    for option in ("listen-peer-urls", "listen-client-urls"):
        assert member.urls(option) == real[option]
    for option in ("heartbeat-interval", "election-timeout"):
        assert real[option] in (
            f"{member.milliseconds(option)}ms",
            f"{member.milliseconds(option) / 1000:g}s",
        )
    assert member.is_on("force-new-cluster") == real["force-new-cluster"]


@needs_root
@needs("etcd")
def test_etcd_refuses_an_option_that_is_both_a_flag_and_a_variable(tmp_path):
    service, log = start(tmp_path, "etcd --name a", "ETCD_NAME=b", {}, "ready to serve")
    assert "is shadowed by corresponding command-line flag" in log
    assert [setting.key for setting in member_of(service).shadowed] == ["ETCD_NAME"]


CONSUL_BASE = 'data_dir = "/mnt/data"\nbind_addr = "127.0.0.1"\ndisable_update_check = true\n'


@needs_root
@pytest.mark.parametrize(
    ("flags", "files"),
    [
        (
            "",
            {"a.hcl": "# server = true\n/* bootstrap = true */\nports { http = 8600 // moved\n dns = -1 }\n"},
        ),
        ("", {"a.json": '{"server": true, "bootstrap_expect": 1, "ports": {"http": 8501}}'}),
        ("", {"a.hcl": "server = true\nbootstrap = true\n", "b.json": '{"bootstrap": false}'}),
        ("", {"a.hcl": "server = false\n", "b.hcl.bak": "server = true\n", "old/c.hcl": "server = true\n"}),
        (
            "-server -bootstrap-expect 1 -http-port=8502",
            {"a.hcl": "server = false\nports = { http = 8501 }\n"},
        ),
        ("-server=false", {"a.hcl": "server = true\n"}),
    ],
    ids=str,
)
def test_consul_starts_with_the_settings_of_the_model(tmp_path, monkeypatch, flags, files):
    prefix = conda_programs.CACHE / "consul-1.7"
    conda_programs.install(prefix, ["consul 1.7.*"], "40 MB")
    monkeypatch.setenv("PATH", f"{prefix}/bin", prepend=":")
    files = {f"consul.d/{name}": text for name, text in {"0.hcl": CONSUL_BASE, **files}.items()}
    service, log = start(
        tmp_path, f"consul agent -config-dir /mnt/consul.d {flags}", "", files, "Cluster Addr"
    )
    agent = agent_of(service)
    assert f"Server: {agent.votes} (Bootstrap: {bool(agent.self_election)})".lower() in log.lower()
    assert f"HTTP: {agent.settings['ports.http'].number(8500)}," in log


VIP_FILE = "ip: 10.0.0.9\nnetmask: 24\ninterface: lo\ntrigger-key: /a # leader\ntrigger-value: 'db1'\ndcs-type: etcd\n"


@needs_root
@needs("vip-manager")
@pytest.mark.parametrize(
    ("flags", "variables"),
    [
        ("", ""),
        ("", "VIP_TRIGGER_KEY=/b VIP_TRIGGER_VALUE= VIP_IP=10.0.0.8"),
        ("--verbose --trigger-key /c --ip=10.0.0.7", "VIP_TRIGGER_KEY=/b"),
    ],
)
def test_vip_manager_starts_with_the_settings_of_the_model(tmp_path, flags, variables):
    command = f"vip-manager --config /mnt/vip.yml {flags}"
    service, log = start(tmp_path, command, variables, {"vip.yml": VIP_FILE}, "version :")
    real, settings = dict(re.findall(r"\t(\S+) : (.*)", log)), vip_manager_of(service).settings
    for key in ("ip", "netmask", "trigger-key", "trigger-value", "dcs-type"):
        assert settings[key].text == real[key]


ZOO_CFG = """\
# tickTime=1
 ! initLimit=1
tickTime = 2000\x20
syncLimit: 5 # ticks
clientPort 2181
clientPort=2182
DataDir=/var/lib/zoo\\ keeper
server.1=db1:2888:3888;2181
server.2=db2:\\
    2888:3888
standaloneEnabled
"""
SHOW_PROPERTIES = """
class Show {
    public static void main(String[] arguments) throws Exception {
        var properties = new java.util.Properties();
        properties.load(System.in);
        properties.forEach((key, value) -> System.out.println(key + "=" + value.toString().trim()));
    }
}
"""


@needs("javac")
def test_zoo_cfg_has_the_properties_that_java_loads(tmp_path):
    (tmp_path / "Show.java").write_text(SHOW_PROPERTIES)
    shown = subprocess.check_output(["java", "Show.java"], cwd=tmp_path, input=ZOO_CFG, text=True, timeout=60)
    ours = read_properties(Source("zoo.cfg", ZOO_CFG))
    assert {f"{key}={setting.value}" for key, setting in ours.items()} == set(shown.splitlines())
