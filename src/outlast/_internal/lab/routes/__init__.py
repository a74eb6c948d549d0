"""The interface of routes, which connect clients to the primary directly or through a proxy."""
