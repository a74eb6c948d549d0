"""The soak test: repeated failovers under load, with a comparison of every row on every node.

    plan ─▶ runner (writer, failovers, validations, readers) ─▶ conclude ─▶ verdict

``plan`` schedules the events, ``rotation`` performs the switchovers and failovers, ``validation`` compares the
nodes under load, ``log_files`` writes the progress logs, and ``figures`` computes the results.
"""
