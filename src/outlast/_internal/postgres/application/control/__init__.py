"""Compares a program after a fault with a control run, in which the same program meets no fault.

    output_lines, responses, row_counts ─▶ trace ─▶ tolerance, starvation ─▶ measures ─▶ observation

Both runs keep a ``trace``. The control publishes its own in a file, which the other runs read while they go on.
"""
