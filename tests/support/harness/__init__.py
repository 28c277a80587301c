"""Fixtures shared by the Python tests. tests/README.md lists the modules."""
