"""Support for CloudNativePG: its settings, the failure causes that its logs reveal, and the fixes to recommend."""
