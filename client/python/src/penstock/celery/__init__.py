"""Runs a Celery application on Penstock. Importing this module registers the broker URLs penstock:// and penstocks://."""

try:
    from kombu.transport import TRANSPORT_ALIASES
except ModuleNotFoundError as error:
    raise ModuleNotFoundError("penstock.celery requires Celery; install penstock-queue[celery]") from error

from penstock.celery import _worker
from penstock.celery._http import BrokerError, BrokerUnavailable
from penstock.celery._transport import Transport

__all__ = ["BrokerError", "BrokerUnavailable", "Transport"]

TRANSPORT_ALIASES.update(penstock="penstock.celery:Transport", penstocks="penstock.celery:Transport")
_worker.install()
