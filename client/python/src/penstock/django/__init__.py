"""Django integration: add "penstock.django" to INSTALLED_APPS. See docs/django.md."""

from penstock.django._discovery import project
from penstock.django._on_commit import enqueue_immediately, enqueue_on_commit

__all__ = ["enqueue_immediately", "enqueue_on_commit", "project"]
