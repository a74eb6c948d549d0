"""A REST API that controls a Pgpool-II load balancer, and verifies changes of primary on the PostgreSQL servers.

HTTP ─▶ app (routes, tokens, errors) ─▶ balancer (validates, acts, verifies) ─▶ PCP, and an agent on each server
"""
