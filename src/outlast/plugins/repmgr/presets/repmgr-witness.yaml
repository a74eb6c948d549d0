# A primary, a standby and a witness under repmgr. While either server is away, commits wait.
system: repmgr
nodes: 2
services: [{name: witness, kind: witness}]
sync: on
