"""CloudNativePG as a system: its settings, the causes in its logs, and the remedies of an assessment."""
