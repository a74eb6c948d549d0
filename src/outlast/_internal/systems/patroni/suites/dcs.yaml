title: Test Patroni when etcd loses its leader or its quorum
