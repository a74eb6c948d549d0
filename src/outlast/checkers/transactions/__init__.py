"""Checks transaction isolation by finding cycles in dependency graphs, as Adya and Elle do."""
