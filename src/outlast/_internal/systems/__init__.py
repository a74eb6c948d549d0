"""One plugin for each system under test. Other packages reach these only through the registry."""
