"""A cluster as a project for Docker Compose, which comes up without Outlast. It begins in ``project.py``."""
