"""Tests alerts by injecting the cause of each and measuring how long it takes to fire."""
