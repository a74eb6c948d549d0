#!/bin/bash
# What an administrator did once by hand. Run it as postgres, on db1 first.
set -e
/usr/lib/postgresql/15/bin/initdb -N -D /var/lib/postgresql/15/main
sudo systemctl start postgresql
psql -c 'CREATE USER repmgr SUPERUSER' -c 'CREATE DATABASE repmgr'
/usr/lib/postgresql/15/bin/repmgr -f /etc/repmgr.conf primary register
psql -c "CREATE USER reporter PASSWORD 'example-report'" -c 'CREATE DATABASE reports OWNER reporter'
