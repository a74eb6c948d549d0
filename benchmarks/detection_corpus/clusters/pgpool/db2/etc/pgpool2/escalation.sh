#!/bin/bash
# A Pgpool-II that crashed leaves the virtual IP behind, so remove it from the other hosts.
for node in db1 db2 db3; do
    [[ $node == "$(hostname)" ]] && continue
    timeout 2 ssh "postgres@$node" sudo /sbin/ip addr del 192.0.2.100/24 dev enp0s8 &
done
wait
