"""Enqueueing and waiting for any number of tasks."""
