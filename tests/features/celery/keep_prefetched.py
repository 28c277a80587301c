"""A worker with this module in `imports` keeps its prefetched tasks, so that a test can act on them at its own pace."""

from penstock.celery import _prefetch

_prefetch.MAX_WAIT = 3_600
