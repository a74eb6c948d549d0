#!/bin/sh
# Starts Outlast's Prometheus exporter, which provides the metrics for the dashboards.
set -eu
. /etc/outlast/exporter.passwords.sh
cp /etc/outlast/exporter.json ~  # the exporter needs its configuration in a writable directory
export PYTHONPATH=/etc/outlast/exporter PYTHONDONTWRITEBYTECODE=1
exec python3 -c 'import outlast._internal.monitoring.exporter.main as exporter; exporter.main()' ~/exporter.json
