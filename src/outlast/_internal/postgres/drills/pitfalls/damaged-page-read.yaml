# Goal: clients never read incorrect rows from a page that is corrupted on disk.
# Method: one bit of a row is flipped on the primary's disk, and a restart empties the buffer cache. Reads of the
# table fail with a checksum error until the page is repaired.
# Expected verdict: pass.
# Source: PostgreSQL manual, "Data Checksums".
title: Read a table that has a corrupted page
cluster: {preset: patroni, profile: fast, checksums: on}
workload: {set: {clients: 4, rate: 100/s}}
timeline:
  - {at: 6s, fault: bit_flip, on: primary, heal: 14s, params: {file: table}}
  - {at: 9s, action: restart, on: primary}
duration: 24s
checks: {replicas_equal: true}
