"""Forks child processes from a template process that has imported the application. Linux only."""
