"""Failure scenarios of an assessment, beyond ``failures.py``. ``selection`` picks those that suit a cluster."""
