"""The agent that runs on each host, and the client that Outlast uses to control it.

    programs ──▶ request_client ──▶ Unix socket ──▶ request_server ──▶ serve (on the host)

`serve` starts, signals and reaps programs. `gate` forwards connections into a lab. The runtime starts the agent.
"""
