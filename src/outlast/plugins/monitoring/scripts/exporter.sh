#!/bin/sh
# Outlast's exporter: what the dashboards show.
set -eu
. /etc/outlast/exporter.passwords.sh
cp /etc/outlast/exporter.json ~  # it writes beside it
export PYTHONPATH=/etc/outlast/exporter PYTHONDONTWRITEBYTECODE=1
exec python3 -c 'import outlast.plugins.monitoring.exporter.main as exporter; exporter.main()' ~/exporter.json
