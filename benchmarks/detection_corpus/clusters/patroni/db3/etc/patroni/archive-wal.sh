#!/bin/sh
# Copies one WAL file to the shared archive, and never overwrites a different one.
set -e
if [ -f "$2" ]; then exec cmp -s "$1" "$2"; fi
cp "$1" "$2.tmp"
sync "$2.tmp"
mv "$2.tmp" "$2"
