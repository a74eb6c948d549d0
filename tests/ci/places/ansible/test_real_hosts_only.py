"""A mistake that only real hosts would show is a decisive difference, and its usual correction removes that."""

from playbooks import DEPLOY, PATRONI, TEMPLATE, decisive, differences_by_task, rendered, write_project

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
        tasks[2]: "/opt/bin/of_cron belongs to root and has the mode 0700, so postgres may not run it",
    }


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


def test_a_firewall_must_open_the_ports_of_the_cluster():
    tasks = [
        "- ufw: {rule: allow, port: 5432, src: 192.0.2.0/24}\n",
        *(on(f"db{number}", "ufw: {state: enabled, policy: deny}") for number in (1, 2, 3)),
        on("db2", "ufw: {rule: allow, port: '8000:8010', proto: tcp}"),
        on("db3", "command: ufw allow from 192.0.2.0/24"),
        on("db4", "firewalld: {service: postgresql, state: enabled}"),
        on("db5", "firewalld: {port: 8008/tcp, state: enabled}"),
        DEPLOY,
    ]
    closed = "this task sets up a firewall, and no rule opens port 8008"
    assert decisive_by_line(tasks, hosts=5) == {2: closed, 7: closed}


def test_a_firewall_must_let_keepalived_hear_its_peers():
    tasks = """\
- ufw: {state: enabled}
- ufw: {rule: allow, port: "5432,8008", proto: tcp}
- copy: {content: global_defs, dest: /etc/keepalived/keepalived.conf}
- service: {name: keepalived, state: started}
"""
    write_project(DEPLOY + tasks)
    assert decisive(rendered()) == ["this task sets up a firewall, and no rule opens VRRP"]
