# Goal: clients never read wrong rows from a page that was damaged on disk.
# Method: a bit of a row flips on the primary's disk, and a restart empties the buffer cache. Reads of the table fail on
# the page's checksum until the page is put back.
# Source: PostgreSQL manual, "Data Checksums".
title: Read a table with a damaged page
cluster: {preset: patroni, profile: fast, checksums: on}
workload: {set: {clients: 4, rate: 100/s}}
timeline:
  - {at: 6s, fault: bit_flip, on: primary, heal: 14s, params: {file: table}}
  - {at: 9s, action: restart, on: primary}
duration: 24s
checks: {replicas_equal: true}
