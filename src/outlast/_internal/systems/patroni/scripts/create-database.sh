#!/bin/sh
# Patroni runs this script once, on the first primary. $1 is the connection string.
exec psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --file=/etc/outlast/server.sql "$1"
