"""The interfaces of systems under test: databases, their managers and consensus stores."""
