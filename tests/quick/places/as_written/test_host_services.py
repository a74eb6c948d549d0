"""A host's services follow its current files, although they are cached."""

from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.deployment.services import services_of, start_by_hand

UNIT = "/etc/systemd/system/etcd.service"


def host_with_etcd(name):
    host = StackHost(name, [])
    host.supply(UNIT, "[Service]\nExecStart=/usr/bin/etcd --name %H\n")
    start_by_hand(host, "etcd")
    return host


def test_a_changed_unit_is_read_again():
    host = host_with_etcd("db1")
    assert services_of(host)[0].argv == ["/usr/bin/etcd", "--name", "db1"]
    host.files[UNIT] = HostFile(b"[Service]\nExecStart=/opt/etcd\n")
    assert services_of(host)[0].argv == ["/opt/etcd"]
    del host.files[UNIT]
    assert services_of(host) == []


def test_hosts_with_the_same_files_each_get_their_own_services():
    for name in ("db1", "db1", "db2"):
        host = host_with_etcd(name)
        [service] = services_of(host)
        assert service.host is host
        assert service.argv[-1] == name
