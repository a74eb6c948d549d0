#!/bin/sh
# Patroni runs this once, on the first primary. $1: how to connect.
exec psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --file=/etc/outlast/server.sql "$1"
