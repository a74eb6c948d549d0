"""Applies network faults between hosts in the kernel, and verifies them with probes.

    Net (called by faults) ──▶ rules ──▶ ruleset, queues, classes ──▶ netlink ──▶ kernel

`base` defines the types. `ruleset` and `nft` turn rules into nftables messages without I/O. The active rules are
kept by the lab's network helper process (called "wires" in the code; see `hosts.netns.network_manager`). They
therefore stay in force when the Outlast command exits or a host is powered off.
"""
