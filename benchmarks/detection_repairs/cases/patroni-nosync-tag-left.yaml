cluster: patroni
title: db3 keeps a nosync tag from maintenance, so strict mode stops writes when another node is lost
hosts:
- db3
drift:
- files: db3/etc/patroni/patroni.yml
  replace: '{checkpoint: fast}'
  with: '{checkpoint: fast, max-rate: 500M}'
- files: db2/etc/patroni/patroni.yml
  replace: "  parameters:\n    unix"
  with: "  parameters:\n    work_mem: 8MB\n    unix"
- files: db3/etc/keepalived/keepalived.conf
  replace: 'global_defs {

    '
  with: "global_defs {\n    router_id shop_rack_b\n"
edits:
- files: db3/etc/patroni/patroni.yml
  append: "tags:\n  nosync: true\n"
likeliest:
- standby-power-off
