#!/bin/sh
set -e
export PGOPTIONS='-c synchronous_commit=local'
psql -d "$1" -c "CREATE USER reporter PASSWORD 'example-report'" -c 'CREATE DATABASE reports OWNER reporter'
