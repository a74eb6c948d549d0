# A primary, a standby and a witness managed by repmgr. Commits block while either server is down.
system: repmgr
nodes: 2
services: [{name: witness, kind: witness}]
sync: on
