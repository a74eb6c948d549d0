"""Applies network faults between hosts in the kernel, and verifies them with probes.

    Net (called by faults) ──▶ rules ──▶ ruleset, queues, classes ──▶ netlink ──▶ kernel

`base` defines the types. `ruleset` and `nft` turn rules into nftables messages without I/O. A helper process
in the lab (the "wires" process; see `hosts.agent`) keeps the rules, so they remain when the command exits or
a host is powered off.
"""
