"""Adds the one import that an application needs to every process of Celery's suite."""

import os

if os.environ.get("TEST_BROKER", "").startswith("penstock"):
    import penstock.celery  # noqa: F401
