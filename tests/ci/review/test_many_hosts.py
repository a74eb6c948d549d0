"""The work of a review grows linearly with a directory's hosts, up to a stated limit."""

import cProfile
import shutil

import pytest
from checkout import CHECKOUT

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.stack.directory import HOSTS_MAX, read_directory
from outlast._internal.review.files import review_files


def with_hosts(parent, count):
    """Return the example with copies of db3, which each run both proxies and keepalived, but no etcd."""
    site = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", parent / str(count))
    listing = (site / "hosts").read_text()
    for number in range(4, count + 1):
        name, address = f"db{number}", f"192.0.2.{number + 110}"
        host = shutil.copytree(site / "db3", site / name)
        (host / "etc/default/etcd").unlink()
        preset = host / "etc/systemd/system-preset/50-stack.preset"
        preset.write_text(preset.read_text().replace("enable etcd.service\n", ""))
        for file in (host / "etc/patroni/patroni.yml", host / "etc/pgbouncer/pgbouncer.ini"):
            file.write_text(file.read_text().replace("192.0.2.13", address).replace(": db3", f": {name}"))
        listing += f"{address} {name}  # dev=ens192\n"
    (site / "hosts").write_text(listing)
    return site


def calls_in_review(site):
    with cProfile.Profile() as profile:
        review_files([str(site)])
    return sum(entry.callcount for entry in profile.getstats())


def test_three_times_the_hosts_take_about_three_times_the_calls(tmp_path):
    review_files([str(with_hosts(tmp_path, 4))])  # loads the rules
    few, many = (calls_in_review(with_hosts(tmp_path, count)) for count in (10, 30))
    assert many < 3.5 * few


def test_a_backend_that_lacks_many_nodes_names_some_and_counts_the_rest(tmp_path):
    items = review_files([str(with_hosts(tmp_path, 11))])
    own = [item.summary for item in items if item.rule == "haproxy-missing-server" and "/db1/" in item.file]
    assert len(own) == 5 and sum("nor for 3 more nodes" in summary for summary in own) == 1


def test_more_hosts_than_the_limit_are_refused(tmp_path):
    def add_host(number):
        (tmp_path / f"db{number}").mkdir()
        with (tmp_path / "hosts").open("a") as listing:
            listing.write(f"192.0.2.{number} db{number}\n")

    for number in range(1, HOSTS_MAX + 1):
        add_host(number)
    assert len(read_directory(str(tmp_path)).hosts) == HOSTS_MAX
    add_host(HOSTS_MAX + 1)
    with pytest.raises(ConfigError, match="at most 100 hosts, and this one has 101"):
        read_directory(str(tmp_path))
