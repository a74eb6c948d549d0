"""The failure scenarios of an assessment. ``selection`` picks those that suit a cluster."""
