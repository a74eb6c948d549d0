#!/bin/sh
address=$(hostname -i)
export PATRONI_NAME="$HOSTNAME"
export PATRONI_RESTAPI_CONNECT_ADDRESS="$address:8008" PATRONI_POSTGRESQL_CONNECT_ADDRESS="$address:5432"
exec gosu postgres patroni /etc/patroni.yml
