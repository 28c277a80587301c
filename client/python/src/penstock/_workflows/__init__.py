"""Workflows: durable steps in handlers, and graphs that the broker runs."""
