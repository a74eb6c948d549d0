"""The agent that runs on each host, and the client that Outlast uses to control it.

    programs ──▶ request_client ──▶ Unix socket ──▶ request_server ──▶ serve (on the host)

The runtime starts the agent. The agent (`serve`) is process 1, or "init", of a lab host. It starts, signals
and reaps programs. A lab also has an agent of its own, with two helper processes:

- The port forwarder, or "gate" (`port_forwarder`), connects clients on the machine to addresses in the lab.
- The network helper, or "wires" process (`rule_table`), manages the lab's network and holds its fault rules.
"""
