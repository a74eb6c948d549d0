"""A Compose project whose containers render Patroni's file runs as written."""

import re
from textwrap import indent

import pytest

from outlast._internal.base.errors import RejectedFilesError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.hosts import CONTAINER_START
from outlast._internal.deployment.loose import place_cluster
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.services import running, with_units
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.sandbox.script_marks import mark_scripts
from outlast._internal.places.as_written.startup.blame import blame_start
from outlast._internal.review.unreviewable import describe

PATRONI = """\
scope: demo
name: NAME
restapi: {listen: '0.0.0.0:8008', connect_address: 'NAME:8008'}
etcd3: {hosts: 'etcd:2379'}
bootstrap: {dcs: {ttl: 30}}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: NAME:5432
  data_dir: /var/lib/postgresql/data
  pg_hba: [host all all all md5, host replication all all md5]
  authentication:
    superuser: {username: postgres, password: one}
    replication: {username: replicator, password: two}
"""
COMPOSE = """\
services:
  etcd: {image: quay.io/coreos/etcd:v3.5.0}
  a: &node
    image: postgres:16-patroni
    entrypoint: /start.sh
    volumes: [./start.sh:/start.sh, ./patroni.yml.tpl:/p.tpl]
    environment: {NODE: a}
  b:
    <<: *node
    environment: {NODE: b}
"""
START = "\nexec patroni /tmp/p.yml\n"


def write(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text)
    return [str(directory)]


def project(script, placeholder="${NODE}"):
    template = PATRONI.replace("NAME", placeholder)
    return {"compose.yml": COMPOSE, "start.sh": f"#!/bin/sh\n{script}", "patroni.yml.tpl": template}


def names(stack):
    return [local_config(service).name.text for service in running(stack, "patroni")]


def decisive(stack):
    return [difference.yours for difference in stack.differences if difference.decisive]


@pytest.mark.parametrize(
    ("script", "placeholder"),
    [
        ("envsubst < /p.tpl > /tmp/p.yml", "${NODE}"),
        ("export ME=$(hostname)\ncat /p.tpl | envsubst '$ME' > /tmp/p.yml", "$ME"),
        (
            'if [ -f /p.tpl ]; then\n ME=$(hostname)\n sed "s/__N__/${ME}/g" \\\n /p.tpl > /tmp/p.yml\nfi',
            "__N__",
        ),
        ('cp /p.tpl /tmp/p.yml\nsed -i -e "s|@ME@|$NODE|g" /tmp/p.yml', "x-@ME@"),
    ],
)
def test_each_container_gets_its_own_values_in_a_template(tmp_path, script, placeholder):
    stack = read_stack(write(tmp_path, project(script + START, placeholder)))
    assert [name.removeprefix("x-") for name in names(stack)] == ["a", "b"]
    assert decisive(stack) == []


def test_a_here_document_configures_patroni_and_its_script_stays_as_written(tmp_path):
    files = project(f"cat > /tmp/p.yml <<EOF\n{PATRONI.replace('NAME', '${NODE}')}EOF{START}")
    del files["patroni.yml.tpl"]
    files["compose.yml"] = COMPOSE.replace(", ./patroni.yml.tpl:/p.tpl", "")
    stack = read_stack(write(tmp_path, files))
    assert (names(stack), decisive(stack)) == (["a", "b"], [])
    assert running(stack, "patroni")[0].host.text("/start.sh") == files["start.sh"]


@pytest.mark.parametrize(
    "script",
    [
        "envsubst < /p.tpl > /tmp/p.yml\nexec patroni /p.tpl\n",
        f"envsubst '$OTHER' < /p.tpl > /tmp/p.yml{START}",
        f"NODE=$(cat /name)\nenvsubst < /p.tpl > /tmp/p.yml{START}",
        f'if [ "$X" = 1 ]; then\nenvsubst < /p.tpl > /tmp/p.yml\nfi{START}',
        f". /more.env\nenvsubst < /p.tpl > /tmp/p.yml{START}",
    ],
)
def test_a_value_that_may_not_reach_patroni_is_not_filled_in(tmp_path, script):
    assert not find_clusters(write(tmp_path, project(script))).clusters


@pytest.mark.parametrize(
    ("setting", "is_decisive"),
    [
        ("ports:\n      - ${VALUE}:5432", False),
        ("restart: ${POLICY}", True),
        ("labels:\n      - ${DB_PASSWORD}", False),
    ],
)
def test_a_sample_env_is_harmless_if_it_supplies_only_ports_or_passwords(tmp_path, setting, is_decisive):
    files = project(f"envsubst < /p.tpl > /tmp/p.yml{START}")
    files |= {
        "compose.yml": f"{COMPOSE}    {setting}\n",
        ".env.example": "VALUE=1\nPOLICY=always\nDB_PASSWORD=x\n",
    }
    assert ("there is no .env" in decisive(read_stack(write(tmp_path, files)))) is is_decisive


def test_an_image_that_another_compose_file_builds_has_its_copied_files(tmp_path):
    files = project(f"envsubst < /p.tpl > /tmp/p.yml{START}") | {
        "compose.yml": COMPOSE.replace("postgres:16-patroni", "mine:latest"),
        "image/compose.build.yml": "services:\n  image: {image: mine, build: .}\n",
        "image/Dockerfile": "FROM postgres:16\nUSER postgres\nCOPY clone.sh /usr/local/bin/clone.sh\n",
        "image/clone.sh": "#!/bin/sh\ntrue\n",
    }
    host = running(read_stack(write(tmp_path, files)), "patroni")[0].host
    assert host.text("/usr/local/bin/clone.sh") == files["image/clone.sh"]


@pytest.fixture
def checkout(tmp_path):
    files = {f"{name}/patroni.yml": PATRONI.replace("NAME", name) for name in ("node1", "node2")}
    return write(tmp_path, files | {"patroni.yml": PATRONI.replace("NAME", "${NODE}")})


def test_a_template_that_no_service_reads_is_not_a_node(checkout, tmp_path):
    found = find_clusters(checkout)
    assert [member.name for member in found.clusters[0].members] == ["node1", "node2"]
    assert list(found.strays.unread) == [str(tmp_path / "patroni.yml")]


def test_a_mount_of_the_authors_checkout_leads_to_this_checkout(checkout, tmp_path, monkeypatch):
    compose = (
        "services:\n a:\n  image: patroni\n  command: /app/run/go.sh\n  volumes:\n      - /absent/ha:/app\n"
    )
    write(tmp_path, {"run/compose.yml": compose})
    monkeypatch.chdir(tmp_path / "run")
    found = describe([tmp_path / "run/compose.yml"], lambda *_, **__: True)
    assert found[0].next_step.command == "outlast assess .. --cluster demo"


@pytest.mark.parametrize(("command", "is_decisive"), [('sh -c "sleep 1d"', False), ("sh /setup.sh", True)])
def test_servers_that_only_wait_hide_no_setup(tmp_path, command, is_decisive):
    servers = "".join(
        f"  {name}:\n    image: postgres:16-patroni\n    command: {command}\n" for name in ("a", "b")
    )
    files = {"compose.yml": f"services:\n{servers}"}
    for number, name in enumerate(("a", "b"), start=1):
        files[f"{name}/repmgr.conf"] = (
            f"node_id={number}\nnode_name={name}\nconninfo='host={name} user=repmgr'\ndata_directory='/data'\n"
        )
        files["compose.yml"] = files["compose.yml"].replace(
            f"  {name}:\n",
            f"  {name}:\n    volumes: [./{name}/repmgr.conf:/etc/repmgr.conf, {name}:/var/lib/postgresql]\n",
        )
    stack = read_stack(write(tmp_path, files))
    assert any("set up the servers" in yours for yours in decisive(stack)) is is_decisive


ONE_MACHINE = """\
networks: {shared: {external: EXTERNAL}}
services:
  etcd: {image: quay.io/coreos/etcd:v3.5.0, container_name: etcd-NAME, networks: [shared]}
  postgres:
    image: postgres:16-patroni
    container_name: NAME
    command: patroni /p.yml
    volumes: [./patroni-NAME.yml:/p.yml]
    networks: [shared]
"""


@pytest.mark.parametrize(("external", "expected"), [("true", ["a", "b"]), ("false", ["a"])])
def test_compose_files_that_share_an_external_network_are_one_cluster(tmp_path, external, expected):
    files = {}
    for name in "ab":
        files[f"compose-{name}.yml"] = ONE_MACHINE.replace("NAME", name).replace("EXTERNAL", external)
        files[f"patroni-{name}.yml"] = PATRONI.replace("NAME", name).replace("etcd:", "etcd-a:")
    stack = place_cluster(find_clusters(write(tmp_path, files)).clusters[0].loose, str(tmp_path))
    assert names(with_units(stack)) == expected


def in_variables(command="patroni", more=""):
    services = ["services:\n  etcd: {image: quay.io/coreos/etcd:v3.5.0}\n"]
    for name in "ab":
        document = indent(PATRONI.replace("NAME", name).replace("one", "${DB_PASSWORD}"), " " * 8)
        services.append(
            f"  {name}:\n    image: postgres:16-patroni\n    command: {command}\n"
            f"    environment:\n{more}      PATRONI_CONFIGURATION: |\n{document}"
        )
    return {"compose.yml": "".join(services), ".env": "DB_PASSWORD=s3cret\n"}


def test_a_document_in_a_variable_configures_patroni(tmp_path):
    stack = read_stack(write(tmp_path, in_variables()))
    assert (names(stack), decisive(stack)) == (["a", "b"], [])
    patroni = running(stack, "patroni")[1]
    document = patroni.unit.environment(patroni.host.text)["PATRONI_CONFIGURATION"]
    assert document == PATRONI.replace("NAME", "b").replace("one", "s3cret").strip()
    assert patroni.host.text(CONTAINER_START).endswith("exec patroni\n")


@pytest.mark.parametrize(
    "files",
    [in_variables("patroni /in-image.yml"), in_variables("''"), in_variables(more="      PATRONI_NAME: c\n")],
)
def test_a_variable_that_patroni_may_not_read_as_we_do_is_not_run_as_written(tmp_path, files):
    assert find_clusters(write(tmp_path, files)).clusters == []


def test_single_variables_configure_patroni(tmp_path):
    node = (
        "  NAME:\n    image: postgres:16-patroni\n    command: patroni\n"
        "    environment: {PATRONI_SCOPE: demo, PATRONI_NAME: NAME,"
        " PATRONI_ETCD3_HOSTS: 'etcd:2379', PATRONI_POSTGRESQL_CONNECT_ADDRESS: 'NAME:5432',"
        " PATRONI_POSTGRESQL_DATA_DIR: /data}\n"
    )
    nodes = [re.sub(r"\bNAME\b", name, node) for name in "ab"]
    compose = "".join(["services:\n  etcd: {image: quay.io/coreos/etcd:v3.5.0}\n", *nodes])
    assert names(read_stack(write(tmp_path, {"compose.yml": compose}))) == ["a", "b"]


def test_a_proxy_in_another_compose_file_gets_its_script_and_its_rendered_file(tmp_path):
    files = project("envsubst < /p.tpl > /tmp/p.yml" + START)
    network = "networks: {default: {name: shared, external: true}}\n"
    files["compose.yml"] = COMPOSE.replace("  etcd: {image: quay.io/coreos/etcd:v3.5.0}\n", "") + network
    files["compose.proxy.yml"] = (
        "services:\n  etcd: {image: quay.io/coreos/etcd:v3.5.0}\n"
        "  proxy:\n    image: haproxy\n    entrypoint: /run.sh\n"
        f"    volumes: [./run.sh:/run.sh, ./haproxy.cfg:/h.cfg]\n    environment: {{FIRST: a}}\n{network}"
    )
    files["run.sh"] = '#!/bin/sh\nsed "s/_FIRST_/$FIRST/" /h.cfg > /tmp/h.cfg\nexec haproxy -f /tmp/h.cfg\n'
    files["haproxy.cfg"] = (
        "listen primary\n  bind *:5000\n  option httpchk /primary\n"
        "  server a _FIRST_:5432 check port 8008\n  server b b:5432 check port 8008\n"
    )
    stack = read_stack(write(tmp_path, files))
    assert decisive(stack) == []
    assert "/run.sh" in running(stack, "haproxy")[0].host.files


RENDERS = f"envsubst < /p.tpl > /tmp/p.yml{START}"
KEEPALIVED = """\
vrrp_instance one {
  interface eth0
  virtual_router_id 51
  virtual_ipaddress {
    192.0.2.100
  }
}
"""
LEFT_OUT = "no file says where this one belongs"


def test_a_file_that_is_copied_into_a_created_directory_is_not_missing(tmp_path):
    files = project(RENDERS) | {"requirements.txt": "patroni\n"}
    files["compose.yml"] = COMPOSE.replace("image: postgres:16-patroni", "build: .")
    files["Dockerfile"] = (
        "FROM postgres:16-patroni\nUSER postgres\nRUN mkdir -p /etc/patroni/\nCOPY requirements.txt /etc/patroni\n"
    )
    assert decisive(read_stack(write(tmp_path, files))) == []


@pytest.mark.parametrize("sample", ["extra-sample.conf", "extra.conf.example"])
def test_a_missing_mount_is_one_difference_and_a_failed_start_names_its_sample(tmp_path, sample):
    files = project(RENDERS) | {sample: "work_mem = 8MB\n"}
    files["compose.yml"] = COMPOSE.replace("volumes: [", "volumes: [./extra.conf:/etc/more.conf, ")
    stack = read_stack(write(tmp_path, files))
    assert set(decisive(stack)) == {"extra.conf is not among the given files"}
    error = RejectedFilesError(
        'patroni failed on a:\n    LOG: scanner failed at file "/etc/more.conf" line 1'
    )
    others = [LabDifference(file="compose.yml", yours=key, lab="ignored") for key in ("devices", "sysctls")]
    hints = blame_start(error, stack, [*others, *stack.differences]).hints()
    assert hints[-1].endswith(f"the lab's host lacks /etc/more.conf, so copy {sample} if you deploy that")


@pytest.mark.parametrize(
    ("addition", "is_decisive"),
    [
        ("", False),
        ("networks: {default: {driver: overlay}}\n", True),
        ("  vip: {image: osixia/keepalived}\n", True),
    ],
)
def test_a_spare_vrrp_file_matters_only_if_something_may_run_it(tmp_path, addition, is_decisive):
    files = project(RENDERS) | {"compose.yml": COMPOSE + addition, "keepalived.conf": KEEPALIVED}
    assert (LEFT_OUT in decisive(read_stack(write(tmp_path, files)))) is is_decisive


@pytest.mark.parametrize(("addition", "is_decisive"), [("", False), ("    privileged: true\n", True)])
def test_loading_softdog_matters_only_if_a_container_may_open_it(tmp_path, addition, is_decisive):
    script = "#!/bin/sh\nmodprobe softdog\nsystemctl enable --now patroni\n"
    files = project(RENDERS) | {"compose.yml": COMPOSE + addition, "setup.sh": script}
    assert (LEFT_OUT in decisive(read_stack(write(tmp_path, files)))) is is_decisive


@pytest.mark.parametrize("is_mounted", [True, False])
def test_an_init_script_is_part_of_the_difference_about_the_setup_of_the_servers(tmp_path, is_mounted):
    files = {"initdb.sh": '#!/bin/sh\necho "host repmgr repmgr all trust" >> "$PGDATA/pg_hba.conf"\n'}
    files["compose.yml"] = "services:\n"
    for number in (1, 2):
        mounts = f"./repmgr{number}.conf:/etc/repmgr.conf"
        if is_mounted:
            mounts += ", ./initdb.sh:/docker-entrypoint-initdb.d/initdb.sh"
        files["compose.yml"] += f"  db{number}: {{image: 'postgres:15', volumes: [{mounts}]}}\n"
        files[f"repmgr{number}.conf"] = (
            f"node_id={number}\nnode_name=db{number}\nconninfo='host=db{number} user=repmgr dbname=repmgr'\n"
            "data_directory='/var/lib/postgresql/data'\n"
        )
    found = decisive(read_stack(write(tmp_path, files)))
    assert "the containers' commands and scripts set up the servers" in found
    assert (LEFT_OUT in found) is not is_mounted


def test_an_entrypoint_may_run_for_ever_but_its_helper_may_not(tmp_path):
    files = project("/wait.sh\nenvsubst < /p.tpl > /tmp/p.yml\npatroni /tmp/p.yml\n")
    files["wait.sh"] = "#!/bin/sh\nsleep 1\n"
    files["compose.yml"] = COMPOSE.replace("volumes: [", "volumes: [./wait.sh:/wait.sh, ")
    host = running(read_stack(write(tmp_path, files)), "patroni")[0].host
    is_service = {script.path: script.is_service for script in mark_scripts(host)}
    assert (is_service["/start.sh"], is_service["/wait.sh"]) == (True, False)


def with_etcd(directory, service, section):
    files = project(RENDERS)
    files["compose.yml"] = COMPOSE.replace("image: quay.io/coreos/etcd:v3.5.0", service)
    files["patroni.yml.tpl"] = files["patroni.yml.tpl"].replace("etcd3:", f"{section}:")
    return read_stack(write(directory, files))


V2_API = "the v2 API of Patroni's section etcd"
NO_RELEASE = "etcd's image names no release, and 3.6 lacks"


@pytest.mark.parametrize(
    ("service", "section", "expected"),
    [
        ("image: bitnami/etcd:3.6.4-debian-12-r0", "etcd", [f"etcd 3.6.4 lacks {V2_API}"]),
        ("image: bitnami/etcd:latest", "etcd", [f"{NO_RELEASE} {V2_API}"]),
        ("image: bitnami/etcd:3", "etcd", [f"{NO_RELEASE} {V2_API}"]),
        ("image: quay.io/coreos/etcd", "etcd", [f"{NO_RELEASE} {V2_API}"]),
        ("image: etcd:v3.6.0, command: etcd --enable-v2", "etcd3", ["etcd 3.6.0 lacks the flag --enable-v2"]),
        ("image: etcd:v3.5.21, command: etcd --enable-v2", "etcd", []),
        ("image: bitnami/etcd:3.6.4", "etcd3", []),
        ("image: bitnami/etcd:latest", "etcd3", []),
    ],
)
def test_an_etcd_image_that_may_lack_what_the_project_needs_prevents_a_pass(
    tmp_path, service, section, expected
):
    service += ", environment: {ALLOW_NONE_AUTHENTICATION: 'yes'}"
    assert decisive(with_etcd(tmp_path, service, section)) == expected


@pytest.mark.parametrize(
    ("image", "is_on"),
    [
        ("quay.io/coreos/etcd:v3.3.8", True),
        ("quay.io/coreos/etcd", True),
        ("quay.io/coreos/etcd:v3.5.0", False),
        ("bitnami/etcd:latest", False),
    ],
)
def test_the_v2_api_is_on_if_the_image_may_have_it_on_by_default(tmp_path, image, is_on):
    host = running(with_etcd(tmp_path, f"image: {image}", "etcd"), "etcd")[0].host
    assert ("ETCD_ENABLE_V2=true" in host.text("/etc/outlast/container.env")) is is_on


def test_a_variable_that_selects_the_v2_api_counts_as_the_section_does(tmp_path):
    files = project(RENDERS)
    compose = COMPOSE.replace("v3.5.0", "v3.6.0")
    files["compose.yml"] = compose.replace("{NODE:", "{PATRONI_ETCD_HOSTS: 'etcd:2379', NODE:")
    files["patroni.yml.tpl"] = files["patroni.yml.tpl"].replace("etcd3: {hosts: 'etcd:2379'}\n", "")
    assert decisive(read_stack(write(tmp_path, files))) == [f"etcd 3.6.0 lacks {V2_API}"]


def built_with(directory, step, **more):
    files = project(RENDERS) | more
    files["compose.yml"] = COMPOSE.replace("image: postgres:16-patroni", "build: .")
    files["Dockerfile"] = f"FROM postgres:16-patroni\nUSER postgres\nARG RELEASE=v3.6.4\nRUN {step}\n"
    return read_stack(write(directory, files))


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("pip install 'patroni[etcd3]==3.0.2'", {"the image installs patroni 3.0.2"}),
        ("tar xf etcd-${RELEASE}-linux-amd64.tar.gz", {"the image installs etcd 3.6.4"}),
        ("pip install patroni==4.0.4 python-etcd==0.4.5; tar xf etcd-v3.5.21-linux-amd64.tar.gz", set()),
    ],
)
def test_a_release_that_a_dockerfile_pins_prevents_a_pass_on_an_unlike_one(tmp_path, step, expected):
    assert set(decisive(built_with(tmp_path, step))) == expected


@pytest.mark.parametrize(
    ("setting", "is_doubted"),
    [("synchronous_mode_strict: true", True), ("synchronous_mode_strict: false", False)],
)
def test_a_pinned_patroni_4_prevents_a_pass_only_with_a_setting_that_5_changed(tmp_path, setting, is_doubted):
    template = project(RENDERS)["patroni.yml.tpl"].replace("dcs: {", f"dcs: {{{setting}, ")
    assert setting in template
    stack = built_with(tmp_path, "pip install patroni==4.0.4", **{"patroni.yml.tpl": template})
    assert ("the image installs patroni 4.0.4" in decisive(stack)) is is_doubted


def test_a_pinned_release_that_is_listed_as_advised_is_followed(tmp_path):
    listing = {"versions.txt": "a patroni: 3.0.2\nb patroni: 3.0.2\n"}
    stack = built_with(tmp_path, "pip install patroni==3.0.2", **listing)
    assert decisive(stack) == []
    assert {local_config(node).version for node in running(stack, "patroni")} == {"3.0.2"}


def test_a_listing_of_another_release_does_not_hide_the_pinned_one(tmp_path):
    listing = {"versions.txt": "a patroni: 4.0.4\nb patroni: 4.0.4\n"}
    stack = built_with(tmp_path, "pip install patroni==3.0.2", **listing)
    assert set(decisive(stack)) == {"the image installs patroni 3.0.2"}
