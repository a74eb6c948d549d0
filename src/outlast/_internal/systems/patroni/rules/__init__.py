"""Configuration review rules for Patroni, its DCS and vip-manager."""
