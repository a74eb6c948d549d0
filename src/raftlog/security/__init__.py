"""Authentication and authorisation: TLS, passwords and ACLs."""
