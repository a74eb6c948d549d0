"""Which hosts and tests a lab gets for a Patroni cluster with a standby site."""

import shutil

import pytest
from two_sites import STANDBY, UPSTREAM, edit, write_sites

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.places.as_written.reading.reader import describe, site_spec_of, stack_of
from outlast._internal.places.as_written.scenarios.failures import StackFailures
from outlast._internal.places.as_written.section import STACK, facts_of
from outlast._internal.places.as_written.sites.failures import site_steps, untested_of_sites
from outlast._internal.places.as_written.sites.promotion import promotion_steps
from outlast._internal.places.as_written.system import AsWrittenSystem
from outlast._internal.results.history.coverage import SITES, groups_of

STEPS = ["tour-site-follows", "tour-site-takes-over"]
NAMED_NODE = """\
scope: {site}
name: {node}
restapi: {{listen: "0.0.0.0:8008", connect_address: "{node}:8008"}}
etcd3: {{hosts: "etcd-{site}:2379"}}
bootstrap:
  dcs: {{ttl: 30{section}}}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: {node}:5432
  data_dir: /var/lib/postgresql/data
  authentication: {{superuser: {{username: postgres, password: example}}}}
  pg_hba: [local all all peer, host all all 0.0.0.0/0 md5, host replication all 0.0.0.0/0 md5]
"""


@pytest.fixture
def top(tmp_path):
    return write_sites(tmp_path / "sites")


def spec_of(path, cluster=None):
    return ClusterSpec(**describe([str(path)], cluster=cluster))


def names_of(spec):
    return [node.name for node in spec.nodes]


def obstacles_of(path):
    spec = spec_of(path)
    return [experiment_of(step, spec, None).drill.tour.obstacle for step in site_steps(StackFailures(spec))]


def test_both_sites_run_in_the_power_off_and_in_the_steps_of_the_site(top):
    failures = AsWrittenSystem().failures(spec_of(top))
    assert [own.drill.name for own in failures if own.drill.both_sites] == ["primary-power-off", *STEPS]
    assert [own.drill.name for own in failures if SITES in groups_of(own.drill.name)] == STEPS
    (untested,) = untested_of_sites(facts_of(spec_of(top)))
    assert "shop-dr" in untested.what


def test_the_other_sites_addresses_are_no_gap(top):
    spec = spec_of(top)
    site = site_spec_of(spec)
    assert (names_of(spec), names_of(site)) == (["db1", "db2", "db3"], ["dr1", "dr2", "dr3"])
    assert not any(difference.decisive for difference in (*spec.differences, *site.differences))


@pytest.mark.parametrize("hosts", ["192.0.2.11,192.0.2.12", "main.example.com"])
def test_a_site_that_comes_alone_gets_a_listed_upstream_at_each_of_its_hosts(top, hosts):
    edit(top, STANDBY, UPSTREAM, f'host: "{hosts}"')
    spec = spec_of(top / "dr")
    (upstream,), site = stack_of(spec).hosts, stack_of(site_spec_of(spec))
    assert [str(own.ip) for own in upstream.addresses] == list(map(site.address_of, hosts.split(",")))
    assert any("plain upstream" in difference.lab for difference in spec.differences)
    assert not any(difference.decisive for difference in spec.differences)


@pytest.mark.parametrize(("path", "cluster"), [("dr", None), (".", "shop-dr")])
def test_a_chosen_site_gets_only_its_own_tests(top, path, cluster):
    spec = spec_of(top / path, cluster)
    failures = AsWrittenSystem().failures(spec)
    assert [own.drill.name for own in failures] == ["primary-power-off", *STEPS]
    assert experiment_of(failures[0], spec, None).drill.tour.kind == "site-leader"


def test_no_other_drill_passes_on_the_upstream_of_a_chosen_site(top):
    spec = spec_of(top / "dr")
    with pytest.raises(UnavailableError, match="shop-dr is a standby site"):
        unstarted(spec, "client-1").restrict(StackFailures(spec).power_off().drill)


@pytest.mark.parametrize("upstream", ["restore_command: cp /archive/%f %p", "host: 127.0.0.1"])
def test_a_site_whose_upstream_cannot_be_supplied_is_refused(top, upstream):
    edit(top, STANDBY, UPSTREAM, upstream)
    with pytest.raises(ConfigError, match="a lab cannot"):
        spec_of(top / "dr")


def test_a_site_that_needs_a_backup_leaves_its_duties_open_and_the_main_site_testable(top):
    edit(top, STANDBY, UPSTREAM, f"{UPSTREAM}, create_replica_methods: [pgbackrest]")
    (obstacle,) = obstacles_of(top)
    assert "only from pgbackrest" in obstacle
    assert not any(failure.drill.both_sites for failure in AsWrittenSystem().failures(spec_of(top)))


def test_the_user_may_state_the_sites_entry_point_but_not_that_of_its_upstream(top):
    spec, system = spec_of(top / "dr"), AsWrittenSystem()
    stated = STACK.replace(spec, {**STACK.of(spec), "site_entry": "host=dr1 port=6432"})
    assert system.illegal(stated) is None
    assert facts_of(site_spec_of(stated))["entry"] == "host=dr1 port=6432"
    assert "site_entry" in system.illegal(STACK.replace(spec, {**STACK.of(spec), "entry": "host=dr1"}))


def test_a_further_standby_site_is_listed(top):
    shutil.copytree(top / "dr", top / "far")
    edit(top, "far/dr?/etc/patroni/patroni.yml", "scope: shop-dr", "scope: shop-far")
    assert [bool(obstacle) for obstacle in obstacles_of(top)] == [False, False, True]


def test_hosts_with_the_main_sites_names_get_other_ones(top):
    for number in "123":
        (top / f"dr/dr{number}").rename(top / f"dr/db{number}")
        edit(top, "dr/hosts", f" dr{number} ", f" db{number} dr{number} ")
    site = site_spec_of(spec_of(top))
    assert names_of(site) == ["db1-standby", "db2-standby", "db3-standby"]
    assert facts_of(site)["names"]["db1"] == "198.51.100.11"


def test_sites_whose_files_have_only_names_get_addresses_of_their_own(tmp_path):
    for site, section in (("a", ""), ("b", ", standby_cluster: {host: 'a1,a2'}")):
        (tmp_path / site).mkdir()
        for node in (f"{site}1", f"{site}2"):
            (tmp_path / site / f"{node}.yml").write_text(
                NAMED_NODE.format(site=site, node=node, section=section)
            )
    spec = spec_of(tmp_path)
    site = site_spec_of(spec)
    addresses = [member.address for member in (*spec.members(), *site.members())]
    assert len(set(addresses)) == len(addresses) == 6
    assert facts_of(site)["names"]["a1"] == spec.nodes[0].address


@pytest.mark.parametrize(("version", "command"), [("4.0.6", "edit-config"), ("4.1.0", "promote-cluster")])
def test_the_promotion_uses_a_command_that_the_users_patroni_has(top, version, command):
    site = stack_of(site_spec_of(spec_of(top)))
    site.hosts[0].versions["patroni"] = version
    fence, promote, move = promotion_steps(site, "host=dr-vip")
    assert (fence.command, promote.hosts, move.command) == ("", ("dr1",), "")
    assert f"ctl {command} --force" in promote.command
