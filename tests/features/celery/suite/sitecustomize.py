"""Adds the one import that an application needs to every process of Celery's suite."""

import penstock.celery  # noqa: F401
