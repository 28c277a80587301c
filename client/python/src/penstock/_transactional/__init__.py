"""Transactional enqueue: tasks as rows of the outbox table that penstock-relay reads."""
