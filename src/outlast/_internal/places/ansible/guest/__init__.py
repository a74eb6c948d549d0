"""The code that runs inside the seal, in Ansible's process.

Ansible's Python may be older than ours, and lacks Outlast. These modules therefore import only each other, Ansible and
the standard library of Python 3.9.
"""
