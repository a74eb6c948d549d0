"""Lets the user's own Ansible render a playbook into a directory of hosts. Start at ``rendering``."""
