"""Runs the rules of a review. ``rule.py`` defines the rule type, and each plugin keeps its rules in ``_rules``."""
