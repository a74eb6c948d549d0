"""The benchmarks that ``outlast bench`` runs. Each is a module with ``cases() -> list[Case]``."""
