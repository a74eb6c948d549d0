"""A mistake that only real hosts would show is a decisive difference, and its usual correction removes that."""

import pytest
from playbooks import DEPLOY, PATRONI, TEMPLATE, decisive, differences_by_task, rendered, write_project

from outlast._internal.base.lab_differences import assumptions_in
from outlast._internal.deployment.formats.user_rights import USER_RIGHTS
from outlast._internal.results.history.duties import ARCHIVES, REBUILT, RESTORES

TEMPLATE_FILE = "roles/db/templates/patroni.yml.j2"
_, START = DEPLOY.splitlines()


def on(host, task):
    return f"- {{{task}, when: inventory_hostname == '{host}'}}\n"


def decisive_by_line(tasks, files=None, hosts=1):
    write_project("".join(tasks), files, hosts)
    found = [difference for difference in rendered().stack.differences if difference.decisive]
    return {difference.line: difference.yours for difference in found}


def test_a_service_and_a_backup_job_must_be_allowed_to_use_their_files():
    script = 'copy: {content: "#!/bin/sh\\npgbackrest backup\\n", dest: /opt/bin/%s}'
    tasks = [
        f"template: {{src: patroni.yml.j2, dest: {PATRONI}, mode: '0600'}}",
        script % "private, mode: '0744'",
        script % "of_cron, mode: '0700', group: postgres",
        script % "owned, mode: '0700', owner: postgres",
        script % "shared, mode: '0750', group: postgres",
        script % "later, mode: '0700'",
        "command: chown postgres /opt/bin/later",
        script % "of_root, mode: '0700'",
        "cron: {name: first, user: postgres, job: /opt/bin/of_cron}",
        "cron: {name: second, job: /opt/bin/of_root}",
        "cron: {name: third, user: postgres, job: sudo /opt/bin/of_root}",
        START.removeprefix("- "),
    ]
    callbacks = "on_start: /opt/bin/private, on_stop: /opt/bin/owned, on_reload: /opt/bin/shared"
    files = {TEMPLATE_FILE: f"{TEMPLATE}  callbacks: {{{callbacks}, on_restart: /opt/bin/later}}\n"}
    assert differences_by_task("", tasks, files) == {
        tasks[0]: f"{PATRONI} belongs to root and has the mode 0600, so postgres may not read it",
        tasks[1]: "/opt/bin/private belongs to root and has the mode 0744, so postgres may not run it",
        tasks[2]: f"{RESTORES.label}: /opt/bin/of_cron belongs to root and has the mode 0700, "
        "so postgres may not run it",
    }


def test_a_crontab_must_belong_to_root_alone():
    crontab = 'copy: {content: "@daily postgres pgbackrest backup\\n", dest: /etc/cron.d/%s}'
    tasks = [crontab % "sound", crontab % "owned, owner: postgres", crontab % "open, mode: '0664'"]
    assert differences_by_task(DEPLOY, tasks) == {
        tasks[
            1
        ]: f"{RESTORES.label}: /etc/cron.d/owned belongs to postgres and has the mode 0644, so cron ignores it",
        tasks[
            2
        ]: f"{RESTORES.label}: /etc/cron.d/open belongs to root and has the mode 0664, so cron ignores it",
    }


def test_a_sudoers_file_must_belong_to_root_alone():
    rules = 'copy: {content: "postgres ALL=NOPASSWD: /usr/sbin/ip\\n", dest: /etc/sudoers.d/%s}'
    tasks = [rules % "sound, mode: '0440'", rules % "owned, owner: postgres"]
    assert differences_by_task(DEPLOY, tasks) == {
        tasks[1]: "/etc/sudoers.d/owned belongs to postgres and has the mode 0644, so sudo rejects it"
    }


def test_a_hook_must_be_allowed_to_write_its_log():
    script = (
        'copy: {content: "#!/bin/sh\\nset -e\\ndate >> /var/log/own.log\\n", dest: /opt/hook, mode: "0755"}'
    )
    write_project(f"- {script}\n{DEPLOY}", {TEMPLATE_FILE: f"{TEMPLATE}  pre_promote: /opt/hook\n"})
    assert decisive(rendered()) == ["no task gives /var/log to postgres, who may not write to /var/log"]


def test_a_required_watchdog_must_be_usable_after_a_reboot():
    tasks = """\
- modprobe: {name: softdog, persistent: present}
- file: {path: /dev/watchdog, owner: postgres}
"""
    write_project(tasks + DEPLOY, {TEMPLATE_FILE: f"{TEMPLATE}watchdog: {{mode: required}}\n"})
    assert decisive(rendered()) == [
        "only a task gives /dev/watchdog to Patroni's user, and a reboot undoes that"
    ]


@pytest.mark.parametrize("system", ["Debian", "Ubuntu"])
def test_ubuntu_skips_softdog_in_a_list_of_modules(system):
    tasks = f"""\
- assert: {{that: ansible_distribution == '{system}'}}
- modprobe: {{name: softdog, persistent: present}}
- copy: {{content: 'KERNEL=="watchdog", OWNER="postgres"', dest: /etc/udev/rules.d/own.rules}}
"""
    write_project(tasks + DEPLOY, {TEMPLATE_FILE: f"{TEMPLATE}watchdog: {{mode: required}}\n"})
    doubts = ["Ubuntu blacklists softdog, so a boot skips it in a list of modules"]
    assert decisive(rendered()) == (doubts if system == "Ubuntu" else [])


def test_a_task_that_installs_a_package_must_run_as_root():
    install = "{apt: {name: pgbouncer}, remote_user: deploy, become: %s}"
    assert differences_by_task(DEPLOY, [install % "true"]) == {}
    assert differences_by_task(DEPLOY, [install % "false"]) == {
        install % "false": "the task needs root, but runs as deploy"
    }


CREATE = "command: {cmd: pgbackrest --stanza=shop stanza-create%s}"
AS_POSTGRES = "{become: true, become_user: postgres, %s}"
BOTH = "apt: {name: [postgresql-16, pgbackrest]}"


@pytest.mark.parametrize(
    ("tasks", "gap"),
    [
        ([BOTH, AS_POSTGRES % (CREATE % ", creates: /srv/repo/archive")], ""),
        ([BOTH, AS_POSTGRES % f"when: 'inventory_hostname == play_hosts[0]', {CREATE % ''}"], ""),
        ([BOTH], "stanza-create is in no task"),
        ([BOTH, CREATE % ""], "stanza-create runs as root"),
        (
            [BOTH, AS_POSTGRES % (CREATE % "").replace("shop", "main")],
            "stanza-create names main, but archive_command uses shop",
        ),
        (
            [BOTH, AS_POSTGRES % (CREATE % ", creates: /srv/repo")],
            "stanza-create never runs, because an earlier task creates /srv/repo",
        ),
        (
            [BOTH, AS_POSTGRES % f"when: false, {CREATE % ''}"],
            "stanza-create never runs, because its condition is false on every host",
        ),
        (["apt: {name: postgresql-16}", AS_POSTGRES % (CREATE % "")], "no task installs pgbackrest"),
    ],
)
def test_archiving_is_untested_if_only_the_lab_has_the_program_or_the_stanza(tasks, gap):
    archiving = (
        "  parameters: {archive_mode: 'on', archive_command: pgbackrest --stanza=shop archive-push %p}\n"
    )
    tasks = ["file: {path: /srv/repo, state: directory, owner: postgres}", *tasks]
    before = "".join(f"- {task}\n" for task in tasks[:2])
    after = "".join(f"- {task}\n" for task in tasks[2:])
    write_project(before + DEPLOY + after, {TEMPLATE_FILE: TEMPLATE + archiving})
    gaps = [own.yours for own in rendered().stack.differences if own.duty == ARCHIVES.label]
    assert gaps == [gap] * bool(gap)


def test_archiving_over_ssh_is_untested_until_the_playbook_sets_up_its_keys():
    archiving = "  parameters: {archive_mode: 'on', archive_command: 'scp %p db2:/srv/wal/%f'}\n"
    tasks = ["copy: {content: a, dest: /var/lib/postgresql/.ssh/authorized_keys, owner: postgres}"]
    differences_by_task(DEPLOY, tasks, {TEMPLATE_FILE: TEMPLATE + archiving})
    gaps = [own.yours for own in rendered().stack.differences if own.duty == ARCHIVES.label]
    missing = [f"no task sets up {need}" for need in ("a key for ssh", "known_hosts", "authorized_keys")]
    assert gaps == ["no lab uses the playbook's keys for ssh", *missing]


def test_a_backup_job_gets_the_rights_that_the_playbook_gives_to_its_user():
    tasks = [
        "cron: {name: backup, user: postgres, job: pgbackrest --stanza=shop backup}",
        "file: {path: /var/log/of-root, state: directory}",
        "file: {path: /var/log/own, state: directory, owner: postgres}",
    ]
    assert differences_by_task(DEPLOY, tasks) == {}
    rights = rendered().stack.hosts[0].text(USER_RIGHTS).splitlines()
    assert {"postgres READ_ONLY /var/log/of-root", "postgres WRITABLE /var/log/own"} <= set(rights)


@pytest.mark.parametrize(("command", "is_stated"), [("uptime", True), ("visudo -f /etc/sudoers.d/a", False)])
def test_a_playbook_without_rules_for_sudo_states_that_there_are_none(command, is_stated):
    differences_by_task(DEPLOY, [f"command: {command}"])
    assert ("/etc/sudoers" in rendered().stack.hosts[0].files) == is_stated


@pytest.mark.parametrize(
    ("database", "flags", "lacking"),
    [
        ("template1", "SUPERUSER", ""),
        ("postgres", "SUPERUSER", "the extension pgpool_recovery in template1"),
        ("template1", "NOSUPERUSER", "the superuser mender"),
    ],
)
def test_a_playbook_must_create_what_an_online_recovery_needs(database, flags, lacking):
    settings = "recovery_1st_stage_command = first\\nrecovery_user = mender\\n"
    tasks = [
        f'copy: {{content: "{settings}", dest: /etc/pgpool2/pgpool.conf}}',
        "systemd: name=pgpool2 enabled=yes state=started",
        f"command: psql {database} -c 'CREATE EXTENSION pgpool_recovery'",
        f"command: psql -c 'CREATE USER mender {flags}'",
    ]
    write_project(DEPLOY + "".join(f"- {task}\n" for task in tasks))
    (found,) = (own for own in rendered().stack.differences if "pcp_recovery_node" in own.yours)
    assert found.duty == (REBUILT.label if lacking else "") and found.lab.endswith(lacking)


@pytest.mark.parametrize(("mode", "count"), [(1, 1), (0, 0)])
def test_selinux_is_an_assumption_if_the_playbook_enforces_it(mode, count):
    write_project(f"{DEPLOY}- command: setenforce {mode}\n")
    assert sum("SELinux" in own for own in assumptions_in(rendered().stack.differences)) == count


def test_a_kernel_setting_must_be_loaded():
    setting = "copy: {content: net.ipv4.%s = 1, dest: /etc/sysctl.d/%s.conf}"
    tasks = [
        setting % ("tcp_keepalive_time", "early"),
        "command: sysctl --system",
        setting % ("ip_nonlocal_bind", "forgotten"),
        "command: sysctl -p",
        setting % ("tcp_keepalive_intvl", "named"),
        "command: sysctl -p /etc/sysctl.d/named.conf",
        setting % ("tcp_rmem", "tuning"),
        "sysctl: {name: net.ipv4.tcp_retries2, value: 5}",
        "sysctl: {name: net.ipv4.tcp_syn_retries, value: 3, reload: false, sysctl_set: true}",
        "sysctl: {name: net.ipv4.tcp_keepalive_probes, value: 3, reload: false}",
    ]
    assert differences_by_task(DEPLOY, tasks).keys() == {tasks[2], tasks[9]}


def test_the_cluster_of_debians_package_must_make_way_for_patronis():
    policy = (
        "lineinfile: {path: /etc/postgresql-common/createcluster.conf, line: create_main_cluster = false}"
    )
    tasks = [
        on("db3", policy),
        *(on(f"db{number}", "apt: {name: postgresql-15}") for number in range(1, 7)),
        on("db1", policy),
        on("db4", "command: pg_dropcluster --stop 15 main"),
        on("db5", "service: {name: postgresql, state: stopped}"),
        on("db5", "file: {path: /var/lib/postgresql/15/main, state: absent}"),
        on("db6", "service: {name: postgresql, state: stopped, enabled: false}"),
        DEPLOY,
    ]
    data = "{{ '15/main' if inventory_hostname in ('db1', 'db3', 'db4', 'db5') else 'data' }}"
    files = {TEMPLATE_FILE: TEMPLATE.replace("postgresql/data", f"postgresql/{data}")}
    found = decisive_by_line(tasks, files, hosts=6)
    assert found.keys() == {2, 3}
    assert "no task deletes it" in found[2]
    assert "takes Patroni's port" in found[3]


def test_etcd_must_not_keep_the_data_of_its_packages_first_start():
    peers = ",".join(f"db{number}=http://192.0.2.1{number}:2380" for number in (1, 2, 3))
    tasks = [
        *(on(f"db{number}", "apt: {name: etcd-server}") for number in (1, 2, 3)),
        f"- copy: {{content: 'ETCD_INITIAL_CLUSTER={peers}', dest: /etc/default/etcd, mode: '0600'}}\n",
        on("db2", "lineinfile: {path: /etc/default/etcd, line: ETCD_DATA_DIR=/var/lib/etcd/shop}"),
        on("db3", "shell: rm -rf /var/lib/etcd/*"),
        "- service: {name: etcd, state: restarted}\n",
        DEPLOY,
    ]
    found = decisive_by_line(tasks, hosts=3)
    assert found.keys() == {1}
    assert "etcd ignores its peers" in found[1]


def test_a_policy_for_new_clusters_does_not_keep_other_packages_from_starting():
    tasks = [
        "lineinfile: {path: /etc/postgresql-common/createcluster.conf, line: create_main_cluster = false}",
        "apt: {name: haproxy}",
        "copy: {content: global, dest: /etc/haproxy/haproxy.cfg}",
        "service: {name: haproxy, state: started}",
    ]
    assert differences_by_task(DEPLOY, tasks).keys() == {tasks[2]}


def refused_cases(cases, files=None, last=DEPLOY):
    """Give each case's tasks to a host of its own, and return the decisive differences by case."""
    tasks, names = [], []
    for number, (name, own) in enumerate(cases.items(), start=1):
        tasks += [on(f"db{number}", task) for task in own]
        names += [name] * len(own)
    found = decisive_by_line([*tasks, last], files, hosts=len(cases))
    return {
        names[line - 1] if line and line <= len(names) else "no task": text for line, text in found.items()
    }


PEERS = "192.0.2.0/24"
UFW = "ufw: {state: enabled}"
DROP = "iptables: {chain: INPUT, jump: DROP}"
ACCEPT = "iptables: {chain: INPUT, protocol: tcp, destination_ports: [5432, 8008], jump: ACCEPT, %s}"
REPLIES = "iptables: {chain: INPUT, ctstate: ESTABLISHED, jump: ACCEPT, action: insert}"
ZONE = "firewalld: {state: enabled, permanent: true, immediate: true, %s}"
RELOAD = "command: firewall-cmd --reload"
LATER = "command: firewall-cmd --permanent --add-service=postgresql --add-port 8008/tcp"
RICH = ZONE % "rich_rule: 'rule family=ipv4 source address=\"%s\" accept'"
NFT = (
    'copy: {dest: /etc/nftables.conf, content: "table inet filter {\\n chain input {\\n'
    "type filter hook input priority 0; policy drop;\\n ct state invalid drop\\nct state established accept\\n"
    'ip saddr %s tcp dport { 5432, 8008 } accept\\n }\\n}"}'
)
SAVED = 'copy: {dest: /etc/iptables/rules.v4, content: "*filter\\n:INPUT DROP [0:0]\\n%s\\nCOMMIT\\n"}'
FIREWALLS = {
    "ufw": {
        "open by range": [UFW, f"ufw: {{rule: allow, port: '5000:8010', proto: tcp, src: {PEERS}}}"],
        "open before a refusal": [f"command: ufw allow from {PEERS}", "command: ufw deny 5432", UFW],
        "open by insertion": ["command: ufw deny 5432/tcp", f"command: ufw insert 1 allow from {PEERS}", UFW],
        "a missing port": [UFW, "ufw: {rule: allow, port: 5432}"],
        "another source": [UFW, "command: ufw allow from 10.0.0.0/8"],
        "an earlier refusal": ["ufw: {rule: deny, port: 5432}", f"ufw: {{rule: allow, src: {PEERS}}}", UFW],
        "another protocol": [UFW, "ufw: {rule: allow, port: '5432,8008', proto: udp}"],
        "an unknown interface": [UFW, "command: ufw allow in on eth1"],
    },
    "iptables and nftables": {
        "open": [REPLIES, ACCEPT % f"source: {PEERS}", DROP],
        "open by insertion": [DROP, REPLIES, ACCEPT % "action: insert"],
        "open after a save": [SAVED % "", REPLIES, ACCEPT % "", "command: netfilter-persistent save"],
        "lost at a reboot": [SAVED % "", REPLIES, ACCEPT % ""],
        "no replies": [ACCEPT % f"source: {PEERS}", DROP],
        "open in a file": [SAVED % f"-A INPUT -j PEERS\\n-A PEERS -s {PEERS} -j ACCEPT"],
        "open in nftables": [NFT % PEERS],
        "an earlier refusal": [DROP, ACCEPT % f"source: {PEERS}"],
        "only old connections": [SAVED % "-A INPUT -m state --state ESTABLISHED -j ACCEPT"],
        "a negation": [f"command: iptables -A INPUT ! -s {PEERS} -j ACCEPT", DROP],
        "another source": [NFT % "10.0.0.0/8"],
    },
    "firewalld": {
        "open after a reload": [LATER, RELOAD],
        "open to trusted hosts": [ZONE % f"zone: trusted, source: {PEERS}"],
        "open by a rich rule": [RICH % PEERS],
        "no reload": [LATER],
        "lost at a reboot": ["firewalld: {port: 5000-9000/tcp, state: enabled}"],
        "an unused zone": [ZONE % "zone: internal, port: 5000-9000/tcp"],
        "the peers' zone": [LATER, RELOAD, ZONE % f"zone: internal, source: {PEERS}"],
        "another source": [RICH % "10.0.0.0/8"],
    },
}


@pytest.mark.parametrize("cases", FIREWALLS.values(), ids=list(FIREWALLS))
def test_a_firewall_must_admit_the_other_hosts(cases):
    assert refused_cases(cases).keys() == {name for name in cases if not name.startswith("open")}


def test_a_firewall_must_let_keepalived_hear_its_peers():
    tasks = """\
- ufw: {state: enabled}
- ufw: {rule: allow, port: "5432,8008", proto: tcp}
- {command: ufw allow to 224.0.0.18, when: inventory_hostname == 'db2'}
- copy: {content: global_defs, dest: /etc/keepalived/keepalived.conf}
- service: {name: keepalived, state: started}
"""
    write_project(DEPLOY + tasks, hosts=2)
    assert decisive(rendered()) == ["this task sets up a firewall that may close VRRP to 192.0.2.12"]


def test_postgres_must_be_able_to_use_its_data_directory():
    data = "file: {path: /data/pg, state: directory, %s}"
    sound = data % "owner: postgres, mode: '0700'"
    cases = {
        "sound": [sound],
        "corrected": [data % "mode: '0755'", "shell: chown -R postgres /data && chmod go-rx /data/pg"],
        "left to initdb": ["command: install -d -o postgres /data"],
        "default mode": [data % "owner: postgres"],
        "decimal mode": [data % "owner: postgres, mode: 700"],
        "other owner": [data % "owner: deploy, mode: '0700'"],
        "closed parent": [sound, "file: {path: /data, owner: etcd}"],
        "hidden by a mount": [sound, "mount: {path: /data, src: /dev/sdb, fstype: xfs, state: mounted}"],
        "missing": [],
    }
    found = refused_cases(cases, {TEMPLATE_FILE: TEMPLATE.replace("/var/lib/postgresql/data", "/data/pg")})
    assert found.keys() == {*list(cases)[3:-1], "no task"}
    assert found["default mode"].endswith("has the mode 0755, so PostgreSQL refuses to start")
    assert (
        found["closed parent"] == "/data belongs to etcd and has the mode 0700, so postgres may not enter it"
    )
    assert found["no task"] == "no task gives /data/pg to postgres, who may not write to /"


def test_a_packages_data_directory_loses_its_mode_once_it_is_deleted():
    main = "/var/lib/postgresql/15/main"
    create = f"file: {{path: {main}, state: directory, owner: postgres}}"
    cases = {
        "emptied": [f"shell: rm -rf {main}/*", create],
        "left to initdb": [f"file: {{path: {main}, state: absent}}"],
        "deleted": [f"file: {{path: {main}, state: absent}}", create],
        "dropped": ["command: pg_dropcluster --stop 15 main", create],
    }
    files = {TEMPLATE_FILE: TEMPLATE.replace("/var/lib/postgresql/data", main)}
    assert list(refused_cases(cases, files)) == ["deleted", "dropped"]


def test_a_service_must_be_able_to_use_the_paths_in_its_settings():
    logs = "file: {path: /var/log/patroni, state: directory, %s}"
    key = "copy: {content: key, dest: /etc/ssl/db.key, %s}"
    sound = logs % "owner: postgres"
    cases = {
        "sound": [sound, key % "group: ssl-cert, mode: '0640'"],
        "by a group": [logs % "group: adm, mode: '0770'", "user: {name: postgres, groups: [adm]}"],
        "by an ACL": [logs % "mode: '0700'", "command: setfacl -m u:postgres:rwx /var/log/patroni"],
        "logs of another user": [logs % "owner: syslog"],
        "key of another user": [sound, key % "owner: etcd, mode: '0600'"],
        "public key": [sound, key % "owner: postgres"],
    }
    settings = "  parameters: {ssl_key_file: /etc/ssl/db.key}\nlog: {dir: /var/log/patroni}\n"
    assert list(refused_cases(cases, {TEMPLATE_FILE: TEMPLATE + settings})) == list(cases)[3:]


def test_the_packages_must_bring_what_the_files_need():
    cases = {
        "extras": ["pip: {name: 'patroni[etcd3,psycopg3]'}", "dnf: {name: postgresql15-server}"],
        "libraries": ["command: pip3 install patroni python-etcd", "dnf: {name: python3-psycopg2}"],
        "bare": ["pip: {name: patroni==4.0.4}"],
        "other version": ["dnf: {name: postgresql16-server}"],
    }
    assert refused_cases(cases, {TEMPLATE_FILE: f"{TEMPLATE}  bin_dir: /usr/pgsql-15/bin\n"}) == {
        "bare": "this task installs Patroni without the libraries for etcd3 and psycopg3",
        "other version": "this task installs PostgreSQL 16, but the files name the programs of 15",
    }


def test_a_users_crontab_must_belong_to_that_user_alone():
    crontab = 'copy: {content: "@daily pgbackrest backup\\n", dest: /var/spool/cron/crontabs/%s}'
    tasks = [
        crontab % "root, mode: '0600'",
        "cron: {name: backup, user: backup, job: pgbackrest backup}",
        crontab % "postgres, owner: postgres, mode: '0644'",
    ]
    refused = (
        "/var/spool/cron/crontabs/postgres belongs to postgres and has the mode 0644, so cron ignores it"
    )
    assert differences_by_task(DEPLOY, tasks) == {tasks[2]: f"{RESTORES.label}: {refused}"}


def test_a_stanza_cannot_be_created_before_a_server_runs():
    archiving = (
        "  parameters: {archive_mode: 'on', archive_command: pgbackrest --stanza=shop archive-push %p}\n"
    )
    early = f"- {BOTH}\n- {AS_POSTGRES % (CREATE % '')}\n"
    differences_by_task(early + DEPLOY, [], {TEMPLATE_FILE: TEMPLATE + archiving})
    gaps = [own.yours for own in rendered().stack.differences if own.duty == ARCHIVES.label]
    assert gaps == ["stanza-create runs before Patroni starts"]


@pytest.mark.parametrize(
    "command", ["nice -n 10 curl -T %p db2", "flock /tmp/lock -c 'curl -T %p db2'", "curl -T %p db2"]
)
def test_a_program_needs_its_package_whatever_starts_it(command):
    archiving = f"  parameters: {{archive_mode: 'on', archive_command: \"{command}\"}}\n"
    write_project(DEPLOY, {TEMPLATE_FILE: TEMPLATE + archiving})
    assert "no task installs curl" in [own.yours for own in rendered().stack.differences]


@pytest.mark.parametrize(
    ("path", "is_unread"), [("/etc/patroni/patroni.yml", True), ("/etc/patroni/config.yml", False)]
)
def test_debians_unit_reads_only_the_packages_own_path(path, is_unread):
    write_project("- apt: name=patroni\n" + DEPLOY.replace(PATRONI, path))
    found = [
        yours
        for yours in decisive(rendered())
        if "installs a unit that reads /etc/patroni/config.yml" in yours
    ]
    assert len(found) == is_unread


@pytest.mark.parametrize(
    ("source", "is_doubted"), [("", True), ("deb https://apt.postgresql.org/pub/repos/apt", False)]
)
def test_debians_own_patroni_does_not_know_quorum_commit(source, is_doubted):
    tasks = f"- apt_repository: repo='{source}'\n" * bool(source) + "- apt: name=patroni\n" + DEPLOY
    write_project(
        tasks, {TEMPLATE_FILE: TEMPLATE.replace("  dcs:\n", "  dcs:\n    synchronous_mode: quorum\n")}
    )
    assert any("ignores your synchronous_mode" in yours for yours in decisive(rendered())) == is_doubted


def with_unit(lines):
    unit = f"[Service]\\nUser=postgres\\n{lines}\\n[Install]\\nWantedBy=multi-user.target\\n"
    return f'- copy: {{content: "{unit}", dest: /etc/systemd/system/patroni.service}}\n'


@pytest.mark.parametrize(
    ("installing", "directory", "actual"),
    [
        ("- apt: {name: patroni}\n", "/usr/bin", ""),
        ("- apt: {name: patroni}\n", "/usr/local/bin", "/usr/bin"),
        (
            "- apt: {name: patroni}\n- command: tar -xf /a.tar -C /usr/local/bin\n",
            "/usr/local/bin",
            "/usr/bin",
        ),
        ("- pip: {name: 'patroni[etcd3,psycopg3]'}\n", "/usr/bin", "/usr/local/bin"),
        ("- pip: {name: 'patroni[etcd3,psycopg3]', virtualenv: /opt/own}\n", "/opt/own/bin", ""),
        ("- apt: {name: patroni}\n- command: ln -s /usr/bin/patroni /usr/local/bin/\n", "/usr/local/bin", ""),
    ],
)
def test_a_unit_must_call_a_program_where_a_task_installs_it(installing, directory, actual):
    write_project(installing + with_unit(f"ExecStart={directory}/patroni {PATRONI}") + DEPLOY)
    doubt = f"this task installs {actual}/patroni, but your files call {directory}/patroni"
    assert [yours for yours in decisive(rendered()) if "installs" in yours] == [doubt] * bool(actual)


@pytest.mark.parametrize("is_created", [True, False])
def test_a_task_must_create_the_directory_of_a_units_log(is_created):
    unit = with_unit(f"ExecStart=/usr/bin/patroni {PATRONI}\\nStandardOutput=append:/var/log/shop/own.log")
    write_project("- file: {path: /var/log/shop, state: directory}\n" * is_created + unit + DEPLOY)
    assert decisive(rendered()) == ([] if is_created else ["no task creates /var/log/shop"])


def test_a_configuration_file_keeps_its_execute_bit():
    write_project(DEPLOY.replace(f"dest: {PATRONI}", f"dest: {PATRONI}, mode: '0755'"))
    assert rendered().stack.hosts[0].files[PATRONI].is_executable


@pytest.mark.parametrize("library", ["python3-systemd", ""])
def test_a_unit_that_waits_for_patronis_message_needs_its_library(library):
    unit = with_unit(f"Type=notify\\nExecStart=/usr/bin/patroni {PATRONI}")
    write_project(f"- apt: {{name: [patroni, {library}]}}\n{unit}{DEPLOY}")
    assert ["python3-systemd" in yours for yours in decisive(rendered())] == [True] * (not library)
