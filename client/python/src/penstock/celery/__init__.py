"""Runs a Celery application on Penstock. Importing this module registers the broker URLs penstock:// and penstocks://."""

from penstock.celery import _versions  # noqa: F401 (checks the versions before anything uses them)

# isort: split
from kombu.transport import TRANSPORT_ALIASES

from penstock.celery import _worker
from penstock.celery._http import BrokerError, BrokerUnavailable
from penstock.celery._transport import Transport

__all__ = ["BrokerError", "BrokerUnavailable", "Transport"]

TRANSPORT_ALIASES.update(penstock="penstock.celery:Transport", penstocks="penstock.celery:Transport")
_worker.install()
