"""A balancer's REST API, which controls Pgpool-II and verifies each change on the servers.

HTTP ─▶ app (routes, tokens, errors) ─▶ balancer (validates, acts, verifies) ─▶ PCP, and an agent on each server
"""
