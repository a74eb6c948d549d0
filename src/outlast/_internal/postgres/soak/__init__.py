"""The soak test: repeated failovers under load, with a comparison of every row on every node.

``plan`` schedules the events, and ``runner`` runs them alongside the writer and the readers. ``rotation`` performs the
switchovers and failovers, ``validation`` compares the nodes under load, ``log_files`` writes the progress logs, and
``figures`` computes the results.
"""
