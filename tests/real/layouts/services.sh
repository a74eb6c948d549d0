# What both Patroni layouts have around Patroni.
# Clients go through db-vip:5000 (keepalived), HAProxy and the primary's PgBouncer.

# These listen on the host's address, and Debian's units do not wait for it. Outlast advises this drop-in.
for unit in etcd patroni@; do
  printf '[Unit]\nWants=network-online.target\nAfter=network-online.target\n' |
    install -D -m 644 /dev/stdin "/etc/systemd/system/$unit.service.d/network.conf"
done
systemctl daemon-reload

pg_dropcluster 15 main

cat >> /etc/default/etcd <<END
ETCD_NAME=$name
ETCD_INITIAL_CLUSTER=db1=http://192.0.2.11:2380,db2=http://192.0.2.12:2380,db3=http://192.0.2.13:2380
ETCD_INITIAL_CLUSTER_TOKEN=$ETCD_TOKEN
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$address:2380
ETCD_LISTEN_PEER_URLS=http://$address:2380
ETCD_ADVERTISE_CLIENT_URLS=http://$address:2379
ETCD_LISTEN_CLIENT_URLS=http://$address:2379,http://127.0.0.1:2379
END

install -o postgres -m 600 /dev/stdin ~postgres/.pgpass <<< "*:*:*:postgres:$SUPERUSER_PASSWORD"

listener() {
  printf '\nlisten %s\n    bind *:%s\n    option httpchk GET /%s\n    http-check expect status 200\n' "$1" "$2" "$1"
  echo '    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions'
  for host in db1 db2 db3; do echo "    server $host $host:6432 check port 8008"; done
}
cat > /etc/haproxy/haproxy.cfg <<END
global
    log /dev/log local0 notice
    chroot /var/lib/haproxy
    stats socket /run/haproxy/admin.sock mode 660 level admin
    user haproxy
    group haproxy
    maxconn 500

defaults
    mode tcp
    log global
    retries 2
    timeout connect 4s
    timeout check 5s
    timeout client 30m
    timeout server 30m

listen statistics
    bind *:7000
    mode http
    stats uri /
    stats auth admin:$STATISTICS_PASSWORD
$(listener primary 5000; listener replica 5001)
END

cat > /etc/keepalived/keepalived.conf <<END
global_defs {
    enable_script_security
    script_user root
}
vrrp_script haproxy_runs {
    script "/usr/bin/killall -0 haproxy"
    interval 2
    fall 2
    rise 2
}
vrrp_instance database {
    state BACKUP
    interface eth0
    virtual_router_id 61
    priority $((104 - number))
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass $VRRP_PASSWORD
    }
    unicast_src_ip $address
    unicast_peer {
$(printf '        192.0.2.1%s\n' 1 2 3 | grep -v "$address")
    }
    virtual_ipaddress {
        192.0.2.10/24
    }
    track_script {
        haproxy_runs
    }
}
END

sed -i -e 's/^\[databases\]/&\nshop = host=127.0.0.1 port=5432 dbname=shop/' -e 's/^listen_addr = .*/listen_addr = */' \
  -e 's/^auth_type = .*/auth_type = scram-sha-256/' -e 's/^;pool_mode = session/pool_mode = transaction/' /etc/pgbouncer/pgbouncer.ini

# The repository stands for an NFS share.
chown postgres: /var/lib/pgbackrest
cat > /etc/pgbackrest.conf <<END
[global]
repo1-path=/var/lib/pgbackrest
repo1-retention-full=2
repo1-cipher-type=aes-256-cbc
repo1-cipher-pass=$BACKUP_PASSWORD
compress-type=lz4

[shop]
pg1-path=/var/lib/postgresql/15/main
END
systemctl start --no-block etcd pgbouncer haproxy keepalived
