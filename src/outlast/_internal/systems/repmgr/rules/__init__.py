"""The rules with which ``outlast review`` checks a repmgr configuration."""
