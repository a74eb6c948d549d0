"""The soak test: repeated failovers under load, with a comparison of every row on every node.

    plan ─▶ director (writer, failovers, validations, readers) ─▶ conclude ─▶ verdict

``plan`` schedules the events, ``rotation`` moves the primary, ``validation`` compares the nodes under load,
``diary`` writes the progress logs, and ``figures`` computes the results.
"""
