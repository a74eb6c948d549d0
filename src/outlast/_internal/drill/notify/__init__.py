"""Sends notifications of failovers, alerts and verdicts."""
