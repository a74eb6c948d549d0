"""``outlast assess``: finds what breaks a cluster, proves it on real labs, and verifies a remedy.

An assessment runs the "standard failures": the drills that the system's plugin lists for the cluster, such as
a power loss on the primary. A simulation may then propose further drills, which do not affect the verdict.

    arguments ──planning──▶ plan ──runner──▶ state ──▶ verdict, result, fix ──▶ report

A ``place`` runs the drills: ``lab_place``, or one of ``attached``, ``compose`` and ``kubernetes``.
"""
